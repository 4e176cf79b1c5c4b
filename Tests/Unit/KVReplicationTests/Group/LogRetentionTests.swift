import KVBase
import Testing

@testable import KVReplication

struct LogRetentionTests {
    @Test func `unapplied entries may use twice the memory of applied ones`() {
        var retention = LogRetention(truncation: TruncationPoint(), memoryBytesMax: 100)
        for index: LogIndex in 1...5 { retention.entriesWritten(through: index, bytes: 50) }
        #expect([0, 0, 5].map { retention.takeEvictable(applied: $0) } == [1, nil, 3])
    }

    @Test func `a snapshot transfer holds the truncation point back`() {
        let retention = LogRetention(truncation: TruncationPoint(index: 10, term: 2), memoryBytesMax: 100)
        let truncations = [nil, 11, 10, 1].map {
            retention.allowedTruncation(keepingFrom: $0, termAt: { _ in 2 })?.index
        }
        #expect(truncations == [10, 10, 9, nil])
    }
}
