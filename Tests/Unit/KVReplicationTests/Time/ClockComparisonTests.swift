import KVBase
import KVReplication
import Testing

@Suite struct `clocks of several hosts` {
    private func compare(_ clocks: [Int64], of members: Int) -> ClockComparison {
        let named = clocks.enumerated().map { (NodeID(UInt64($0.offset) + 1), $0.element) }
        return ClockComparison(Dictionary(uniqueKeysWithValues: named), memberCount: members)
    }

    @Test func `a majority decides which clock is wrong, and by how much`() {
        let ahead = compare([1_000, 86_401_000, 1_200], of: 3)
        #expect(ahead.majority == 1_200 && ahead.wrong == [NodeID(2): 86_399_800] && !ahead.isUnanimous)
        let behind = compare([-3_600_000, 0, 10], of: 3)
        #expect(behind.majority == 10 && behind.wrong == [NodeID(1): -3_600_010])
    }

    @Test func `clocks that differ by no more than the tolerance are all right`() {
        let clocks = compare([0, 900, 500], of: 3)
        #expect(clocks.majority == 500 && clocks.wrong == [:] && clocks.isUnanimous)
    }

    @Test func `a clock that is one second off is wrong`() {
        #expect(compare([0, 0, 1_000], of: 3).wrong == [NodeID(3): 1_000])
    }

    @Test func `unknown clocks widen the range of the median`() {
        #expect(compare([5, 0, 8_000], of: 3).median == 5...5)
        #expect(compare([0, 8_000], of: 3).median == 0...8_000)
        #expect(compare([0, 1, 2, 8_000], of: 5).median == 1...2)
        #expect(compare([0, 1], of: 5).median == nil && compare([0], of: 1).median == nil)
    }

    @Test func `without a majority nobody can tell`() {
        // Cases without a majority: two clocks that differ, four that split evenly, one known clock of three, and a
        // single node.
        for (clocks, members) in [([0, 20_000], 2), ([0, 1, 20_000, 20_001], 4), ([7], 3), ([7], 1)] as [([Int64], Int)]
        {
            let comparison = compare(clocks, of: members)
            #expect(comparison.majority == nil && comparison.wrong == [:])
            #expect(comparison.isUnanimous == (clocks.count == 1))
        }
    }
}
