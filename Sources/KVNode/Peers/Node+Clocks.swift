package import KVBase
package import KVEnvironment
import KVReplication

extension Node {
    /// The time that this node uses, even if its host's clock is wrong.
    ///
    /// Any thread.
    package var steadyClock: any Clock { host.clock }

    /// The reading of the host's clock, right or wrong, in milliseconds since 1970.
    package var wallMilliseconds: UInt64 { clock.wallMilliseconds }

    /// Another node's clock showed this time in the middle of a round trip that has just ended.
    package func peerClock(_ node: NodeID, shows milliseconds: UInt64, roundTripNanoseconds: UInt64) {
        let now = clock.monotonicNanoseconds
        guard clocks.note(node, shows: milliseconds, roundTripNanoseconds: roundTripNanoseconds, now: now) else {
            return
        }
        compareClocks()
    }

    /// Compares the clocks of the connected members, and passes the result on to the groups.
    func compareClocks() {
        let (members, now) = (members, clock.monotonicNanoseconds)
        let logged = groups.sorted.reduce(0) { max($0, $1.lastLoggedTime) }
        clocks.compare(own: host.clock.hostOffset, logged: logged, memberCount: members.count, now: now) {
            members[$0] != nil && isConnected($0)
        }
        host.clock.set(clocks.offset)
        host.wrongClocks = clocks.wrongNodes
    }
}
