import KVBase
import KVRequests
import Testing

@testable import KVShard

/// One shard of group 1 has the slots below 8,192, including those of the keys b and c; group 2 has the key a.
struct SequenceRunTests {
    /// Commits, unless the program is `[0]`.
    private struct Publisher: ProgramRunner {
        func run(_ program: UnsafeRawBufferPointer, on keys: any ProgramKeys) -> ProgramOutcome {
            if program.first == 0 { return ProgramOutcome(askingToRepeat: []) }
            return ProgramOutcome(answer: [], isCommitted: true, afterCommit: [{}])
        }
    }

    private struct Ran {
        var end: SequenceEnd?
        var outcomes: [Reply.Outcome] = []
        var callbackCount = 0
        var payload: [UInt8] = []
    }

    private let bench = ApplyBench([MemoryRowStore()])
    private let longValue = String(repeating: "x", count: 65_537)

    private func makeTrial() -> GroupTrial<MemoryRowStore> {
        let seeds = Dictionary(uniqueKeysWithValues: bench.applier.shards.map { ($0.shard, $0.seed) })
        let locate: ShardLocator = { slot in
            slot.rawValue < 8_192 ? (ShardID(0), GroupID(1), Epoch(1)) : (ShardID(1), GroupID(2), Epoch(1))
        }
        return GroupTrial(GroupID(1), seeds, locate, EntryStamp(index: bench.index + 1, term: 3, time: bench.time))
    }

    /// Runs each request as a job, without applying the writes.
    private func run(
        on given: GroupTrial<MemoryRowStore>? = nil,
        shortage: DiskShortage? = nil,
        nanosecondsPerJob: UInt64 = 0,
        _ fill: (inout RequestBatch) -> Void
    ) throws -> Ran {
        var (batch, entry, time) = (RequestBatch(), EntryBuilder(), UInt64(0))
        fill(&batch)
        batch.joinAsSequence()
        let trial = given ?? makeTrial()
        let job = ExecutorJob(trial, Publisher(), millisecondsAhead: 0, shortage: shortage)
        func now() -> UInt64 {
            time += nanosecondsPerJob
            return time
        }
        let reply = try batch.bytes.withUnsafeBytes { job.run(submitted: $0, now: now) }.get()
        var ran = Ran(end: SequenceEnd(rawValue: reply.integer), callbackCount: job.afterCommit.count)
        try (reply.value ?? []).withUnsafeBytes { bytes in
            try ReplyFormat.decode(bytes) { _, part in ran.outcomes.append(part.outcome) }
        }
        for write in trial.writes { entry.append(write.request, shard: write.shard, epoch: write.epoch) }
        ran.payload = entry.take()
        #expect(job.sequencedCount == ran.outcomes.count)
        #expect(trial.failure == nil && trial.obstacle == nil)
        return ran
    }

    private func text(_ key: String) throws -> String? {
        try bench.get(key)?.value.map { String(decoding: $0, as: UTF8.self) }
    }

    @Test func `jobs see earlier writes, and continue after a command's own error`() throws {
        let ran = try run {
            $0.get("b")
            $0.put("b", "text")
            $0.increment("b")
            $0.append("b", "s")
            $0.get("b")
        }
        #expect(ran.outcomes == [.absent, .done, .failed, .number, .found])
        #expect(ran.end == .resumable)
        try bench.apply(ran.payload)
        #expect(try text("b") == "texts")
    }

    @Test func `a long reply undoes its job, and stops the sequence`() throws {
        try bench.run { $0.put("c", longValue) }
        let ran = try run {
            $0.increment("b")
            $0.delete("c", .none, .returnPrevious)
            $0.increment("b")
        }
        #expect(ran.outcomes == [.number] && ran.end == .nextRunsAlone)
        try bench.apply(ran.payload)
        #expect(try text("b") == "1")
        #expect(try text("c")?.utf8.count == 65_537)
    }

    @Test func `an undo in a continued round keeps the earlier jobs`() throws {
        try bench.run { $0.put("c", longValue) }
        let trial = makeTrial()
        let first = try run(on: trial) { $0.append("b", "1") }
        _ = trial.endRound()
        trial.continueRound(EntryStamp(index: bench.index + 2, term: 3, time: bench.time), applied: bench.index)
        trial.dropAppliedRows()
        let second = try run(on: trial) {
            $0.append("b", "2")
            $0.delete("c", .none, .returnPrevious)
            $0.append("b", "3")
        }
        #expect(second.outcomes == [.number] && second.end == .nextRunsAlone)
        #expect(trial.canContinue)
        for ran in [first, second] { try bench.apply(ran.payload) }
        #expect(try text("b") == "12")
        #expect(try text("c")?.utf8.count == 65_537)
    }

    @Test func `another group's key stops the sequence`() throws {
        let ran = try run { batch in
            for key in ["b", "a", "b"] { batch.increment(key) }
        }
        #expect(ran.outcomes == [.number] && ran.end == .nextRunsAlone)
        try bench.apply(ran.payload)
        #expect(try text("b") == "1")
    }

    @Test func `a missing script stops the sequence, which keeps the earlier callbacks`() throws {
        let ran = try run { batch in
            for code: UInt8 in [1, 1, 0, 1] { batch.program([code], key: .empty, tag: 0) }
        }
        #expect(ran.outcomes.count == 2 && ran.end == .nextRunsAlone)
        #expect(ran.callbackCount == 2)
    }

    @Test func `a full disk declines all jobs`() throws {
        let trial = makeTrial()
        let ran = try run(on: trial, shortage: DiskShortage(.bookkeeping, problem: "full")) {
            $0.get("b")
            $0.put("b", "v")
        }
        #expect(ran.outcomes.isEmpty && ran.end == .declined)
        #expect(trial.writes.isEmpty)
    }

    /// The replies may reach 4 KiB for each job, but at least 64 KiB and at most 256 KiB.
    @Test(arguments: [(10, 7), (30, 13), (100, 27)])
    func `no job starts once the replies fill their memory`(sent: Int, answered: Int) throws {
        try bench.run { $0.put("b", String(repeating: "x", count: 10_000)) }
        let ran = try run { batch in
            for _ in 0..<sent { batch.get("b") }
        }
        #expect(ran.outcomes.count == answered && ran.end == .resumable)
    }

    @Test func `no job starts after ten milliseconds`() throws {
        let ran = try run(nanosecondsPerJob: 4_000_000) { batch in
            for _ in 0..<5 { batch.increment("b") }
        }
        #expect(ran.outcomes.count == 3 && ran.end == .resumable)
    }
}
