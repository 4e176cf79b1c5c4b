import Testing

@testable import KVReplication

struct SnapshotStagesTests {
    private func next(added: UInt64, stage: Int = 1, hasLog: Bool, isLogLong: Bool = true) -> SnapshotStages.Next {
        SnapshotStages.next(sentBytes: 1_000, addedBytes: added, stage: stage, hasLog: hasLog, isLogLong: isLogLong)
    }

    @Test func `without the log, a transfer continues only while its stages shrink`() {
        #expect(next(added: 500, hasLog: false) == .anotherStage && next(added: 0, hasLog: false) == .anotherStage)
        #expect(next(added: 950, hasLog: false) == .giveUp && next(added: 1, stage: 100, hasLog: false) == .giveUp)
    }

    @Test func `with the log, it continues only if that makes a long log shorter`() {
        #expect(next(added: 500, hasLog: true) == .anotherStage)
        #expect(next(added: 500, hasLog: true, isLogLong: false) == .install)
        #expect(next(added: 950, hasLog: true) == .install && next(added: 0, hasLog: true) == .install)
    }
}
