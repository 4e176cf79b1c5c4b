import KVBase
import KVEnvironment
import KVNode
import KVRESP
import KVRedisCommands
import KVRequests
import KVSimulation
import KVTelemetry
import Logging

/// The listener `resp` of one process of a node, set up as `kvnode` does it.
// SENDABLE: the simulator runs in one thread.
final class SimulatedRedisListener: @unchecked Sendable {
    let server: RESPServer
    let settings: RESPSettings
    let loop: SimulatedEventLoop
    let domain: SimulatedDomain
    /// Whether a client has sent the listener its CONFIG SET commands.
    var isConfigured = false

    /// Returns nil if the host has no running node.
    init?(
        on host: SimulatedCluster.Host,
        of cluster: SimulatedCluster,
        _ plan: SessionPlan?,
        _ logger: Logger,
        metrics: MetricRegistry? = nil,
        configure: (inout RESPSettings) -> Void = { _ in }
    ) {
        guard let node = host.node, let home = host.home, let domain = host.domain else { return nil }
        let random = cluster.world.randomness.split()
        let hasOwnLoop = plan?.hasOwnLoop == true
        let scheduler = hasOwnLoop ? cluster.world.makeScheduler("connections", in: domain) : home
        if hasOwnLoop { scheduler.jobCost = { UInt64(random.below(40_000)) } }
        var settings = RESPSettings(node: host.id, softwareVersion: "0") { [clock = node.steadyClock] in
            clock.wallMilliseconds
        }
        settings.random = { random.next() }
        settings.replies = node.replyBudget
        // The slow log and the scripts' time limit read real clocks.
        settings.slowLogMicrosecondsDefault = -1
        settings.scripts.millisecondsMax = 3_600_000
        plan?.shrink(&settings)
        configure(&settings)
        self.domain = domain
        loop = SimulatedEventLoop(scheduler, host.clock)
        self.settings = settings
        server = RESPServer(service: node, settings: settings, metrics: metrics ?? Self.metrics, logger: logger)
        node.setProgramRunner(server.makeScriptRunner(SimulatedEventLoop(home, host.clock)))
    }

    var replies: ReplyBudget? { settings.replies }

    /// Random runs share one registry, which nothing reads, because creating each command's instruments is slow.
    private static let metrics = MetricRegistry(countsRequests: false)
}
