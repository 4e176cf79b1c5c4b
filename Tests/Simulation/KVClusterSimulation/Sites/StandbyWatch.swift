import KVBase
import KVController
import KVNode
import KVOperations
import KVRaft
import KVReplication
import KVSimulation

/// Compares what the standby says about itself with the history, until a recovery begins.
final class StandbyWatch {
    private struct Seat: Hashable {
        let node: NodeID
        let replica: ReplicaID
    }

    static let catchUpSecondsMax: UInt64 = 60
    private static let intervalNanoseconds: UInt64 = 10_000_000

    let history: SiteHistory
    /// Whether the standby's hosts may have voters, because the sites have been switched.
    var allowsVotes = false
    /// Whether no standby node has lost its disk since the standby last caught up.
    var isIntact: () -> Bool = { true }
    private(set) var counts: [SiteCount: Int] = [:]
    private unowned let placed: ScriptedCluster
    private let standbyHosts: [NodeID]
    /// The highest index that each replica has held; a restarted replica applies those entries again.
    private var reached: [GroupID: [Seat: LogIndex]] = [:]
    private var lastApplied: [GroupID: [Seat: LogIndex]] = [:]
    private var checked: (cut: SiteHistory.Cut, flaw: String?) = ([:], nil)
    private var checkedPoints: [NodeID: UInt64] = [:]
    /// The processes that reported a point at the last check.
    private var reporters: [StandbyKeeper] = []
    private var isEnded = false

    init(_ placed: ScriptedCluster, _ bank: SiteBank, standbyHosts: [NodeID]) {
        (self.placed, self.standbyHosts, history) = (placed, standbyHosts, SiteHistory(bank))
        for group in placed.state.groups.keys.sorted() {
            guard let node = placed.cluster.leader(of: group)?.node, let replica = node.hostedReplica(of: group) else {
                continue
            }
            history.record(replica, on: node, after: [], at: placed.world.now)
        }
        placed.cluster.onEntry = { [unowned self] in applied($2, by: $1, on: $0) }
    }

    func begin() {
        placed.world.after(Self.intervalNanoseconds) { [self] in
            guard !isEnded else { return }
            checkCauses()
            checkPoints()
            checkPointStays()
            begin()
        }
    }

    /// Stops recording and checking, because the logs are about to be rewritten.
    func end() {
        isEnded = true
        placed.cluster.onEntry = nil
    }

    // MARK: The standby's claims

    /// The standby's nodes, if all of them run and none knows a reason why the standby is not consistent.
    var consistentNodes: [NodeID]? {
        let listed = placed.state.standbyNodes
        let ids = Set(listed + listed.flatMap { keeper(of: $0)?.nodes ?? [] }).sorted()
        return !ids.isEmpty && ids.allSatisfy { keeper(of: $0)?.inspection.map { $0.inconsistency == nil } == true }
            ? ids : nil
    }

    /// The newest point that these nodes report, if they include all nodes of the standby.
    func reportedPoint(on ids: [NodeID]) -> UInt64? {
        ids.compactMap(keeper).filter { $0.nodes.allSatisfy(ids.contains) }.compactMap(\.inspection?.point).max()
    }

    /// Waits until the standby is consistent, and has every write that has been acknowledged by now.
    func awaitCatchingUp() throws {
        let start = placed.world.now
        let isDone = try placed.run(for: .seconds(Self.catchUpSecondsMax), inStepsOf: .milliseconds(50)) {
            consistentNodes?.allSatisfy { point(of: $0) ?? 0 >= start } == true
        }
        let claims = placed.state.standbyNodes.map { "node \($0): \(keeper(of: $0)?.status as Any)\n" }
        try SiteInvariant.catchesUp.require(isDone, claims.joined() + placed.watch.summary)
    }

    /// The earliest virtual time at which any clock showed these milliseconds since 1970.
    ///
    /// A node corrects its clock by those of the other nodes, so its own offset would not be enough.
    func time(of milliseconds: UInt64) -> UInt64 {
        let offset = (placed.cluster.hosts.map(\.clock.wallMilliseconds).max() ?? 0) - placed.world.now / 1_000_000
        return (milliseconds - min(milliseconds, offset)) * 1_000_000
    }

