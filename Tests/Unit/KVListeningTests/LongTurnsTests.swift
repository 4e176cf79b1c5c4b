import KVListening
import Testing

struct LongTurnsTests {
    private func turn(_ milliseconds: UInt64) -> MeasuredTurn {
        MeasuredTurn(nanoseconds: milliseconds * 1_000_000, cause: .pushes)
    }

    @Test func `the longest turn is shown until the end of the next minute`() {
        var turns = LongTurns()
        for (milliseconds, second) in [(9, 60), (30, 70), (4, 130)] as [(UInt64, UInt64)] {
            _ = turns.note(turn(milliseconds), inSecond: second)
        }
        #expect(turns.longest(of: .commands, inSecond: 130) == 0)
        let shown = [179, 180, 240].map { turns.longest(of: .pushes, inSecond: $0) / 1_000_000 }
        #expect(shown == [30, 4, 0])
    }

    @Test func `every long turn is counted, and one in ten seconds is logged unless it is twice as long`() {
        var turns = LongTurns()
        let steps: [(UInt64, UInt64)] = [(49, 0), (50, 0), (99, 1), (100, 2), (60, 11), (60, 12)]
        let logged = steps.map { turns.note(turn($0.0), inSecond: $0.1) }
        #expect(logged == [false, true, false, true, false, true])
        #expect(turns.count(of: .pushes) == 5)
    }
}
