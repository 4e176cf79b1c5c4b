import KVRequests
import Testing

@testable import KVRedisCommands

struct ScanGapsTests {
    @Test(arguments: [nil, SlotSet([3...9])])
    func `a position keeps its gaps in its cursor`(slots: SlotSet?) {
        var (position, gaps) = (ScanPosition([1, 2], slots), ScanGaps())
        gaps.note(noKeysFrom: [9, 0], under: [])
        gaps.note(noKeysFrom: [1, 7, 0], under: [1])
        position.gaps = gaps
        #expect(ScanPosition(position.bytes) == position)
    }

    @Test func `a scan jumps over a gap only once it has reached it`() {
        var gaps = ScanGaps()
        gaps.note(noKeysFrom: [9, 0], under: [])
        gaps.note(noKeysFrom: [1, 7, 0], under: [1])
        let next = [[1, 7], [1, 7, 0], [9], [9, 0]].map { gaps.skip(from: $0) }
        #expect(next == [[1, 7], [2], [9], nil])
    }
}
