package import KVBase
package import KVEnvironment
package import KVTransport

extension Node {
    /// The time that this node uses, even if its host's clock is wrong.
    ///
    /// Any thread.
    package var steadyClock: any Clock { host.clock }

    package var clockReading: ClockReading {
        ClockReading(
            wallMilliseconds: clock.wallMilliseconds,
            steadyMilliseconds: host.clock.wallMilliseconds,
            confidence: clocks.confidence
        )
    }

    package func peerClock(_ node: NodeID, shows reading: ClockReading, roundTripNanoseconds: UInt64) {
        clocks.note(node, shows: reading, roundTripNanoseconds: roundTripNanoseconds, now: clock.monotonicNanoseconds)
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
