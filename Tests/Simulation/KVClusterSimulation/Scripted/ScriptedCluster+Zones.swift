import KVAdminModel
package import KVBase
import KVController
import KVNode
package import KVNodeCore
import KVRequests
package import KVService

// Clusters with a standby, and changes of the zones' roles.

extension ScriptedCluster {
    /// The zone of the hosts that `withStandby` adds.
    package static let standbyZone = "dr"

    /// Creates a cluster at rest, with three voters in zones a, b and c, and a standby of `standbyNodes` nodes.
    ///
    /// The standby's nodes are numbered from 4, and the `spares` after them are in its zone too. The eight shards are
    /// in `groups` data groups, which must be 1, 2, 4 or 8.
    ///
    ///     let cluster = try ScriptedCluster.withStandby(seed: 1)
    ///     cluster.separate(cluster.state.standbyNodes, byRoundTrip: .milliseconds(80))
    package static func withStandby(
        seed: UInt64,
        standbyNodes: Int = 2,
        spares: Int = 0,
        groups: Int = 4,
        logsEvents: Bool = false,
        usesApplications: Bool = false,
        configure: (inout NodeSettings) -> Void = { _ in }
    ) throws -> ScriptedCluster {
        let scripted = try ScriptedCluster(
            seed: seed,
            nodes: 3,
            spares: standbyNodes + spares,
            logsEvents: logsEvents,
            usesApplications: usesApplications
        ) { settings in
            if settings.node > NodeID(3) { settings.zone = standbyZone }
            settings.placement.shardsPerGroup = 8 / groups
            configure(&settings)
        }
        try scripted.change(.standby([standbyZone]))
        for number in 0..<standbyNodes { try scripted.add(NodeID(UInt64(4 + number))) }
        try scripted.waitForRoles()
        return scripted
    }

    /// Changes the roles of zones, without waiting for the steps that follow.
    package func change(_ change: ZoneChange) throws {
        try order { $0.changePlacement(.zones(change), isDryRun: false, completion: $1) }
    }

    /// Waits until the cluster is at rest and matches the roles of its zones.
    package func waitForRoles() throws {
        var remaining: [String] = []
        for _ in 0..<10 {
            try waitForRest()
            remaining = try order { $0.zones(completion: $1) }.remaining.map(\.text)
            if remaining.isEmpty { return }
        }
        throw SimulationViolation("the cluster matches the roles of its zones", "\(remaining)\n\(watch.summary)")
    }

    /// Puts these nodes into a distant site.
    package func separate(_ ids: [NodeID], byRoundTrip duration: Duration) {
        cluster.network.farSite = (Set(ids), UInt64(duration / .nanoseconds(2)))
    }

    /// The nodes that vote in a group's newest Raft configuration, which may differ from what group 0 intends.
    package func raftVoters(of group: GroupID) -> [NodeID] { watch.voterNodes(of: group) }
}
