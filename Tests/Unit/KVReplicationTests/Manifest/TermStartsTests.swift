import Testing

@testable import KVReplication

@Suite struct `the term starts of two replicas` {
    private let first: [UInt64] = [1, 2, 100, 0]

    private func kinship(
        _ one: [UInt64],
        at time: UInt64,
        index: UInt64 = 8,
        _ other: [UInt64],
        at otherTime: UInt64
    ) -> TermStarts.Kinship {
        TermStarts(numbers: one).kinship(at: (index, time), with: TermStarts(numbers: other), at: otherTime)
    }

    @Test func `a replica is behind one that continues its last term, or begins the next`() {
        #expect(kinship(first, at: 150, first, at: 160) == .behind)
        #expect(kinship(first, at: 150, first + [2, 9, 200, 150], at: 200) == .behind)
        #expect(kinship(first, at: 150, first, at: 150) == .other)
        #expect(kinship(first + [2, 9, 200, 150], at: 200, first, at: 150) == .other)
    }

    @Test func `replicas diverge where one has commands that the other has skipped, whatever the clocks say`() {
        #expect(kinship(first, at: 150, first + [2, 9, 120, 120], at: 130) == .diverged)
        #expect(kinship(first + [2, 9, 200, 150], at: 200, first + [2, 9, 300, 150], at: 300) == .diverged)
        #expect(kinship(first + [2, 9, 200, 150], at: 200, first, at: 160) == .diverged)
    }

    @Test func `replicas without a common term are not compared`() {
        #expect(kinship(first, at: 150, [1, 2, 101, 0], at: 300) == .other)
        #expect(kinship([], at: 0, first, at: 300) == .other)
    }

    @Test func `the first term after the last common one dates the fork`() {
        let later = TermStarts(numbers: first + [2, 9, 120, 110] + [3, 20, 300, 130])
        #expect(later.firstTime(notIn: TermStarts(numbers: first + [2, 9, 200, 150])) == 120)
        #expect(later.firstTime(notIn: later) == nil && later.firstTime(notIn: TermStarts()) == nil)
    }

    @Test func `a term may end after the next has begun, because an adopted tablet brings its own time`() {
        #expect(kinship(first, at: 250, first + [2, 9, 200, 250], at: 260) == .behind)
    }

    @Test func `a term that was cut off can begin again`() {
        let cut = TermStarts(numbers: first + [2, 9, 200, 150]).through(8)
        #expect(cut == TermStarts(numbers: first) && cut.lastTerm == 1)
    }

    @Test func `an index tells commands of the same millisecond apart`() {
        #expect(kinship(first, at: 150, index: 9, first + [2, 9, 200, 150], at: 200) == .diverged)
    }
}
