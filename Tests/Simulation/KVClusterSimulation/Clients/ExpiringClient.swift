import KVBase
import KVRequests
import KVSimulation

/// Checks that an expired key never reappears, even if clocks jump.
///
/// The client is its key's only writer and waits for each reply, so it knows the possible values.
// SENDABLE: the simulator runs in one thread.
final class ExpiringClient: ReplySink, @unchecked Sendable {
    private let world: SimulatedWorld
    private let cluster: SimulatedCluster
    private let randomness: SeededRandomness
    private let key: [UInt8]
    private let report: (_ invariant: String, _ details: String) -> Void
    private var lastTag: UInt64 = 0
    private var open: (tag: UInt64, isWrite: Bool)?
    /// Whether a read found the key missing, and the client has not written it since.
    private var isGone = false
    /// Values whose write may take effect at any later time.
    private var uncertain: Set<[UInt8]> = []
    private(set) var answers = OwedAnswers()
    /// How many reads found that the key had expired.
    private(set) var expired = 0
    var isStopped = false
    var isIdle: Bool { open == nil }

    init(
        _ number: Int,
        _ world: SimulatedWorld,
        _ cluster: SimulatedCluster,
        report: @escaping (_ invariant: String, _ details: String) -> Void
    ) {
        self.world = world
        self.cluster = cluster
        self.report = report
        randomness = world.randomness.split()
        key = Array("expiring-\(number)".utf8)
    }

    func next() {
        world.after(UInt64(randomness.below(3 * cluster.options.clientPauseNanosecondsMax))) { [self] in issue() }
    }

    private func issue() {
        guard !isStopped else { return }
        let live = cluster.live
        guard !live.isEmpty else { return next() }
        let host = live[randomness.below(live.count)]
        guard let node = host.node, let home = host.home else { return next() }
        lastTag += 1
        let tag = lastTag
        let isWrite = randomness.below(3) == 0
        var batch = RequestBatch()
        key.withUnsafeBytes { key in
            guard isWrite else { return batch.get(key, tag: tag) }
            let life = UInt64(1 + randomness.below(300))
            value(tag).withUnsafeBytes { batch.put(key, $0, tag: tag, expiry: .after(milliseconds: life)) }
        }
        if isWrite { isGone = false }
        open = (tag, isWrite)
        answers.sent(tag, to: host)
        let request = batch
        home.execute { node.submit(request, to: self) }
        world.after(6_000_000_000) { [self] in finish(tag, isCertain: false) }
    }

    private func value(_ tag: UInt64) -> [UInt8] { Array("\(tag)".utf8) + [UInt8](repeating: 120, count: 200) }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        if !answers.came(tag) { report("one answer for each request", "request \(tag) on \(name) has two") }
        guard let open, open.tag == tag else { return }
        if !open.isWrite { judge(reply) }
        finish(tag, isCertain: reply.outcome != .failed || reply.error?.code != .unknownOutcome)
    }

    private func judge(_ reply: borrowing Reply) {
        switch reply.outcome {
        case .absent:
            if !isGone, lastTag > 1 { expired += 1 }
            isGone = true
        case .found:
            let found = reply.value.map { Array($0) } ?? []
            if isGone, !uncertain.contains(found) {
                report(
                    "what has expired stays so",
                    "\(name) was gone and is '\(String(decoding: found.prefix(8), as: UTF8.self))…'"
                )
            }
            isGone = false
        default: break
        }
    }

    private func finish(_ tag: UInt64, isCertain: Bool) {
        guard let open, open.tag == tag else { return }
        if open.isWrite, !isCertain { uncertain.insert(value(tag)) }
        self.open = nil
        next()
    }

    private var name: String { String(decoding: key, as: UTF8.self) }
}
