import KVBase
import KVController

/// The state of the cluster as one node sees it; `EventFinder` turns its changes into events.
struct ClusterFacts {
    enum Role: String {
        case awaited, learner, voter, draining, leaving
    }

    struct Holders: Equatable {
        var complete: Set<NodeID> = []
        var arriving: Set<NodeID> = []
        var hasLeavingReplica = false
    }

    /// The facts that come from group 0.
    struct Layout: Equatable {
        var members: [NodeID: Role] = [:]
        var groups: [GroupID: Holders] = [:]
        /// The group of each shard.
        var owners: [GroupID] = []
        var splits: [ShardSplit] = []
    }

    var isReady = false
    /// The terms of the groups that this node leads.
    var terms: [GroupID: Term] = [:]
    /// The texts of this node's alarms, by name.
    var alarms: [String: String] = [:]
    /// This node and its connected peers.
    var reachable: Set<NodeID> = []
    var layout = Layout()
}

extension ClusterFacts.Layout {
    init(_ state: ControllerState, isAwaited: (NodeID) -> Bool) {
        self.init()
        for (id, node) in state.nodes {
            members[id] =
                if node.isLeaving {
                    .leaving
                } else if isAwaited(id) {
                    .awaited
                } else if node.isDraining {
                    .draining
                } else {
                    node.isVoter ? .voter : .learner
                }
        }
        for (id, placements) in state.groups where id != .controller {
            groups[id] = ClusterFacts.Holders(
                complete: Set(placements.values.filter { !$0.isArriving }.map(\.node)),
                arriving: Set(placements.values.filter(\.isArriving).map(\.node)),
                hasLeavingReplica: placements.values.contains(where: \.isLeaving)
            )
        }
        owners = state.shardMap?.owners.map(\.group) ?? []
        splits = state.shardMap?.ranges.splits ?? []
    }
}
