import KVEtcd
import KVTestSupport
import Testing

@Suite struct FeedReadsTests {
    /// Follows 20,000 revisions with reads that end in any order or fail; returns the most that ran at one time.
    private func follow(seed: UInt64, spans: ClosedRange<Int64>) throws -> Int {
        var (random, reads) = (Numbers(seed: seed), FeedReads<ClosedRange<Int64>>())
        var (revision, running, most): (Int64, [Int64], Int) = (0, [], 0)
        let known: Int64 = 20_000
        while revision < known {
            while let first = reads.start(after: revision, through: known) { running.append(first) }
            most = max(most, running.count)
            try #require(!running.isEmpty, "the feed is stuck")
            let first = running.remove(at: random.below(running.count))
            let last = min(known, first + spans.lowerBound + Int64(random.below(spans.count)) - 1)
            let fails = random.next() % 10 == 0
            reads.finish(from: first, fails ? nil : first...last, cutAt: fails || last == known ? nil : last)
            while let page = reads.take(after: revision) {
                try #require(page.lowerBound <= revision + 1)
                revision = max(revision, page.upperBound)
            }
        }
        return most
    }

    @Test func `a feed that is behind reads a few pages at a time, and skips no revision`() throws {
        for seed: UInt64 in 1...20 { #expect((2...4).contains(try follow(seed: seed, spans: 1...400))) }
    }

    @Test func `pages of large events are read one at a time`() throws {
        #expect(try follow(seed: 1, spans: 8...15) == 1)
    }
}
