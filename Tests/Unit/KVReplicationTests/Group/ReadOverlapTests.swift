import Testing

@testable import KVReplication

struct ReadOverlapTests {
    @Test func `rounds overlap only while even the quickest one is slow`() {
        var overlap = ReadOverlap()
        #expect(overlap.roundsMax == 1)
        overlap.noteRound(nanoseconds: 50_000_000)
        #expect(overlap.roundsMax == 16)
        overlap.noteRound(nanoseconds: 100_000)
        for _ in 0..<100 { overlap.noteRound(nanoseconds: 2_000_000) }
        #expect(overlap.roundsMax == 1)
        for _ in 0..<2_048 { overlap.noteRound(nanoseconds: 2_000_000) }
        #expect(overlap.roundsMax == 5)
    }
}
