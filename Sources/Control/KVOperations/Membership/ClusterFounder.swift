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
            featureLevel: foundingLevel,
            nodes: Dictionary(uniqueKeysWithValues: core.settings.members.map { ($0.id, ["peer": $0.peerAddress]) }),
            groups: [.controller: replicas, GroupID(1): replicas],
            shardMap: core.cluster.shardMap
        )
        plan.placedReplicas = core.settings.placement.replicas.count(nodes: core.settings.members.count)
        group.proposeControl(ControllerCommand.initialize(plan).encoded)
    }

    /// A new cluster has no earlier release to return to, so it starts as high as all founders are known to support.
    private var foundingLevel: UInt32 {
        let settings = core.settings
        let supported = settings.members.map {
            $0.id == settings.node ? settings.featureLevel : core.peers.seenLevels[$0.id] ?? 0
        }
        return max(settings.featureLevelMin, supported.reduce(settings.foundingFeatureLevel, min))
    }
}
