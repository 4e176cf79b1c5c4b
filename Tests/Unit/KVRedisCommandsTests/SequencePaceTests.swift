import Testing

@testable import KVRedisCommands

struct SequencePaceTests {
    /// The number of ordinary steps after each sequence.
    private func pauses(sent: Int, answered: [Int]) -> [Int] {
        var pace = SequencePace()
        return answered.map { count in
            pace.noteSequence(sent: sent, answered: count)
            var steps = 0
            while steps < 1_000, !pace.beginStep() { steps += 1 }
            return steps
        }
    }

    @Test func `a stop shortens the next sequence, and complete ones restore the length`() {
        var pace = SequencePace()
        var lengths = [pace.lengthMax]
        for answered in [100, 3, 64, 256, 1_024, 4_096] {
            let sent = pace.lengthMax
            pace.noteSequence(sent: sent, answered: answered)
            lengths.append(pace.lengthMax)
        }
        #expect(lengths == [4_096, 200, 64, 256, 1_024, 4_096, 4_096])
    }

    @Test func `futile sequences cause growing pauses, up to a limit`() {
        #expect(pauses(sent: 9, answered: [0, 1, 0, 1, 0, 1, 0, 1]) == [0, 2, 6, 14, 30, 62, 64, 64])
    }

    @Test(arguments: [(0, 64), (6, 64), (7, 0), (100, 0)])
    func `after a futile optional sequence, only the coordinator is left out`(answered: Int, pause: Int) {
        var (pace, steps) = (SequencePace(), 0)
        pace.noteOptionalSequence(sent: 100, answered: answered, waitsMax: 6)
        while steps < 1_000, !pace.mayBeOptional, pace.beginStep() { steps += 1 }
        #expect(steps == pause)
    }

    @Test func `two answers end the pauses`() {
        #expect(pauses(sent: 9, answered: [0, 0, 2, 0, 0]) == [0, 2, 0, 0, 2])
    }

    @Test func `a complete sequence of one job is not futile`() {
        #expect(pauses(sent: 1, answered: [1, 1, 1]) == [0, 0, 0])
    }
}
