import KVBase
import KVController
import KVReplication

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
        let plan = ControllerCommand.Plan(
            cluster: identity.cluster,
            featureLevel: min(settings.featureLevel, settings.usualFeatureLevel),
            nodes: Dictionary(uniqueKeysWithValues: settings.members.map { ($0.id, ["peer": $0.peerAddress]) }),
            groups: [.controller: replicas, GroupID(1): replicas],
            shardMap: shardMap
        )
        group.proposeControl(ControllerCommand.initialize(plan).encoded)
    }

    func controllerChanged() {
        // This may close connections, which must not happen while entries are being applied.
        home.execute { [weak self] in
            self?.syncPeers()
            self?.syncGroups()
        }
        pursueMembershipSoon()
        moving.isBusy = true
        defer { placementsChanged() }
        guard let map = controller.state.shardMap, map != shardMap else { return }
        shardMap = map
    }
}
