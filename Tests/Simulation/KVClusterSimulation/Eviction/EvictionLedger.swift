import KVBase
import KVNode
import KVRaft
import KVReplication
import KVRequests
import KVShard

/// Finds the evictions in the committed logs, and judges each by the rules that could hold when it was proposed.
///
/// Rules can hold from the moment that the operator sends them, until the operator's next change is acknowledged.
// SENDABLE: the simulator runs in one thread.
final class EvictionLedger: @unchecked Sendable {
    struct Eviction: CustomStringConvertible {
        let key: [UInt8]
        /// The evicted version.
        ///
        /// It is never 0, which matches any version. Leaders use 0 only for a key that exceeds a limit by itself, and
        /// the workload has no such key.
        let version: UInt64
        /// Whether only volatile policies can have chosen the key.
        let isVolatile: Bool
        /// The entry, for error messages.
        let place: String

        var description: String {
            let name = String(decoding: Database.name(of: key), as: UTF8.self)
            return "\(place) evicts version \(version) of \(name) in database \(Database(of: key).number)"
        }
    }

    /// The ends of the logs at one moment.
    private struct Moment {
        var lastIndexes: [GroupID: [Term: LogIndex]] = [:]
        var appliedTerms: [GroupID: Term]

        /// Whether an eviction's entry was certainly proposed after this moment.
        ///
        /// A leader evicts only after it has applied an entry of its own term.
        func precedes(_ entry: AppliedEntry, in group: GroupID) -> Bool {
            lastIndexes[group]?[entry.term].map { entry.index > $0 } ?? (entry.term > appliedTerms[group, default: 0])
        }
    }

    /// Called with the name of a broken invariant, and the evidence.
    var report: (String, String) -> Void = { _, _ in }
    private(set) var evictions: [Eviction] = []
    /// Whether a group has committed an entry without sending it, so that evictions may be missing.
    private(set) var hasGaps = false
    private var entries = SentEntries()
    private var appliedTerms: [GroupID: Term] = [:]
    private var newestVersions: [[UInt8]: UInt64] = [:]
    private var history: [(rules: EvictionRules, replacedAt: Moment?)] = [(EvictionRules(), nil)]

    /// Notes that the operator is about to send these rules.
    func ordered(_ rules: EvictionRules) { history.append((rules, nil)) }

    /// Notes that the last ordered rules are acknowledged.
    func acknowledged(in cluster: SimulatedCluster) {
        var moment = Moment(appliedTerms: appliedTerms)
        for replica in cluster.live.flatMap({ $0.node?.hostedReplicas ?? [] }) where replica.isLeader {
            moment.lastIndexes[replica.id, default: [:]][replica.term] = replica.lastIndex
        }
        history[history.count - 2].replacedAt = moment
    }

    /// Whether the logs can explain the loss of a key that had at least this version.
    func mayHaveEvicted(_ key: [UInt8], versionMin: UInt64) -> Bool {
        hasGaps || newestVersions[key].map { $0 >= versionMin } == true
    }

    func sent(in group: GroupID, _ sent: [Entry]) { entries.sent(in: group, sent) }

    func applied(_ entry: AppliedEntry, in group: GroupID) {
        appliedTerms[group] = max(entry.term, appliedTerms[group, default: 0])
        guard entries.isNew(entry, in: group) else { return }
        guard let payload = entries.take(entry, in: group) else {
            hasGaps = true
            return
        }
        payload.withUnsafeBytes { payload in
            var reader = EntryReader(payload)
            // The entry was applied, so decoding cannot fail.
            while let command = try? reader.next() {
                guard let request = try? Request(command.request(in: payload), from: .logged),
                    case .evict(let version, _) = request.body
                else { continue }
                judge(Array(request.key), version, entry, group)
            }
        }
    }

    private func judge(_ key: [UInt8], _ version: UInt64, _ entry: AppliedEntry, _ group: GroupID) {
        let database = Database(of: key)
        let possible = history.filter { $0.replacedAt?.precedes(entry, in: group) != true }.map(\.rules)
        let evicting = possible.compactMap { database == .system ? nil : $0[$0.scope(of: database)] }
            .filter { $0.policy.evicts && $0.bytesMax > 0 }
        let eviction = Eviction(
            key: key,
            version: version,
            isVolatile: evicting.allSatisfy(\.policy.isVolatile),
            place: "entry \(entry.index) of group \(group)"
        )
        evictions.append(eviction)
        newestVersions[key] = max(version, newestVersions[key, default: 0])
        if evicting.isEmpty { report(EvictionInvariant.protectedKeysStay.rawValue, "\(eviction)") }
    }
}