    /// The last index that a replica held while the history was recorded.
    func reachedIndex(of replica: GroupReplica, on node: NodeID) -> LogIndex {
        reached[replica.id]?[Seat(node: node, replica: replica.replica)] ?? 0
    }

    private func keeper(of id: NodeID) -> StandbyKeeper? { placed.cluster.host(id).node?.control.standby }

    private func point(of id: NodeID) -> UInt64? { keeper(of: id)?.inspection?.point.map(time) }

    // MARK: Checks

    private func applied(_ payload: [UInt8], by replica: GroupReplica, on host: SimulatedCluster.Host) {
        guard let node = host.node else { return }
        history.record(replica, on: node, after: payload, at: placed.world.now)
        guard !replica.isLearner else {
            let seat = Seat(node: host.id, replica: replica.replica)
            reached[replica.id, default: [:]][seat] = max(replica.appliedIndex, reached[replica.id]?[seat] ?? 0)
            let last = lastApplied[replica.id, default: [:]].updateValue(replica.appliedIndex, forKey: seat)
            if let last, replica.appliedIndex > last + 1 { counts[.logOutrun, default: 0] += 1 }
            return
        }
        if !allowsVotes, standbyHosts.contains(host.id), replica.configuration.isVoter(replica.replica) {
            report(.noVote, "node \(host.id) has \(replica.configuration) in group \(replica.id)")
        }
    }

    /// Each group's most advanced replica without a vote on these nodes.
    private func cut(on ids: [NodeID]) -> SiteHistory.Cut {
        var cut = SiteHistory.Cut()
        for id in ids {
            for replica in placed.cluster.host(id).node?.hostedReplicas ?? [] where replica.isLearner {
                let seat = Seat(node: id, replica: replica.replica)
                let index = max(replica.heldIndex, reached[replica.id]?[seat] ?? 0)
                reached[replica.id, default: [:]][seat] = index
                cut[replica.id] = max(cut[replica.id] ?? 0, index)
            }
        }
        return cut
    }

    private func checkCauses() {
        let found = cut(on: placed.state.standbyNodes)
        let isNew = found != checked.cut
        if isNew { checked = (found, history.flaw(of: found)) }
        guard isNew || checked.flaw != nil else { return }
        guard let ids = consistentNodes else {
            if checked.flaw != nil { counts[.flawAdmitted] = 1 }
            return
        }
        counts[.cutChecked, default: 0] += 1
        // The standby may still count a node that group 0 no longer lists.
        guard checked.flaw != nil, let flaw = history.flaw(of: cut(on: ids)) else { return }
        report(.causes, "at \(cut(on: ids)): \(flaw)")
    }

    private func checkPoints() {
        for id in placed.state.standbyNodes {
            guard let point = point(of: id), point != checkedPoints.updateValue(point, forKey: id),
                let ids = consistentNodes, let entry = history.entry(before: point, missingFrom: cut(on: ids))
            else { continue }
            report(.point, "node \(id) reports \(point / 1_000_000) ms, but the standby lacks \(entry)")
        }
    }

    /// A restart may lose a first point that was not stored yet, and a switch begins another standby.
    private func checkPointStays() {
        let keepers = placed.state.standbyNodes.map(keeper)
        let former = exchange(&reporters, with: keepers.compactMap { $0?.inspection?.point == nil ? nil : $0 })
        guard reporters.isEmpty, !former.isEmpty, isIntact(), keepers.allSatisfy({ $0?.inspection != nil }),
            former.allSatisfy({ old in standbyHosts.contains { keeper(of: $0) === old } }), !allowsVotes
        else { return }
        report(.pointStays, "\(keepers.map { $0?.inspection })")
    }

    private func report(_ invariant: SiteInvariant, _ details: String) {
        placed.watch.invariants.report(invariant.rawValue, "\(placed.world.now / 1_000_000) ms: \(details)")
    }
}
