import Testing

@testable import KVReplication

struct SnapshotRoundsTests {
    private func next(added: UInt64, round: Int = 1, hasLog: Bool, isLogLong: Bool = true) -> SnapshotRounds.Next {
        SnapshotRounds.next(sentBytes: 1_000, addedBytes: added, round: round, hasLog: hasLog, isLogLong: isLogLong)
    }

    @Test func `without the log, a transfer continues only while its rounds shrink`() {
        #expect(next(added: 500, hasLog: false) == .anotherRound && next(added: 0, hasLog: false) == .anotherRound)
        #expect(next(added: 950, hasLog: false) == .giveUp && next(added: 1, round: 100, hasLog: false) == .giveUp)
    }

    @Test func `with the log, it continues only if that makes a long log shorter`() {
        #expect(next(added: 500, hasLog: true) == .anotherRound)
        #expect(next(added: 500, hasLog: true, isLogLong: false) == .install)
        #expect(next(added: 950, hasLog: true) == .install && next(added: 0, hasLog: true) == .install)
    }
}
