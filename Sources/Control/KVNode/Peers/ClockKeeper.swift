import KVBase
import KVEnvironment
import KVReplication
import KVTransport

/// Exchanges clock readings with peers, and sets the time that this node's groups use.
///
/// SENDABLE: touched on the home scheduler only.
final class ClockKeeper: @unchecked Sendable {
    private let settings: NodeSettings
    private let clock: any Clock
    private let host: GroupHost
    private let groups: HostedGroups
    private let cluster: ClusterView

    private var clocks: ClockWatch
    /// The latest time in any replica's log.
    ///
    /// The value is cached, so that sleeping replicas need not be visited; they log nothing.
    private var loggedTime: UInt64 = 0

    init(_ context: NodeContext, _ host: GroupHost, _ groups: HostedGroups, _ cluster: ClusterView) {
        settings = context.settings
        clock = context.clock
        self.host = host
        self.groups = groups
        self.cluster = cluster
        clocks = ClockWatch(node: settings.node, own: host.clock.hostOffset, now: clock.monotonicNanoseconds)
    }

    var steadyClock: any Clock { host.clock }

    var clockReading: ClockReading {
        ClockReading(
            wallMilliseconds: clock.wallMilliseconds,
            steadyMilliseconds: host.clock.wallMilliseconds,
            confidence: clocks.confidence
        )
    }

    func peerClock(_ node: NodeID, shows reading: ClockReading, roundTripNanoseconds: UInt64) {
        clocks.note(node, shows: reading, roundTripNanoseconds: roundTripNanoseconds, now: clock.monotonicNanoseconds)
        compareClocks()
    }

    /// Compares the clocks of the connected members, and passes the result on to the groups.
    func compareClocks() {
        let (members, now) = (cluster.members, clock.monotonicNanoseconds)
        let awake = groups.roster.awake
        loggedTime = awake.reduce(awake.count < groups.count ? loggedTime : 0) { max($0, $1.lastLoggedTime) }
        clocks.compare(own: host.clock.hostOffset, logged: loggedTime, memberCount: members.count, now: now) {
            members[$0] != nil && cluster.isConnected($0)
        }
        host.clock.set(clocks.offset)
        host.wrongClocks = clocks.wrongNodes
    }

    func forgetClock(of node: NodeID) { clocks.forget(node) }

    /// The texts of the clock alarm.
    var clockProblems: [String] { clocks.problems }
}
