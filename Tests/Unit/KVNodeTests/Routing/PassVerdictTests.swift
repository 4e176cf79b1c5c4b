import Testing

@testable import KVRouting

@Suite struct `the verdict on a pass` {
    private func verdict(pass: Int, complete: Int, of count: Int = 10, isLastLong: Bool = false) -> PassVerdict {
        PassVerdict(pass: pass, runCount: count, completeCount: complete, isLastLong: isLastLong, isShared: true)
    }

    @Test func `later passes settle for fewer jobs`() {
        #expect(verdict(pass: 1, complete: 10) == .commit(10))
        #expect(verdict(pass: 3, complete: 9) == .runAgain(10))
        #expect(verdict(pass: 4, complete: 5) == .commit(5))
        #expect(verdict(pass: 7, complete: 4) == .runAgain(10))
        #expect(verdict(pass: 8, complete: 1) == .commit(1))
        #expect(verdict(pass: 16, complete: 0) == .isolateFirst)
    }

    @Test func `a long job is not repeated in a shared round`() {
        #expect(verdict(pass: 1, complete: 3, isLastLong: true) == .runAgain(9))
        #expect(verdict(pass: 1, complete: 9, isLastLong: true) == .commit(9))
        #expect(verdict(pass: 1, complete: 0, of: 1, isLastLong: true) == .isolateFirst)
        #expect(PassVerdict(pass: 90, runCount: 1, completeCount: 0, isLastLong: true, isShared: false) == .runAgain(1))
    }
}
