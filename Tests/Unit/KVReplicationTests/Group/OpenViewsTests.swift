import Testing

@testable import KVReplication

@Suite struct `views with further parts` {
    @Test func `are bounded, and stay a moment after their last part`() throws {
        var views = OpenViews<String>()
        let kept = views.keep("first", bytes: OpenViews<String>.bytesMax, random: 1 << 40, now: 0)
        let id = try #require(kept)
        #expect(views.keep("second", bytes: 1, random: 2 << 40, now: 0) == nil)
        views.notePart(of: id, isLast: true, now: 0)
        views.expire(at: 1)
        #expect(id + 7 < 0 && views.find(id + 7)?.position == 7)
        views.expire(at: OpenViews<String>.lingerNanoseconds)
        #expect(views.find(id + 7) == nil)
        #expect(views.keep("second", bytes: 1, random: 2 << 40, now: 0) != nil)
    }
}
