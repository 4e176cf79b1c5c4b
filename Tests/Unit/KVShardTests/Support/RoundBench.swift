import KVBase
import KVRequests
import Testing

@testable import KVShard

/// Two shards, and a coordinator whose steps a test takes one by one.
///
/// Shard 0 has the tags `{b}` and `{c}`, and shard 1 has `{a}` and `{d}`.
final class RoundBench {
    static let locate: ShardLocator = { (ShardID(UInt32($0.rawValue / 8_192)), GroupID(1), Epoch(1)) }

    let stores = [MemoryRowStore(), MemoryRowStore()]
    private(set) var bench: ApplyBench<MemoryRowStore>
    /// Runs before each logged step, like the traffic of other clients.
    var beforeStep: (RoundBench) throws -> Void = { _ in }
    var speculation = Speculation.allowed
    private(set) var passCount = 0
    private(set) var fetchedBytes = 0
    private var round = RoundID(generation: 1)
    private var hints = PageHints()

    init() {
        bench = ApplyBench(stores)
        for store in stores { store.change { $0.remembered = [:] } }
    }

    /// Forgets everything but the stored rows.
    func restart() {
        let time = bench.time
        bench = ApplyBench(stores)
        bench.time = time
    }

    @discardableResult
    func log(_ round: RoundID, _ step: RoundCommand.Step, shard: UInt32 = 0) throws -> Answer {
        try beforeStep(self)
        let payload = bench.payload(shard: shard) { $0 = RoundCommand(round, step).batch(in: .ofCoordinator) }
        return try #require(try bench.apply(payload).first)
    }

    /// Logs one request within one slot.
    @discardableResult
    func write(_ fill: (inout RequestBatch) -> Void) throws -> Answer {
        let batch = RequestBatch(fill)
        let shard = Self.locate(batch.items[0].slot).shard.rawValue
        return try #require(try bench.apply(bench.payload(shard: shard) { $0 = batch }).first)
    }

    /// Runs jobs as one round, with as many passes as they need.
    @discardableResult
    func coordinate(_ jobs: [RequestBatch], runner: (any ProgramRunner)? = nil) throws -> [OwnedReply?] {
        var inputs = RoundWork.Inputs(locate: Self.locate, limits: AtomicLimits(), time: bench.time, secret: 7)
        inputs.hints = hints
        let work = RoundWork(inputs)
        work.speculation = speculation
        var result = RoundWork.PassResult()
        (round.counter, passCount) = (round.counter + 1, 0)
        for job in jobs { work.want(job.bytes.withUnsafeBytes { KnownKeys($0, runner) }) }
        while result.completeCount < jobs.count {
            repeat { for participant in work.participants { try serve(participant) } } while !work.settleTime()
            result = work.runPass(jobs.map { ($0.bytes, 1) }, runner) { 0 }
            passCount += 1
            try #require(passCount < 50)
        }
        for share in result.shares {
            #expect(try log(round, .finish(share.writes), shard: share.shard.rawValue).reply.outcome == .done)
        }
        hints.update(with: result.usedPages)
        fetchedBytes = work.fetchedBytes
        return result.outcomes.map { try? $0.answer.get() }
    }

    private func serve(_ participant: Participant) throws {
        while let step = participant.nextQuestion() {
            var query = RowQuery()
            let askedAt = bench.time
            if case .fetch(_, let asked) = step { query = asked }
            if case .lock(let slots, let asked) = step {
                try log(round, .lock(slots, RowQuery()), shard: participant.shard.rawValue)
                query = asked
            }
            let machine = try #require(bench.applier[participant.shard])
            let fetch = RowFetch(
                query,
                from: machine,
                of: GroupID(1),
                loggedTime: bench.applier.loggedTime,
                millisecondsAhead: 0
            )
            let grant = try (fetch.answerFromMemory() ?? fetch.answer()).withUnsafeBytes { try Grant($0) }
            participant.accept(grant, during: askedAt...bench.time)
        }
    }

    /// Runs a job in the leader executor.
    func execute(_ job: RequestBatch) throws -> OwnedReply? {
        let seeds = Dictionary(uniqueKeysWithValues: bench.applier.shards.map { ($0.shard, $0.seed) })
        let trial = GroupTrial(
            GroupID(1),
            seeds,
            Self.locate,
            EntryStamp(index: bench.index + 1, term: 3, time: bench.time)
        )
        let answer = job.bytes.withUnsafeBytes(ExecutorJob(trial, nil, millisecondsAhead: 0).run)
        var entry = EntryBuilder()
        for write in trial.writes { entry.append(write.request, shard: write.shard, epoch: write.epoch) }
        try bench.apply(entry.take())
        return withExtendedLifetime(trial) { try? answer.get() }
    }
}

extension RequestBatch {
    init(_ fill: (inout RequestBatch) -> Void) {
        self.init()
        fill(&self)
    }

    /// A command on collections, which are spread over pages from five elements on.
    static func command(_ command: CollectionCommand, _ line: String, spansSlots: Bool = false) -> RequestBatch {
        RequestBatch {
            $0.collection(command, line.utf8.split(separator: 32).map(Array.init), tag: 0, packedElementsMax: 4)
            if spansSlots { $0.makeLastSpanSlots() }
        }
    }
}
