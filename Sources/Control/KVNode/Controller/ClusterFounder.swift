import KVBase
import KVController
import KVReplication
import KVService
import KVShard
import Logging

/// Proposes the first state of a new cluster.
///
/// SENDABLE: touched on the home scheduler only.
final class ClusterFounder: @unchecked Sendable {
    private let settings: NodeSettings
    private let identity: NodeIdentity
    private let log: Logger
    private let controller: ControllerStateMachine
    private let groups: HostedGroups
    private let peers: Peers
    private let cluster: ClusterView

    init(
        _ context: NodeContext,
        _ controller: ControllerStateMachine,
        _ groups: HostedGroups,
        _ peers: Peers,
        _ cluster: ClusterView
    ) {
        settings = context.settings
        identity = context.identity
        log = context.log
        self.controller = controller
        self.groups = groups
        self.peers = peers
        self.cluster = cluster
    }

    /// As leader of group 0, proposes the cluster's initial state.
    func initializeController() {
        guard controller.state.cluster == nil, let group = groups[.controller], group.isLeader,
            !group.hasControlInFlight
        else {
            return
        }
        let replicas = Dictionary(uniqueKeysWithValues: settings.members.map { (ReplicaID($0.id.rawValue), $0.id) })
        // If this node's member list was edited after the group was created, leave the initialization to another
        // leader.
        guard replicas == group.replicaNodes else { return }
        var plan = ControllerCommand.Plan(
            cluster: identity.cluster,
            featureLevel: min(settings.featureLevel, settings.usualFeatureLevel),
            nodes: Dictionary(uniqueKeysWithValues: settings.members.map { ($0.id, ["peer": $0.peerAddress]) }),
            groups: [.controller: replicas, GroupID(1): replicas],
            shardMap: cluster.shardMap
        )
        plan.placedReplicas = replicasAtFounding()
        if plan.placedReplicas != nil { plan.featureLevel = max(plan.featureLevel, PlacementPolicy.featureLevel) }
        // A cluster that uses placement cannot be downgraded anyway, so enable the higher feature levels immediately.
        for level in [
            FeatureLevel.collections, FeatureLevel.applications, FeatureLevel.largeWrites, FeatureLevel.transactions,
            FeatureLevel.installations, FeatureLevel.operations, FeatureLevel.splits,
        ].map(UInt32.init)
        where plan.placedReplicas != nil && unconfirmedFounders(level).isEmpty {
            plan.featureLevel = level
        }
        // Restored shards may hold transaction locks, which older releases would ignore. Raise the level to keep those
        // releases out.
        if groups.data.contains(where: { (try? $0.lastRounds())?.isEmpty == false }) {
            plan.featureLevel = max(plan.featureLevel, UInt32(FeatureLevel.transactions))
        }
        if groups.data.flatMap(\.tablets).contains(where: { $0.tablet.mark.flags.contains(.holdsEtcd) }) {
            plan.featureLevel = max(plan.featureLevel, UInt32(FeatureLevel.etcd))
        }
        // A restore may have written users, settings and eviction rules that need a higher level.
        plan.featureLevel = max(plan.featureLevel, UInt32(controller.savedState.featureLevel))
        group.proposeControl(ControllerCommand.initialize(plan).encoded)
    }

    /// The number of replicas for a new cluster; nil if it starts with placement off.
    private func replicasAtFounding() -> Int? {
        guard let replicas = settings.placement.replicas.count(nodes: settings.members.count) else { return nil }
        let unconfirmed = unconfirmedFounders(PlacementPolicy.featureLevel)
        guard !unconfirmed.isEmpty else { return replicas }
        log.warning(
            "placement stays off, because some nodes are down or too old; run 'kvctl placement on' when all support it",
            metadata: ["nodes": "\(unconfirmed)"]
        )
        return nil
    }

    /// The founding members that are not known to support this feature level.
    private func unconfirmedFounders(_ level: UInt32) -> [NodeID] {
        var levels = peers.seenLevels
        levels[settings.node] = settings.featureLevel
        return settings.members.map(\.id).filter { levels[$0, default: 0] < level }
    }
}
