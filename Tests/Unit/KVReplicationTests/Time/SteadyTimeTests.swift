import KVBase
import KVReplication
import Testing

/// Offsets are wall time minus monotonic time, in milliseconds; times are seconds on the monotonic clock.
@Suite struct `what a node takes for real time` {
    private static let second: UInt64 = 1_000_000_000

    private var time = SteadyTime(own: 0, now: 0)

    /// Feeds in the local clock and the known peers' clocks once a second.
    private mutating func pass(_ seconds: Range<UInt64>, own: Int64, others: [Int64] = [], of members: Int = 3) {
        for moment in seconds {
            var clocks = [NodeID(1): own]
            for (index, other) in others.enumerated() { clocks[NodeID(UInt64(index) + 2)] = other }
            time.observe(ClockComparison(clocks, memberCount: members), own: own, now: moment * Self.second)
        }
    }

    @Test(arguments: [1, 3]) mutating func `a jump of the own clock that ends soon changes nothing`(members: Int) {
        pass(1..<300, own: 86_400_000, of: members)
        pass(300..<600, own: 0, of: members)
        pass(600..<1_100, own: 86_400_000, of: members)
        #expect(time.offset == 0)
    }

    @Test mutating func `a jump of the only clock that is known is believed after ten minutes`() {
        pass(1..<601, own: 3_600_000, of: 1)
        #expect(time.offset == 0)
        pass(601..<602, own: 3_600_000, of: 1)
        #expect(time.offset == 3_600_000)
    }

    @Test mutating func `small differences are made up for slowly`() {
        pass(1..<101, own: 5_000, of: 1)
        #expect(time.offset == 1_000)
        pass(101..<1_000, own: 5_000, of: 1)
        #expect(time.offset == 5_000)
    }

    @Test mutating func `a node whose own clock is wrong from the start goes by the others' as soon as it knows them`()
    {
        pass(1..<2, own: 0, others: [-3_600_000, -3_600_000])
        #expect(time.offset == -3_600_000)
    }

    @Test mutating func `a majority is followed when all of it jumps, and one of three is not`() {
        pass(1..<10, own: 0, others: [0, 0])
        pass(10..<2_000, own: 86_400_000, others: [0, 0])
        #expect(time.offset == 0)
        pass(2_000..<2_001, own: 0, others: [7_200_000, 7_200_000])
        #expect(time.offset == 7_200_000)
    }

    @Test mutating func `a time that a majority confirmed stays if two clocks disagree`() {
        pass(1..<2, own: 0, others: [0, 0])
        pass(2..<2_000, own: 60_000, others: [-60_000])
        #expect(time.offset == 0)
    }

    @Test mutating func `a node that is cut off does not drift toward its own clock`() {
        pass(1..<2, own: 0, others: [0, 0])
        pass(2..<500, own: 8_000)
        #expect(time.offset == 0)
    }

    @Test mutating func `two confirmed times that differ meet at the earlier one`() {
        pass(1..<2, own: 0, others: [0, 0])
        for (other, expected) in [(700, 0), (-700, -700)] as [(Int64, Int64)] {
            let clocks = ClockComparison([NodeID(1): 0, NodeID(2): other], memberCount: 3)
            time.observe(clocks, peers: [.init(offset: other, confidence: .confirmed)], own: 0, now: 3 * Self.second)
            #expect(time.offset == expected)
        }
    }

    @Test mutating func `after a start, the earlier of two clocks that disagree is followed`() {
        pass(1..<2, own: 0, others: [-3_600_000])
        #expect(time.offset == -3_600_000)
    }

    @Test mutating func `a clock that is behind the log is not followed, however long the log stays idle`() {
        time.noteLogged(3_500_000, now: 0)
        pass(1..<2, own: 0, others: [3_600_000])
        #expect(time.offset == 3_600_000)
        time.noteLogged(3_500_000, now: 9_000 * Self.second)
        pass(9_000..<9_001, own: 0, others: [3_600_000])
        #expect(time.offset == 3_600_000)
    }

    @Test mutating func `a log that is a minute ahead does not vouch for a clock that is a day ahead`() {
        time.noteLogged(60_000, now: 0)
        pass(1..<2, own: 0, others: [86_400_000])
        #expect(time.offset == 0)
    }

    @Test mutating func `a jump that a node believed while it was cut off ends when one peer disagrees`() {
        pass(1..<2, own: 0, others: [0, 0])
        pass(2..<700, own: 3_600_000)
        #expect(time.offset == 3_600_000)
        pass(700..<701, own: 3_600_000, others: [0])
        #expect(time.offset == 0)
    }
}
