package import KVBase
package import KVController
package import KVReplication

// The simulator checks its invariants through these properties. Read them on the home scheduler.

extension Node {
    /// The state of group 0, as far as this node has applied it.
    package var controllerState: ControllerState { controller.state }

    /// The replicas on this node, in the order of their groups.
    package var hostedReplicas: [GroupReplica] { sortedGroups }

    /// This node's replica of a group.
    package func hostedReplica(of group: GroupID) -> GroupReplica? { groups[group] }
}
