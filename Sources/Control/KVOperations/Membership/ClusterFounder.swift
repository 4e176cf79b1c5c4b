import KVBase
import KVController
import KVNodeCore
import KVReplication
import KVService
import KVShard
import Logging

/// Proposes the first state of a new cluster.
///
/// SENDABLE: touched on the home scheduler only.
package final class ClusterFounder: @unchecked Sendable {
    private let core: NodeCore

    init(_ core: NodeCore) {
        self.core = core
    }

    /// As leader of group 0, proposes the cluster's initial state.
    package func initializeController() {
        assert(core.home.isCurrentOrIdle)
        guard core.controller.state.cluster == nil, let group = core.groups[.controller], group.isLeader,
            !group.hasControlInFlight
        else {
            return
        }
        let replicas = Dictionary(
            uniqueKeysWithValues: core.settings.members.map { (ReplicaID($0.id.rawValue), $0.id) }
        )
        // If this node's member list was edited after the group was created, leave the initialization to another
        // leader.
        guard replicas == group.replicaNodes else { return }
        var plan = ControllerCommand.Plan(
            cluster: core.identity.cluster,
            featureLevel: min(core.settings.featureLevel, core.settings.usualFeatureLevel),
            nodes: Dictionary(uniqueKeysWithValues: core.settings.members.map { ($0.id, ["peer": $0.peerAddress]) }),
            groups: [.controller: replicas, GroupID(1): replicas],
            shardMap: core.cluster.shardMap
        )
        plan.placedReplicas = replicasAtFounding()
        if plan.placedReplicas != nil { plan.featureLevel = max(plan.featureLevel, PlacementPolicy.featureLevel) }
        // A new cluster has no earlier release to return to. Raising its level later would need every member.
        let wanted = core.settings.foundingFeatureLevel ?? (plan.placedReplicas == nil ? 0 : PeerProtocol.featureLevel)
        let supported = core.settings.members.map { supportedLevel(of: $0.id) }.min() ?? 0
        plan.featureLevel = max(plan.featureLevel, min(wanted, supported))
        // Restored shards may hold transaction locks, which older releases would ignore. Raise the level to keep those
        // releases out.
        if core.groups.data.contains(where: { (try? $0.lastRounds())?.isEmpty == false }) {
            plan.featureLevel = max(plan.featureLevel, UInt32(FeatureLevel.transactions))
        }
        for flags in core.groups.data.flatMap(\.tablets).map(\.tablet.mark.flags) {
            if flags.contains(.holdsEtcd) { plan.featureLevel = max(plan.featureLevel, UInt32(FeatureLevel.etcd)) }
            if flags.contains(.holdsLongStrings) {
                plan.featureLevel = max(plan.featureLevel, UInt32(FeatureLevel.longStrings))
            }
        }
        if core.groups.data.flatMap(\.tablets).contains(where: \.tablet.hasExtendedTables) {
            plan.featureLevel = max(plan.featureLevel, UInt32(FeatureLevel.extendedTables))
        }
        // A restore may have written users, settings and eviction rules that need a higher level.
        plan.featureLevel = max(plan.featureLevel, UInt32(core.controller.savedState.featureLevel))
        group.proposeControl(ControllerCommand.initialize(plan).encoded)
    }

    /// The number of replicas for a new cluster; nil if it starts with placement off.
    private func replicasAtFounding() -> Int? {
        guard let replicas = core.settings.placement.replicas.count(nodes: core.settings.members.count) else {
            return nil
        }
        let unconfirmed = core.settings.members.map(\.id).filter {
            supportedLevel(of: $0) < PlacementPolicy.featureLevel
        }
        guard !unconfirmed.isEmpty else { return replicas }
        core.log.warning(
            "placement stays off, because some nodes are down or too old; run 'kvctl placement on' when all support it",
            metadata: ["nodes": "\(unconfirmed)"]
        )
        return nil
    }

    /// The highest feature level that a founder is known to support; 0 if it has not connected yet.
    private func supportedLevel(of node: NodeID) -> UInt32 {
        node == core.settings.node ? core.settings.featureLevel : core.peers.seenLevels[node] ?? 0
    }
}
