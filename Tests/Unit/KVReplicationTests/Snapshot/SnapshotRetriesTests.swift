import Testing

@testable import KVReplication

/// Converts seconds to nanoseconds.
private func seconds(_ count: UInt64) -> UInt64 { count * 1_000_000_000 }

struct SnapshotRetriesTests {
    /// Records a setback; returns whether it is reported to the operator.
    private func isHeard(_ retries: inout SnapshotRetries, _ setback: SnapshotRetries.Setback, _ now: UInt64) -> Bool {
        retries.note(setback, now: now)
    }

    @Test func `while each transfer has clearly less to send, the next one follows soon and without an alarm`() {
        var retries = SnapshotRetries()
        var now = seconds(100)
        for left: UInt64 in [1_000, 600, 300, 50] {
            #expect(!isHeard(&retries, .outgrown(bytesLeft: left, "the log grew"), now))
            #expect(retries.restsUntil == now + seconds(1))
            now += seconds(3_000)
        }
    }

    @Test func `a transfer that brings the follower no nearer is followed by an alarm and a rest`() {
        var retries = SnapshotRetries()
        #expect(!isHeard(&retries, .outgrown(bytesLeft: 1_000, "the log grew"), seconds(100)))
        #expect(isHeard(&retries, .outgrown(bytesLeft: 950, "the log grew"), seconds(200)))
        #expect(retries.restsUntil == seconds(260))
        #expect(retries.reason == "the log grew")
        // A transfer that makes progress again is not reported.
        #expect(!isHeard(&retries, .outgrown(bytesLeft: 500, "the log grew"), seconds(300)))
        #expect(!retries.isAlarming)
    }

    @Test func `refusals are followed by growing rests, from the second on with an alarm`() {
        var retries = SnapshotRetries()
        #expect(!isHeard(&retries, .refused("no room"), seconds(10)))
        #expect(retries.restsUntil <= seconds(10))
        for rest: UInt64 in [2, 4, 8, 16, 32, 60, 60] {
            #expect(isHeard(&retries, .refused("no room"), seconds(100)))
            #expect(retries.restsUntil == seconds(100 + rest))
        }
    }

    @Test func `what passes by itself is an alarm only after half a minute`() {
        var retries = SnapshotRetries()
        for second in 0..<30 { #expect(!isHeard(&retries, .postponed("not now"), seconds(UInt64(10 + second)))) }
        #expect(isHeard(&retries, .postponed("not now"), seconds(40)))
        #expect(retries.isAlarming)
        #expect(!isHeard(&retries, .postponed("not now"), seconds(41)))
        #expect(retries.isAlarming)
    }

    @Test func `tables are kept until the replica follows the log again, the disk is full or an hour has passed`() {
        let left = LeftSSTables(bytes: 10, lastIndex: 50, since: seconds(10))
        #expect(left.areUseful(appliedIndex: 50, isDiskFull: false, now: seconds(3_609)))
        #expect(!left.areUseful(appliedIndex: 51, isDiskFull: false, now: seconds(20)))
        #expect(!left.areUseful(appliedIndex: 50, isDiskFull: true, now: seconds(20)))
        #expect(!left.areUseful(appliedIndex: 50, isDiskFull: false, now: seconds(3_610)))
    }
}
