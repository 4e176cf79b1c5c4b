package import KVBase
package import KVEnvironment
import KVNodeCore
import KVReplication
package import KVTransport

/// Exchanges clock readings with peers, and sets the time that this node's groups use.
///
/// SENDABLE: touched on the home scheduler only.
package final class ClockKeeper: @unchecked Sendable {
    private let core: NodeCore

    private var clocks: ClockWatch
    /// The latest time in any replica's log.
    ///
    /// The value is cached, so that sleeping replicas need not be visited; they log nothing.
    private var loggedTime: UInt64 = 0

    init(_ core: NodeCore) {
        self.core = core
        clocks = ClockWatch(
            node: core.settings.node,
            own: core.host.clock.hostOffset,
            now: core.clock.monotonicNanoseconds
        )
    }

    package var steadyClock: any Clock { core.host.clock }

    package var clockReading: ClockReading {
        ClockReading(
            wallMilliseconds: core.clock.wallMilliseconds,
            steadyMilliseconds: core.host.clock.wallMilliseconds,
            confidence: clocks.confidence
        )
    }

    package func peerClock(_ node: NodeID, shows reading: ClockReading, roundTripNanoseconds: UInt64) {
        assert(core.home.isCurrentOrIdle)
        clocks.note(
            node,
            shows: reading,
            roundTripNanoseconds: roundTripNanoseconds,
            now: core.clock.monotonicNanoseconds
        )
        compareClocks()
    }

    /// Compares the clocks of the connected members, and passes the result on to the groups.
    ///
    /// Each node compares its own clock with those of the main site, so the majority never needs the standby.
    package func compareClocks() {
        assert(core.home.isCurrentOrIdle)
        let members = core.cluster.members.filter { core.cluster.sites.isMain($0.key) || $0.key == core.settings.node }
        let now = core.clock.monotonicNanoseconds
        let awake = core.groups.roster.awake
        loggedTime = awake.reduce(awake.count < core.groups.count ? loggedTime : 0) { max($0, $1.lastLoggedTime) }
        clocks.compare(own: core.host.clock.hostOffset, logged: loggedTime, memberCount: members.count, now: now) {
            members[$0] != nil && core.cluster.isConnected($0)
        }
        core.host.clock.set(clocks.offset)
        core.host.wrongClocks = clocks.wrongNodes
    }

    package func forgetClock(of node: NodeID) { clocks.forget(node) }

    /// The texts of the clock alarm.
    var clockProblems: [String] { clocks.problems }
}
