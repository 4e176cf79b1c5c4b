import KVBase
import Testing

@testable import KVReplication

struct ElectionGraceTests {
    @Test func `a slow entry pauses elections in proportion, and for a bounded time`() {
        var grace = ElectionGrace()
        let goesOn = grace.extend(since: 0, now: 1_000)
        #expect(goesOn && grace.lasts(at: 2_999) && !grace.lasts(at: 3_000))
        let goesOnLater = grace.extend(since: 0, now: 9_000_000_000)
        #expect(!goesOnLater && !grace.lasts(at: 10_000_000_000))
    }

    @Test func `an entry pauses elections once, and for a bounded time`() {
        var grace = ElectionGrace()
        #expect(!grace.lasts(at: 0))
        for now: UInt64 in [0, 9_000_000_000] { grace.grant(bytes: .max, for: 5, of: GroupID(1), now: now) }
        #expect(grace.lasts(at: 9_999_999_999) && !grace.lasts(at: 10_000_000_000))
    }
}
