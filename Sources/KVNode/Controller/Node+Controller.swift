import KVBase
import KVController
import KVReplication

extension Node {
    /// The leader of group 0 writes down what the cluster starts with.
    func initializeController() {
        guard controller.state.cluster == nil, let group = groups[.controller], group.isLeader,
            !group.hasControlInFlight
        else {
            return
        }
        let replicas = Dictionary(uniqueKeysWithValues: settings.members.map { (ReplicaID($0.id.rawValue), $0.id) })
        // Its list may have been changed since the group was made: then another node writes down whom the cluster starts with.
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
        // Not in the middle of an apply: it may close connections.
        home.execute { [weak self] in
            self?.syncPeers()
            self?.syncGroups()
        }
        moving.isBusy = true
        guard let map = controller.state.shardMap, map != shardMap else { return }
        shardMap = map
    }
}
