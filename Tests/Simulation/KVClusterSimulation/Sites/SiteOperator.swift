import KVBase
import KVController
import KVNode
import KVNodeCore
import KVReplication
import KVService
import KVSimulation

/// An operator who changes shards, groups, settings and standby nodes at random, and ignores the answers.
// SENDABLE: the simulator runs in one thread.
final class SiteOperator: @unchecked Sendable {
    /// The record of group 0 that stands for users and settings; each change raises its version.
    static let recordName = "simulated"
    /// Each further group makes a seed slower.
    private static let (splitsMax, groupsMax) = (3, 5)

    private(set) var counts: [SiteCount: Int] = [:]
    var isPaused = false
    /// Whether a standby node has lost its disk since the standby last caught up.
    var hasWipedStandbyNode = false
    private unowned let placed: ScriptedCluster
    private let randomness: SeededRandomness
    /// The standby node that has lost its disk, until group 0 awaits its new incarnation.
    private var wiped: (id: NodeID, incarnation: Incarnation?)?
    /// The process that has yet to answer an order to replace that node.
    private weak var asked: Node?

    /// The host that the operator has yet to add, or to remove again.
    private var furtherNode: NodeID?

    init(_ placed: ScriptedCluster, furtherNode: NodeID?) {
        (self.placed, self.furtherNode, randomness) = (placed, furtherNode, placed.world.randomness.split())
    }

    private var state: ControllerState { placed.state }
    private var leader: Node? { placed.cluster.leader(of: .controller)?.node }

    func begin() {
        placed.world.after(10_000_000 + UInt64(randomness.below(400_000_000))) { [self] in
            continueReplacing()
            if !isPaused { act() }
            begin()
        }
    }

    private func act() {
        guard let group = randomness.pick(state.dataGroups) else { return }
        if let furtherNode { resizeMainSite(by: furtherNode) }
        switch randomness.below(12) {
        case 0..<4: moveShard()
        case 4, 5: splitShard()
        case 6: if state.dataGroups.count < Self.groupsMax { order(.addGroup(like: group)) }
        case 7, 8: dissolve(state.dataGroups.last ?? group)
        case 9: changeSetting()
        case 10: placed.cluster.leader(of: group)?.node?.transferLeadership(of: group, to: nil) { _ in }
        default:
            guard let source = randomness.pick(state.voterNodes(of: group)),
                let target = randomness.pick(state.nodesForVoters)
            else { return }
            order(.move(group, from: source, to: target))
        }
    }

    /// Prefers shard 0, which has the decisions of the rounds.
    func moveShard() {
        guard let map = state.shardMap else { return }
        let shard = ShardID(randomness.chance(0.3) ? 0 : UInt32(randomness.below(map.shardCount)))
        if let target = colocated(with: map.owner(of: shard).group) { placed.cluster.move(shard, to: target) }
    }

    func splitShard() {
        guard let ranges = state.shardMap?.ranges, ranges.splits.count < Self.splitsMax,
            let shard = randomness.pick(ranges.shards)
        else { return }
        leader?.split(shard, isDryRun: false) { _ in }
    }

    func changeSetting() {
        placed.propose(.recordSet(Self.recordName, [1], base: state.records[Self.recordName].version))
    }

    /// Moves a group's shards away, and tries to remove the group as early as possible.
    private func dissolve(_ group: GroupID) {
        guard state.dataGroups.count > 2, let target = colocated(with: group) else { return }
        for shard in state.shardMap?.shards(of: group) ?? [] { placed.cluster.move(shard, to: target) }
        for attempt in 0..<UInt64(5) {
            placed.world.after(attempt * 80_000_000) { [self] in if !isPaused { order(.removeGroup(group)) } }
        }
    }

    private func colocated(with group: GroupID) -> GroupID? {
        randomness.pick(
            state.dataGroups.filter { $0 != group && state.voterNodes(of: $0) == state.voterNodes(of: group) }
        )
    }

    private func order(_ change: ParsedPlacementChange) { leader?.changePlacement(change, isDryRun: false) { _ in } }

    // MARK: Sites and hosts

    /// Asks for the standby to become the main site, which group 0 may refuse.
    func switchSites() {
        guard state.zoneRoles.standby == [ScriptedCluster.standbyZone] else { return }
        order(.zones(.switchSites(to: state.zoneRoles.standby, acceptsFewerReplicas: true)))
    }

    private func resizeMainSite(by id: NodeID) {
        if state.nodes[id] == nil {
            leader?.change(.add(id, peerAddress: ScriptedCluster.address(id), staysLearner: false)) { _ in }
        } else if counts[.hostAdded] == nil {
            counts[.hostAdded] = 1
            placed.start(id)
        } else if state.nodes[id]?.incarnation != nil, randomness.chance(0.1) {
            (counts[.hostRemoved], furtherNode) = (1, nil)
            leader?.change(.remove(id)) { _ in }
        }
    }

    /// Takes the disk of a standby node; the host returns empty once group 0 has accepted its replacement.
    func replaceStandbyNode() {
        guard wiped == nil, let id = randomness.pick(state.standbyNodes), !state.hasVote(id) else { return }
        counts[.nodeReplaced, default: 0] += 1
        hasWipedStandbyNode = true
        placed.wipe(id)
        wiped = (id, state.nodes[id]?.incarnation)
        placed.cluster.host(id).isWanted = false
    }

    /// Gives up a replacement that group 0 has not accepted yet.
    func abandonReplacing() { wiped = nil }

    private func continueReplacing() {
        // One order at a time: a forced replacement that arrives late would remove the new incarnation too.
        guard let (id, old) = wiped, !placed.cluster.live.contains(where: { $0.node === asked }) else { return }
        guard state.nodes[id]?.incarnation == old else {
            wiped = nil
            return placed.start(id)
        }
        asked = leader
        asked?.change(.replace(id, by: id, peerAddress: ScriptedCluster.address(id))) { [self] _ in asked = nil }
    }
}
