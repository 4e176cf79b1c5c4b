import KVBase
import KVController
import KVNode
import KVRaft
import KVReplication
import KVSimulation

/// Observes a scripted cluster, and passes its events to the invariant checks and the fault injectors.
final class ClusterWatch {
    let cluster: SimulatedCluster
    var invariants = Invariants()
    private var replicas: ReplicaInvariants
    /// Whether all invariants are checked, or only those of applied entries.
    private var isStrict: Bool
    var isEnabled = true
    var counts: [PlacementCount: Int] = [:]
    /// Called at the virtual time of the event, but outside of the node's job.
    var onEvent: ((PlacementEvent) -> Void)?
    /// The newest state of group 0 that any node has applied.
    private(set) var state = ControllerState()
    /// When `state` last changed.
    private(set) var changedAt: UInt64 = 0
    private var inspectedAt: UInt64 = 0
    /// The groups that were recovered before `startAnew`, with their replicas at that time.
    private var recoveries: [GroupID: (firstNewReplica: UInt64, kept: Set<ReplicaID>)] = [:]

    init(_ world: SimulatedWorld, _ options: SimulationOptions, isStrict: Bool = true) {
        self.isStrict = isStrict
        cluster = SimulatedCluster(world, options: options) { _, _, _ in }
        replicas = ReplicaInvariants(cluster)
        cluster.onApply = { [unowned self] in applied($0, $1, $2) }
        guard isStrict else { return }
        cluster.network.reportsLossFirst = true
        cluster.onOpen = { [unowned self] in opened($1, on: $0.id) }
        cluster.onWipe = { [unowned self] host in
            invariants.lostDisk(host.id)
            replicas.lostDisk(host.id)
        }
        cluster.network.onSend = { [unowned self] node, group, message in
            invariants.told(node, group, message)
            replicas.sent(message, of: group, by: node)
        }
        cluster.network.onChunk = { [unowned self] chunk, source, target in
            if !chunk.tableUIDs.isEmpty { emit(.transferBegun(chunk.group, from: source, to: target)) }
        }
    }

    /// Throws the first violation so far.
    func check() throws {
        guard isEnabled else { return }
        if isStrict, cluster.world.now >= inspectedAt + 50_000_000 {
            inspectedAt = cluster.world.now
            invariants.inspect(cluster)
        }
        if isStrict, let violation = replicas.violation { throw violation }
        if let violation = invariants.violation { throw violation }
    }

    /// Forgets the logs that a recovery has rewritten, and from now on checks only the applied entries.
    ///
    /// `leader` leads group 0, and the nodes of the old cluster must be down.
    func startAnew(from leader: Node) {
        (invariants, replicas, state) = (Invariants(), ReplicaInvariants(cluster), leader.controllerState)
        (isStrict, isEnabled) = (false, true)
        for (group, firstNew) in state.recoveries {
            recoveries[group] = (firstNew, Set((state.groups[group] ?? [:]).keys))
        }
        if let control = leader.hostedReplica(of: .controller) { replicas.start(after: control) }
    }

    /// The nodes that vote in a group's newest configuration.
    func voterNodes(of group: GroupID) -> [NodeID] { replicas.groups[group]?.voterNodes ?? [] }

    private func opened(_ node: Node, on id: NodeID) {
        for replica in node.hostedReplicas { invariants.cameBack(id, replica) }
        node.onReplicaDeleted = { [unowned self] group, replica in
            counts[.replicaDeleted, default: 0] += 1
            replicas.givenUp(replica, of: group)
        }
    }

    /// Whether a recovery before `startAnew` gave a replica up; if its node returns, it replays the lost entries.
    private func isAbandoned(_ group: GroupID, on id: NodeID) -> Bool {
        guard let recovery = recoveries[group], let replica = cluster.host(id).node?.hostedReplica(of: group)?.replica
        else { return false }
        return replica.rawValue < recovery.firstNewReplica && !recovery.kept.contains(replica)
    }

    private func applied(_ id: NodeID, _ group: GroupID, _ entry: AppliedEntry) {
        guard !isAbandoned(group, on: id) else { return }
        invariants.applied(id, group, entry)
        guard entry.index > replicas.groups[group]?.index ?? 0, let node = cluster.host(id).node,
            let replica = node.hostedReplica(of: group)
        else { return }
        let (old, new) = (replicas.groups[group]?.configuration ?? Configuration(), replica.configuration)
        replicas.firstApplied(entry, by: replica)
        if new != old {
            trace("group \(group) has \(new) from index \(entry.index)")
            if new.isJoint { emit(.jointEntered(group, leader: id)) }
            for left in old.replicas where old.isVoter(left) && !new.isVoter(left) {
                if let node = replicas.groups[group]?.nodes[left] { emit(.voterLeft(group, node, leader: id)) }
            }
        }
        if group == .controller, node.controllerState != state { follow(node.controllerState) }
    }

