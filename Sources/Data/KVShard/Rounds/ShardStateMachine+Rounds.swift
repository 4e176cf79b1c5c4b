import KVBase
import KVCollections
import KVRequests
import KVStorage

// Shard 0 records how rounds end. It stores the newest *closed* round, and no round up to that one can commit any more.
// `begin`, `decide` and `resolve` each close rounds, so the log's order alone settles every race between them.

extension ShardStateMachine {
    /// Stages a step of a round; nil if rows must be read first.
    func performRoundCommand(_ fields: UnsafeRawBufferPointer) throws(ApplyError) -> StagedReply? {
        let command = try decoding(RoundCommand(fields))
        // Run without size limits. The coordinator has already enforced its limits, and a full entry must not drop half
        // of a committed round.
        let granted = exchange(&entry.allowance, with: .unlimited)
        defer { entry.allowance = granted }
        switch command.step {
        case .begin: return try beginGeneration(above: command.round.generation)
        case .lock(let slots, _): return try lock(slots, for: command.round)
        case .fetch: return entry.failed(Decision.Failure.isCompound.error)
        case .part(let number, let part): return try store(part, number: number, for: command.round)
        case .decide(let shares): return try decide(command.round, shares)
        case .finish(let writes): return try finish(command.round, writes, fields)
        case .resolve(let shard): return try resolve(command.round, for: shard)
        }
    }

    private func beginGeneration(above lowest: UInt64) throws(ApplyError) -> StagedReply? {
        guard let closed = try roundRow(RoundRows.closedRound)?.round else { return nil }
        var answer = StagedReply(outcome: .done)
        // Start above the shard's revision. A restore or recovery raises that revision far enough that generations
        // which were lost with the data are never reused.
        answer.version = max(closed.generation, lowest, entry.mark.revision) &+ 1
        close(through: RoundID(generation: answer.version))
        return answer
    }

    private func decide(_ round: RoundID, _ shares: [RoundCommand.Share]) throws(ApplyError) -> StagedReply? {
        guard let closed = try roundRow(RoundRows.closedRound)?.round else { return nil }
        guard (round.generation == closed.generation && round > closed) || plantedBugs.contains(.decidesInOldGeneration)
        else { return StagedReply(roundClosedBy: closed) }
        close(through: max(round, closed))
        for share in shares where share.writes != nil {
            _ = entry.write(RoundRows.decision(for: share.shard), RoundRows.encode(round, share.writes))
        }
        return StagedReply(outcome: .done)
    }

    private func resolve(_ round: RoundID, for shard: ShardID) throws(ApplyError) -> StagedReply? {
        let rows = (try roundRow(RoundRows.closedRound)?.round, try roundRow(RoundRows.decision(for: shard)))
        guard case (let closed?, let decision?) = rows else { return nil }
        if round > closed, !plantedBugs.contains(.abortsWhileDeciding) { close(through: round) }
        var answer = StagedReply(outcome: .done)
        if decision.round == round { answer.value = entry.intoArena(RoundRows.encode(round, decision.writes)) }
        return answer
    }

    private func close(through round: RoundID) { _ = entry.write(RoundRows.closedRound, RoundRows.encode(round)) }

    /// Decodes a row that names a round; nil if it must be read first.
    private func roundRow(_ key: [UInt8]) throws(ApplyError) -> (round: RoundID, writes: WriteSet?)? {
        guard let row = try record(key) else { return nil }
        guard let row else { return (RoundID(), nil) }
        return try parsed(row, RoundRows.decode)
    }
}

extension StagedReply {
    /// The reply to a step of a round that is over.
    init(roundClosedBy newer: RoundID) {
        self.init(outcome: .absent)
        version = newer.generation
    }
}
