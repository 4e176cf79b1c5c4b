import KVBase
import KVReplication
import KVRequests
import Testing

@testable import KVOperations

private func leaderRecord(key: UInt8) -> SlowRequestRecord {
    var stages = SlowRequestRecord.Stages()
    stages.sync = 5_000_000
    return SlowRequestRecord(
        id: 0,
        finishedAt: 100,
        group: GroupID(1),
        shard: ShardID(0),
        operation: .put,
        key: [key],
        requests: 1,
        index: 1,
        stages: stages
    )
}

private func served(key: UInt8, nanoseconds: UInt64 = 8_000_000) -> ServedRequest {
    ServedRequest(.resp, "set", key: KeyStart([key]), user: "default", nanoseconds: nanoseconds)
}

@Test func `a protocol server completes the leader's record of the same key and time, and no other`() {
    var log = SlowRequestLog(thresholdNanoseconds: 1)
    log.add(leaderRecord(key: 1))
    for (key, user, now): (UInt8, String, UInt64) in [(2, "other", 102), (1, "later", 200), (1, "same", 102)] {
        log.add(ServedRequest(.resp, "set", key: KeyStart([key]), user: user, nanoseconds: 8_000_000), at: now)
    }
    #expect(log.newestFirst.map(\.served?.user) == ["later", "other", "same"])
    #expect(log.newestFirst[2].knownStages.map { $0.nanoseconds / 1_000_000 } == [1, 0, 5, 0, 2])
}

@Test func `each of the leader's records is completed once, and never after it has left the slow log`() {
    var log = SlowRequestLog(thresholdNanoseconds: 1, capacity: 3)
    for key: UInt8 in [1, 2, 2, 3] { log.add(leaderRecord(key: key)) }
    log.addOmitted(10)
    for key: UInt8 in [2, 2, 1] { log.add(served(key: key), at: 102) }
    #expect(log.newestFirst.map(\.id) == [15, 4, 3])
    #expect(log.newestFirst.map(\.served?.key) == [[1], nil, [2]])
}

@Test func `a busy node records a bounded number of slow requests, including the slowest`() {
    var reports = SlowReports(capacity: 4)
    for key: UInt8 in 0..<100 { reports.add(served(key: key, nanoseconds: key == 50 ? 9 : 1)) }
    let taken = reports.take()
    #expect(taken.requests.count == 4 && taken.omittedCount == 96 && reports.requests.isEmpty)
    #expect(taken.requests.contains { $0.key == [50] })
}
