import KVBase
package import KVNodeCore
import KVSimulation

/// Causes a problem that must raise an alarm.
package enum AlarmRun {
    /// The temporary fault to inject.
    package enum Trouble: Sendable {
        /// Followers answer the leader's heartbeats, but all its entries are lost.
        case lostEntries
        /// One host's clock is an hour behind.
        case slowClock
        /// Only one of the three nodes remains.
        case lostMajority
    }

    /// Returns the alarms of all nodes before the fault, 15 s into it, and after it ends.
    package static func run(seed: UInt64, _ trouble: Trouble) throws -> [[NodeAlarm]] {
        let calm = CalmCluster(seed: seed)
        defer { calm.end() }
        let (world, cluster) = (calm.world, calm.cluster)
        try calm.requireReady()
        var found: [[NodeAlarm]] = []
        _ = calm.clients(1)
        world.run(for: .seconds(1))
        found.append(alarms(cluster))
        set(trouble, true, in: cluster)
        world.run(for: .seconds(15))
        found.append(alarms(cluster))
        set(trouble, false, in: cluster)
        world.run(for: .seconds(5))
        found.append(alarms(cluster))
        return found
    }

    private static func set(_ trouble: Trouble, _ isOn: Bool, in cluster: SimulatedCluster) {
        let hour: UInt64 = 3_600_000
        switch trouble {
        case .lostEntries: cluster.network.losesEntries = isOn
        case .slowClock:
            let clock = cluster.hosts[0].clock
            clock.wallOffsetMilliseconds =
                isOn ? clock.wallOffsetMilliseconds - hour : clock.wallOffsetMilliseconds + hour
        case .lostMajority:
            for host in cluster.hosts.dropFirst() {
                if isOn { cluster.crash(host, .loseAll) } else { cluster.start(host) }
            }
        }
    }

    private static func alarms(_ cluster: SimulatedCluster) -> [NodeAlarm] {
        cluster.live.compactMap(\.node).flatMap { $0.standingAlarms.map(\.alarm) }
    }
}
