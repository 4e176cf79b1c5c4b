import Testing

@testable import KVOperations

/// Tests how a node confirms that it has applied all committed entries.
struct ReadinessTests {
    @Test func `a node is level once every group is, until it loses touch`() {
        var readiness = Readiness()
        #expect(readiness.isToAsk)
        let question = readiness.ask()
        #expect(!readiness.isToAsk && !readiness.hasCaughtUp)
        readiness.answer(question, isLevel: true)
        #expect(readiness.hasCaughtUp)
        let isNews = [readiness.loseTouch(), readiness.loseTouch()]
        #expect(isNews == [true, false])
        #expect(!readiness.hasCaughtUp && readiness.isToAsk)
    }

    @Test func `an answer to what was asked before it lost touch is of no use`() {
        var readiness = Readiness()
        let old = readiness.ask()
        _ = readiness.loseTouch()
        let new = readiness.ask()
        readiness.answer(old, isLevel: true)
        #expect(!readiness.hasCaughtUp && !readiness.isToAsk)
        readiness.answer(new, isLevel: false)
        #expect(!readiness.hasCaughtUp && readiness.isToAsk)
    }

    @Test func `an election is no loss of touch, a second without a leader is`() {
        var readiness = Readiness()
        let second: UInt64 = 1_000_000_000
        let steps = [
            (true, 5 * second), (true, 6 * second), (false, 6 * second + 1), (true, 7 * second), (true, 8 * second + 1),
        ]
        let isLong = steps.map { readiness.note(isLeaderless: $0.0, at: $0.1) }
        #expect(isLong == [false, false, false, false, true])
    }
}
