import KVBase
import KVTransport
import Testing

@testable import KVOperations

@Suite struct `readings of other nodes' clocks` {
    /// Simulates slow replies from two peers whose clock offset is 100,000 ms.
    ///
    /// The peers read their clocks at second 1, and the replies arrive at second 4.
    private func watchAfterSlowAnswers(own: Int64, shown: UInt64 = 101_000) -> ClockWatch {
        var watch = ClockWatch(node: NodeID(1), own: own, now: 0)
        let reading = ClockReading(wallMilliseconds: shown, steadyMilliseconds: shown, confidence: .confirmed)
        for peer in [NodeID(2), NodeID(3)] {
            watch.note(peer, shows: reading, roundTripNanoseconds: 4_000_000_000, now: 4_000_000_000)
            watch.compare(own: own, logged: 0, memberCount: 3, now: 4_000_000_000) { _ in true }
        }
        return watch
    }

    @Test func `slow answers neither move a right time nor raise an alarm`() {
        let watch = watchAfterSlowAnswers(own: 100_000)
        #expect(watch.offset == 100_000 && watch.problems == [])
    }

    @Test func `a time that is taken over from a slow answer is not ahead`() {
        let watch = watchAfterSlowAnswers(own: 108_000)
        #expect(watch.offset <= 100_000 && watch.wrongNodes == [NodeID(1)])
    }

    @Test func `the largest reading does not overflow`() {
        #expect(watchAfterSlowAnswers(own: -5, shown: .max).wrongNodes == [NodeID(1)])
    }
}
