import KVBase
import KVController
import KVNode
import KVReplication

extension PlacedCluster {
    /// Waits until nothing moves, no data is placed on a node that is down, and group 0 has not changed for a while.
    package func waitForRest(seconds: UInt64 = 90) throws {
        let start = world.now
        _ = try waitFor("the cluster comes to rest: \(unrest ?? "group 0 keeps changing")", seconds: seconds) {
            world.now > max(start, watch.changedAt) + 3_000_000_000 && unrest == nil ? true : nil
        }
    }

    /// The first sign that a change is under way.
    private var unrest: String? {
        guard state.moves.isEmpty else { return "a shard is moving" }
        for (group, placements) in state.groups.sorted(by: { $0.key < $1.key }) {
            guard let leader = cluster.leader(of: group)?.node?.hostedReplica(of: group) else {
                return "group \(group) has no leader"
            }
            guard leader.configuration.replicas == placements.keys.sorted(), !leader.configuration.isJoint,
                !placements.values.contains(where: \.isLeaving)
            else { return "group \(group) is changing" }
            guard group == .controller || placements.values.allSatisfy({ cluster.host($0.node).node != nil }) else {
                return "group \(group) has a replica on a node that is down"
            }
        }
        return nil
    }
}
