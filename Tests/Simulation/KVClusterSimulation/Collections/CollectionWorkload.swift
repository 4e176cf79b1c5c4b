import KVLinearizability
import KVRequests
import KVSimulation

/// Generates the collection requests for all clients in a simulation run, and records their histories.
///
/// Some hash fields, sets and sorted sets are checked against models. Their keys also receive requests that must have
/// no visible effect: transactions that roll back, programs that abort, and replacing a key with a copy of itself. All
/// other keys receive `UnmodelledCommands`.
final class CollectionWorkload {
    /// A request that a client is about to send.
    struct Draft {
        let process: Int
        let tag: UInt64
        let consistency: Consistency
        let random: SeededRandomness
    }

    private let fields = HistoryRecorder<HashFieldModel.Call, CollectionReply>()
    private let sets = HistoryRecorder<SetModel.Call, CollectionReply>()
    private let sortedSets = HistoryRecorder<SortedSetModel.Call, CollectionReply>()
    private let report: (_ invariant: String, _ details: String) -> Void
    private let faults: SimulationOptions.Faults
    private(set) var counts: [CollectionCount: Int] = [:]

    init(_ options: SimulationOptions, report: @escaping (_ invariant: String, _ details: String) -> Void) {
        self.report = report
        faults = options.faults
    }

    /// Puts one random request into an empty batch.
    func fill(_ batch: inout RequestBatch, _ draft: Draft) -> PendingCall {
        let random = draft.random
        switch random.below(12) {
        case 0..<4: return fill(&batch, ModelledCall<HashFieldModel.Call>.random(random), fields, draft)
        case 4, 5: return fill(&batch, ModelledCall<SetModel.Call>.random(random), sets, draft)
        case 6, 7: return fill(&batch, ModelledCall<SortedSetModel.Call>.random(random), sortedSets, draft)
        case 8:
            let key = ModelledCall<HashFieldModel.Call>.randomHashKey(random)
            append([UnmodelledCommands(random).hashCommand(key)], to: &batch, draft)
            return pending(.unmodelled)
        default:
            let commands = UnmodelledCommands(random)
            let count = random.chance(0.3) ? 2 + random.below(4) : 1
            append((0..<count).map { _ in commands.next() }, to: &batch, draft)
            return pending(.unmodelled)
        }
    }

    func checkHistories() throws {
        try LinearizabilityChecker(HashFieldModel()).require(fields.operations)
        try LinearizabilityChecker(SetModel()).require(sets.operations)
        try LinearizabilityChecker(SortedSetModel()).require(sortedSets.operations)
    }

    private func fill<Call>(
        _ batch: inout RequestBatch,
        _ drawn: ModelledCall<Call>,
        _ recorder: HistoryRecorder<Call, CollectionReply>,
        _ draft: Draft
    ) -> PendingCall {
        let (key, random) = (drawn.key, draft.random)
        let isUndone = random.chance(0.1)
        var kind = CollectionCount.modelled
        if var program = drawn.program, random.chance(0.6) {
            program.isCommitted = !isUndone
            key.withBytes { batch.program(program.bytes, key: $0, tag: draft.tag) }
            kind = .program
        } else {
            let replacement: [KeyCommand] = [.copy(key, to: key + "copy"), .rename(key + "copy", to: key)]
            let failure: [KeyCommand] = [.put(key + "absent", .present)]
            append(
                (random.chance(0.08) ? replacement : []) + [drawn.command] + (isUndone ? failure : []),
                to: &batch,
                draft
            )
        }
        guard !isUndone else { return pending(.rollback) }
        let isTransaction = batch.items[0].operation == .transaction
        let number = recorder.begin(process: draft.process, key: drawn.name, call: drawn.call)
        var call = pending(kind) { reply in
            let own = isTransaction ? try? reply.parts.last?.get() : reply
            // Record an undecodable reply as a value that no model accepts, so that the check fails.
            recorder.complete(number, own.flatMap { CollectionReply($0) } ?? .text("undecodable: \(reply)"))
        }
        call.fail = { recorder.fail(number) }
        return call
    }

    /// Several commands become one all-or-nothing transaction.
    private func append(_ commands: [KeyCommand], to batch: inout RequestBatch, _ draft: Draft) {
        let limit = [0, 2, 8, CollectionLimits.packedElementsMax][draft.random.below(4)]
        for command in commands {
            command.append(to: &batch, tag: draft.tag, consistency: draft.consistency, packedElementsMax: limit)
        }
        guard commands.count > 1 else { return }
        let isJoined = batch.joinAsTransaction(from: 0, flags: .allOrNothing, tag: draft.tag)
        precondition(isJoined, "the keys of \(commands) have different slots")
    }

    private func pending(_ kind: CollectionCount, record: @escaping (OwnedReply) -> Void = { _ in }) -> PendingCall {
        PendingCall { [self] reply in
            if let error = reply.error, kind != .unmodelled || error.code != .wrongType {
                if !error.isExplained(by: faults) { report("valid commands on collections are served", "\(error)") }
                return nil
            }
            let owned = OwnedReply(copying: reply)
            return { [self] in
                counts[kind, default: 0] += 1
                record(owned)
            }
        }
    }
}

extension ServiceError {
    /// Whether the faults of a run can explain this answer to a valid request.
    func isExplained(by faults: SimulationOptions.Faults) -> Bool {
        switch code {
        case .badRequest, .wrongType, .notAnInteger, .notANumber, .outOfRange, .tooLarge, .internalError: false
        case .corruption: !faults.isDisjoint(with: .disk)
        default: true
        }
    }
}
