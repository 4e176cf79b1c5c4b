import Testing

@testable import KVClient
@testable import KVTransfer

struct ImportPatienceTests {
    private let start = ContinuousClock.now

    @Test func `a pause in the input does not count as waiting for nodes`() {
        var patience = ImportPatience(at: start)
        patience.began(at: start + .seconds(1))
        patience.acknowledged(at: start + .seconds(2))
        // The pipe pauses for a minute, then a record comes.
        patience.began(at: start + .seconds(62))
        #expect(patience.idleTime(at: start + .seconds(63)) == .seconds(1))
        patience.acknowledged(at: start + .seconds(64))
        #expect(patience.longestGap == .seconds(2))
    }

    @Test func `while records wait, time counts from the last acknowledgement`() {
        var patience = ImportPatience(at: start)
        patience.began(at: start)
        #expect(patience.idleTime(at: start + .seconds(5)) == .seconds(5))
        patience.acknowledged(at: start + .seconds(5))
        #expect(patience.idleTime(at: start + .seconds(25)) == .seconds(20))
    }
}
