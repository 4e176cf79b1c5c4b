import Testing

@testable import KVRedisCommands

@Suite struct ConsumerNotePaceTests {
    @Test func `only a repeated read of many streams postpones the reset of its idle time`() {
        var pace = ConsumerNotePace()
        #expect(pace.isDue(for: [[1]], streamCount: 100, at: 0))
        pace.noteSent(for: [[1]], at: 0)
        #expect(!pace.isDue(for: [[1]], streamCount: 100, at: 1_999_999_999))
        #expect(pace.isDue(for: [[1]], streamCount: 100, at: 2_000_000_000))
        #expect(pace.isDue(for: [[1]], streamCount: 1_000, at: 5_000_000_000))
        #expect(pace.isDue(for: [[2]], streamCount: 100, at: 1))
        #expect(pace.isDue(for: [[1]], streamCount: 7, at: 1))
    }
}
