import KVBase
import KVReplication
import KVRequests
import Testing

@Test func `a protocol server completes the leader's record of the same key and time, and no other`() {
    var (log, stages) = (SlowLog(thresholdNanoseconds: 1), SlowRequestRecord.Stages())
    stages.sync = 5_000_000
    log.add(
        SlowRequestRecord(
            id: 0,
            finishedAt: 100,
            group: GroupID(1),
            shard: ShardID(0),
            operation: .put,
            key: [1],
            requests: 1,
            index: 1,
            stages: stages
        )
    )
    for (key, user, now): (UInt8, String, UInt64) in [(2, "other", 102), (1, "later", 200), (1, "same", 102)] {
        log.add(ServedRequest(.resp, "set", key: KeyStart([key]), user: user, nanoseconds: 8_000_000), at: now)
    }
    #expect(log.newestFirst.map(\.served?.user) == ["later", "other", "same"])
    #expect(log.newestFirst[2].knownStages.map { $0.nanoseconds / 1_000_000 } == [1, 0, 5, 0, 2])
}
