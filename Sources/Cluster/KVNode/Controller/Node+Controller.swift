import KVBase
import KVController
import KVReplication
import KVRequests

extension Node {
    /// As leader of group 0, proposes the cluster's initial state.
    func initializeController() {
        guard controller.state.cluster == nil, let group = groups[.controller], group.isLeader,
            !group.hasControlInFlight
        else {
            return
        }
        let replicas = Dictionary(uniqueKeysWithValues: settings.members.map { (ReplicaID($0.id.rawValue), $0.id) })
        // If this node's member list was edited after the group was created, another leader must do it.
        guard replicas == group.replicaNodes else { return }
        var plan = ControllerCommand.Plan(
            cluster: identity.cluster,
            featureLevel: min(settings.featureLevel, settings.usualFeatureLevel),
            nodes: Dictionary(uniqueKeysWithValues: settings.members.map { ($0.id, ["peer": $0.peerAddress]) }),
            groups: [.controller: replicas, GroupID(1): replicas],
            shardMap: shardMap
        )
        plan.placedReplicas = replicasAtFounding()
        if plan.placedReplicas != nil { plan.featureLevel = max(plan.featureLevel, PlacementPolicy.featureLevel) }
        // Placement already rules out the earlier releases, so later features need not wait for their first use.
        for level in [FeatureLevel.collections, FeatureLevel.applications, FeatureLevel.largeWrites].map(UInt32.init)
        where plan.placedReplicas != nil && unconfirmedFounders(level).isEmpty {
            plan.featureLevel = level
        }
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

    /// The founders that have not said that they support this feature level.
    private func unconfirmedFounders(_ level: UInt32) -> [NodeID] {
        var levels = peers.seenLevels
        levels[settings.node] = settings.featureLevel
        return settings.members.map(\.id).filter { levels[$0, default: 0] < level }
    }

    func controllerChanged() {
        noteFeatureLevel()
        noteRetention()
        // This may close connections, which must not happen while entries are being applied.
        home.execute { [weak self] in
            self?.syncPeers()
            self?.syncGroups()
            self?.retryGate()
            self?.pursueRetention(trims: false)
        }
        pursueMembershipSoon()
        noteRecoveries()
        moving.isBusy = true
        placementsChanged()
    }
}
