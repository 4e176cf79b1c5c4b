import KVBase
import KVNode
import KVRequests
import KVSimulation

/// Clients that move amounts between accounts and write single keys, and that record when each write succeeded.
///
/// An operation leaves a *receipt* in the slot of each of its accounts, so the keys show which parts took effect.
// SENDABLE: the simulator runs in one thread.
final class SiteBank: ReplySink, @unchecked Sendable {
    struct Receipt: Hashable {
        /// Precedes the operation's number in a key, and so marks the entries that may store a receipt.
        static let marker = UInt8(ascii: "~")

        let operation: Int
        let account: Int

        var key: String { "\(SiteBank.key(of: account))~\(operation)." }
    }

    struct Operation {
        /// Two for a transfer; one, without an amount, for a single write.
        let parts: [(receipt: Receipt, amount: Int)]
        /// Whether it was sent after the recovery had ended.
        let isAfterRecovery: Bool
        /// When it was sent, in virtual nanoseconds.
        let sentAt: UInt64
        /// When it succeeded, in virtual nanoseconds.
        var acknowledgedAt: UInt64?
        var isRefused = false
    }

    static let accountCount = 12

    private(set) var operations: [Operation] = []
    private(set) var acknowledgedTransfers = 0
    /// The longest pause between two requests.
    var pauseMaxMilliseconds = 50
    /// The members of the recovered cluster; until they are known, requests go to any node.
    var members: [NodeID]?
    var isStopped = false
    var isPaused = false
    private unowned let cluster: SimulatedCluster
    private let randomness: SeededRandomness

    init(_ cluster: SimulatedCluster) { (self.cluster, randomness) = (cluster, cluster.world.randomness.split()) }

    static func key(of account: Int) -> String { "{a\(account)}" }

    func begin() {
        cluster.world.after(UInt64(randomness.below(pauseMaxMilliseconds * 1_000_000))) { [self] in
            guard !isStopped else { return }
            let hosts = cluster.live.filter { members?.contains($0.id) != false }
            if !isPaused, let node = randomness.pick(hosts)?.node { node.submit(nextRequest(), to: self) }
            begin()
        }
    }

    private func nextRequest() -> RequestBatch {
        let (number, first) = (operations.count, randomness.below(Self.accountCount))
        let second = (first + 1 + randomness.below(Self.accountCount - 1)) % Self.accountCount
        let amount = 1 + randomness.below(1_000_000)
        let changes = randomness.chance(0.6) ? [(first, -amount), (second, amount)] : [(first, 0)]
        let parts = changes.map { (receipt: Receipt(operation: number, account: $0), amount: $1) }
        operations.append(Operation(parts: parts, isAfterRecovery: members != nil, sentAt: cluster.world.now))
        var batch = RequestBatch()
        for (receipt, amount) in parts {
            receipt.key.withBytes { batch.put($0, $0, tag: UInt64(number)) }
            guard amount != 0 else { continue }
            Self.key(of: receipt.account).withBytes { batch.increment($0, by: Int64(amount), tag: UInt64(number)) }
        }
        if parts.count > 1 { batch.joinAcrossSlots(from: 0, tag: UInt64(number)) }
        return batch
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        if let error = reply.error {
            operations[Int(tag)].isRefused = error.code != .unknownOutcome
        } else {
            operations[Int(tag)].acknowledgedAt = cluster.world.now
            if operations[Int(tag)].parts.count > 1 { acknowledgedTransfers += 1 }
        }
    }

    /// The receipts of all operations whose numbers occur in an entry's payload.
    func receipts(mentionedIn payload: [UInt8]) -> [Receipt] {
        var (found, rest) = ([Receipt](), payload[...])
        while let start = rest.firstIndex(of: Receipt.marker) {
            rest = rest[(start + 1)...]
            let digits = rest.prefix(8).prefix { $0 != UInt8(ascii: ".") }
            guard let number = Int(String(decoding: digits, as: UTF8.self)), operations.indices.contains(number) else {
                continue
            }
            found += operations[number].parts.map(\.receipt)
        }
        return found
    }

    func add(to totals: inout SimulationTotals) {
        totals.ok = operations.count { $0.acknowledgedAt != nil }
        totals.refused = operations.count(where: \.isRefused)
        totals.unknown = operations.count - totals.ok - totals.refused
        totals.transactions = acknowledgedTransfers
    }
}