    // MARK: Group 0

    private func follow(_ new: ControllerState) {
        let old = state
        (state, changedAt) = (new, cluster.world.now)
        for group in Set(old.groups.keys).union(new.groups.keys).sorted() where old.groups[group] != new.groups[group] {
            follow(group, since: old)
        }
        guard old.cluster != nil else { return }
        for (id, node) in new.nodes.sorted(by: { $0.key < $1.key }) where node.incarnation == nil {
            if old.nodes[id].map({ $0.incarnation != nil }) ?? true { emit(.hostAwaited(id), as: .hostAdded) }
        }
        for id in old.nodes.keys.sorted() where new.nodes[id] == nil { emit(.hostRemoved(id), as: .hostRemoved) }
        for (shard, arrival) in new.arrivals.sorted(by: { $0.key < $1.key }) {
            guard let owner = new.shardMap?.owner(of: shard).group else { continue }
            if arrival != old.arrivals[shard] {
                replicas.moved(shard, from: arrival.source, to: owner)
                emit(.shardMoved(from: arrival.source, to: owner), as: .shardMoved)
            } else if old.unsettledShards.contains(shard), !new.unsettledShards.contains(shard) {
                replicas.settled(shard, arrival.epoch, in: owner)
            }
        }
    }

    private func follow(_ group: GroupID, since old: ControllerState) {
        guard let placements = state.groups[group] else {
            replicas.removed(group)
            return emit(.groupRemoved(group), as: .groupRemoved)
        }
        trace(describe(group))
        let before = old.groups[group] ?? [:]
        if before.isEmpty, old.cluster != nil { emit(.groupAdded(group), as: .groupAdded) }
        for (id, placement) in placements.sorted(by: { $0.key < $1.key }) where before[id] == nil {
            if !before.isEmpty {
                emit(.replicaPlaced(group, on: placement.node), as: .replicaPlaced)
                if replicas.groups[group]?.nodes.values.contains(placement.node) == true {
                    counts[.groupReturned, default: 0] += 1
                }
            }
            replicas.placed(id, of: group, on: placement.node)
        }
        for (id, placement) in before.sorted(by: { $0.key < $1.key }) where placements[id] == nil {
            // Skip this check if placement is off. In that mode a replica is removed only together with its node, and
            // weaker rules apply.
            if state.placement != nil { replicas.givenUp(id, of: group) }
            emit(.replicaGone(group, from: placement.node))
        }
    }

    private func emit(_ event: PlacementEvent, as count: PlacementCount? = nil) {
        trace("\(event)")
        if let count { counts[count, default: 0] += 1 }
        if let onEvent { cluster.world.after(0) { onEvent(event) } }
    }

    // MARK: Diagnostics

    func trace(_ text: @autoclosure () -> String) {
        if cluster.options.logsEvents { print("\(cluster.world.now / 1_000_000) ms simulator: \(text())") }
    }

    /// The state of group 0 and of all nodes, for a failed run.
    var summary: String {
        let nodes = cluster.hosts.compactMap { host in
            state.nodes[host.id].map { member in
                let marks = Self.marks(["learner": !member.isVoter, "leaving": member.isLeaving])
                return "node \(host.id)\(marks): \(host.refusal ?? host.node?.summary ?? "down")"
            } ?? host.refusal
        }
        return (state.groups.keys.sorted().map(describe) + nodes).joined(separator: "\n")
    }

    private func describe(_ group: GroupID) -> String {
        let replicas = (state.groups[group] ?? [:]).sorted { $0.value.node < $1.value.node }.map {
            "\($1.node) #\($0)"
                + Self.marks(["learner": !$1.isVoter, "arriving": $1.isArriving, "leaving": $1.isLeaving])
        }
        return "group \(group) \(state.shardMap?.shards(of: group) ?? []) is on \(replicas.joined(separator: ", "))"
    }

    private static func marks(_ marks: KeyValuePairs<String, Bool>) -> String {
        marks.filter(\.value).map { " \($0.key)" }.joined()
    }
}
