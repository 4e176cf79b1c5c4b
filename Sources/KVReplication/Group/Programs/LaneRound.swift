import KVBase
import KVEnvironment
import KVService

/// Programs that run one after the other, each seeing the writes of those before it, and that share one log entry.
///
/// SENDABLE: made on the home scheduler, then touched by one worker, and then on the home scheduler again.
/// SAFETY: the twins keep views into `copies`, which are freed only with the round.
final class LaneRound<Store: RowStore>: ProgramKeys, @unchecked Sendable {
    /// A round takes no further program after this long, or with this many bytes of writes, because other writes wait for it.
    private static var nanosecondsMax: UInt64 { 5_000_000 }
    private static var bytesMax: Int { 256 << 10 }
    /// How many bytes one program's commands may read together.
    private static var workBytesMax: Int { 256 << 20 }

    let programs: [HeldRequest]
    let stamp: EntryStamp
    /// The outcomes of the first programs; the others did not run.
    private(set) var answers: [Result<[UInt8], ServiceError>] = []
    private let twins: [ShardID: ShardStateMachine<Store>]
    private let millisecondsAhead: UInt64
    private var copies: [UnsafeMutableRawBufferPointer] = []
    /// The requests that changed something.
    private var writes: [(request: UnsafeRawBufferPointer, program: Int)] = []
    private var writtenBytes = 0
    /// The running program's limits, and why it cannot take effect.
    private var workEnd = 0
    private var writtenEnd = 0
    private var failure: ServiceError?

    init(
        _ programs: [HeldRequest],
        _ twins: [ShardID: ShardStateMachine<Store>],
        _ stamp: EntryStamp,
        millisecondsAhead: UInt64
    ) {
        self.programs = programs
        self.twins = twins
        self.stamp = stamp
        self.millisecondsAhead = millisecondsAhead
    }

    deinit { for copy in copies { copy.deallocate() } }

    /// Runs at least the first program; for a worker.
    func run(_ runner: any ProgramRunner, _ clock: some Clock) {
        for twin in twins.values { twin.beginTrials(stamp) }
        let end = clock.monotonicNanoseconds + Self.nanosecondsMax
        for program in programs {
            guard let twin = twins[program.shard] else { preconditionFailure("no twin of shard \(program.shard)") }
            answers.append(run(program, runner, twin))
            if writtenBytes >= Self.bytesMax || clock.monotonicNanoseconds >= end { return }
        }
    }

    private func run(
        _ program: HeldRequest,
        _ runner: any ProgramRunner,
        _ twin: ShardStateMachine<Store>
    ) -> Result<[UInt8], ServiceError> {
        let before = (savepoint: twin.savepoint(), writeCount: writes.count, writtenBytes: writtenBytes)
        (workEnd, writtenEnd, failure) = (twin.trialWork + Self.workBytesMax, writtenBytes + Limits.batchBytesMax, nil)
        let code = program.bytes.withUnsafeBytes { bytes -> [UInt8] in
            guard case .program(let code) = try? Request(bytes, from: .logged).body else { return [] }
            return Array(code)
        }
        let (answer, isCommitted) = runner.run(code, on: self)
        if !isCommitted || failure != nil {
            twin.goBack(to: before.savepoint)
            writes.removeLast(writes.count - before.writeCount)
            writtenBytes = before.writtenBytes
        }
        return failure.map { .failure($0) } ?? .success(answer)
    }

    // MARK: ProgramKeys

    var time: UInt64 { stamp.time - min(stamp.time, millisecondsAhead) }

    func serve(_ request: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void) {
        let program = programs[answers.count]
        guard failure == nil, let twin = twins[program.shard] else { return body(.failed(failure ?? Self.tooMuchWork)) }
        let bytes = keep(request)
        guard let decoded = try? Request(bytes), decoded.slot == program.item.slot,
            decoded.operation.mayBeInTransaction || decoded.operation == .transaction
        else { return body(.failed(ServiceError(.badRequest, "a script can only use keys of one slot"))) }
        do {
            let isChanged = try twin.trial(decoded, workEnd: workEnd) { reply in
                guard millisecondsAhead > 0 else { return body(reply) }
                reply.movingMoments(
                    earlierBy: millisecondsAhead,
                    isOfTransaction: decoded.operation == .transaction,
                    body
                )
            }
            guard let isChanged else {
                failure = Self.tooMuchWork
                return body(.failed(Self.tooMuchWork))
            }
            if isChanged {
                writes.append((bytes, answers.count))
                writtenBytes += bytes.count + EntryFormat.overheadBytesMax
            }
            if writtenBytes > writtenEnd { failure = RequestBatch.outgrownError(bytes: writtenBytes) }
        } catch {
            let unreadable = ServiceError(.corruption, "a key of the script cannot be read: \(error)")
            failure = unreadable
            body(.failed(unreadable))
        }
    }

    private static var tooMuchWork: ServiceError {
        ServiceError(.tooLarge, "the script's commands read over \(workBytesMax >> 20) MiB, so nothing was done")
    }

    /// A lasting copy of a request, with its moments in the log's time.
    private func keep(_ request: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        let moved = millisecondsAhead > 0 ? Request.movingMoments(of: request, by: Int64(millisecondsAhead)) : nil
        let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: moved?.count ?? request.count, alignment: 1)
        if let moved { copy.copyBytes(from: moved) } else { copy.copyMemory(from: request) }
        copies.append(copy)
        return UnsafeRawBufferPointer(copy)
    }

    // MARK: Afterwards

    /// The round's entry: first one command for each program that ran, whose reply releases that program's answer; then the writes.
    ///
    /// A program that wrote nothing is logged too. That proves that the state it read was current.
    func entry() -> Proposals.Filling {
        var filled = Proposals.Filling()
        for (program, answer) in zip(programs, answers) {
            filled.entry.appendAdvanceTime(shard: program.shard, epoch: program.epoch)
            let sink = HeldAnswer(origin: program.origin, answer: answer)
            filled.origins.append(Origin(sink: sink, tag: 0, deadline: program.origin.deadline))
        }
        for (request, index) in writes {
            filled.entry.append(request, shard: programs[index].shard, epoch: programs[index].epoch)
        }
        return filled
    }

    func failAll(_ error: ServiceError) { for program in programs { program.origin.fail(error) } }
}

/// Gives a program's answer to its caller once the program's entry is applied.
private final class HeldAnswer: ReplySink {
    private let origin: Origin
    private let answer: Result<[UInt8], ServiceError>

    init(origin: Origin, answer: Result<[UInt8], ServiceError>) {
        self.origin = origin
        self.answer = answer
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        guard reply.outcome == .done else { return origin.complete(reply) }
        switch answer {
        case .failure(let error): origin.fail(error)
        case .success(let bytes): OwnedReply(.done, value: bytes).lend(origin.complete)
        }
    }
}
