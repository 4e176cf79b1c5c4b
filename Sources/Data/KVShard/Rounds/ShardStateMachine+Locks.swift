package import KVBase
import KVRequests
import KVStorage

// A shard as a participant of rounds: it locks slots, and later applies the round's writes to them.

extension ShardStateMachine {
    /// Whether a round holds the shard, as of the last applied entry.
    @inline(__always)
    package var isLocked: Bool { mark.flags.contains(.locked) }

    /// Whether a round holds the slot, as of the last applied entry; true if the lock row cannot be read.
    @inline(__always)
    package func isLocked(_ slot: Slot) -> Bool { isLocked && (try? appliedLock())?.slots.contains(slot) != false }

    /// The lock row as of the last applied entry.
    ///
    /// Only the first call after the tablet was opened reads the row, which may need the disk.
    package func appliedLock() throws(ApplyError) -> ShardLock {
        if let cachedLock { return cachedLock }
        var lock = ShardLock()
        if let row = try reader.copyOfRow(RoundRows.lock) { lock = try parsed(row, ShardLock.init(_:)) }
        // The mark's flag overrides the row. A split that is repeated after a recovery releases the lock by clearing
        // the flag, without rewriting the row.
        if !isLocked { lock = ShardLock(round: lock.round) }
        cachedLock = lock
        return lock
    }

    private func currentLock() throws(ApplyError) -> ShardLock {
        if let lock = entry.lock { lock } else { try appliedLock() }
    }

    /// Whether a lock keeps a logged request from taking effect.
    ///
    /// This is rare, because the leader holds back requests for locked slots instead of logging them.
    @inline(__always)
    func meetsLock(_ request: Request) throws(ApplyError) -> Bool {
        guard entry.mark.flags.contains(.locked) else { return false }
        return switch request.operation.lockScope {
        case .nothing: false
        case .slot: try currentLock().slots.contains(request.slot)
        case .shard: true
        }
    }

    /// The revision from which commands take the ids of new collections.
    var trialRevision: UInt64 { entry.mark.revision &- trialInputs.revisionsSince }

    private func stage(_ lock: ShardLock) {
        entry.lock = lock
        if lock.isHeld { entry.mark.flags.insert(.locked) } else { entry.mark.flags.remove(.locked) }
        _ = entry.write(RoundRows.lock, lock.encoded)
    }

    func lock(_ slots: [Slot], for round: RoundID) throws(ApplyError) -> StagedReply {
        var lock = try currentLock()
        if !lock.isHeld(by: round) {
            guard round > lock.round else { return StagedReply(roundClosedBy: lock.round) }
            guard !lock.isHeld else { return StagedReply(outcome: .conditionFailed) }
            lock = ShardLock(round: round, isHeld: true)
        }
        lock.slots.formUnion(slots)
        stage(lock)
        return StagedReply(outcome: .done)
    }

    /// Stores the next part of a write set; the reply's version is the entry's index.
    func store(_ part: [UInt8], number: UInt32, for round: RoundID) throws(ApplyError) -> StagedReply {
        var lock = try currentLock()
        guard lock.isHeld(by: round), number <= lock.partCount else { return StagedReply(roundClosedBy: lock.round) }
        if number == lock.partCount {
            _ = entry.write(RoundRows.part(number), part)
            lock.partCount += 1
            stage(lock)
        }
        var answer = StagedReply(outcome: .done)
        answer.version = entry.mark.appliedIndex
        return answer
    }

    /// Applies a round's writes and unlocks the shard; nil if rows must be read first.
    ///
    /// `fields` is the encoded command, which ends with the requests.
    func finish(
        _ round: RoundID,
        _ writes: WriteSet?,
        _ fields: UnsafeRawBufferPointer
    ) throws(ApplyError) -> StagedReply? {
        let lock = try currentLock()
        guard lock.isHeld ? lock.round == round : lock.round < round else { return StagedReply(outcome: .done) }
        var answer = StagedReply(outcome: .done)
        if let writes {
            if writes.partCount > 0, !isOnWorker { return try leavePartsToWorker() }
            let requests = try decodedTransaction(
                UnsafeRawBufferPointer(rebasing: fields.suffix(writes.requests.count))
            )
            let holdsSlots =
                requests.allSatisfy { lock.slots.contains($0.slot) }
                || plantedBugs.contains(.finishesUnheldSlot) || plantedBugs.contains(.writesWithoutLock)
            if holdsSlots, writes.partCount == 0 {
                guard try replay(requests, of: writes) else { return nil }
            } else {
                let text =
                    "shard \(shard) lost the locks of round \(round) in a recovery, so it dropped the round's writes"
                answer = entry.failed(ServiceError(.conflict, text))
            }
        }
        for number in 0..<lock.partCount { _ = entry.write(RoundRows.part(number), nil) }
        stage(ShardLock(round: plantedBugs.contains(.forgetsLastRound) ? RoundID() : round))
        return answer
    }

    /// Runs a write set's requests with the inputs that they had at the coordinator; false if rows must be read first.
    private func replay(_ requests: [Request], of writes: WriteSet) throws(ApplyError) -> Bool {
        let own = (trialInputs, entry.mark.loggedTime, entry.allowance)
        defer { (trialInputs, entry.mark.loggedTime, entry.allowance) = own }
        if plantedBugs.contains(.finishesInFullEntry) { entry.allowance = .init() }
        entry.mark.revision = max(entry.mark.revision, writes.revision)
        entry.mark.loggedTime = writes.time
        trialInputs = TrialInputs(
            secret: writes.secret,
            revisionOrigin: writes.revision,
            revisionsSince: entry.mark.revision - writes.revision
        )
        // It is safe to add the keys to `known` only now, because the locks kept the entry's earlier commands from
        // writing those keys.
        for request in requests where !entry.collections.needsWorker {
            try decoding(noteKeys(of: request))
            _ = try perform(request)
        }
        return entry.missing.isEmpty && !entry.collections.needsWorker
    }

    /// Replaces a `finish` command whose write set is stored in parts with a `finish` that contains the requests.
    ///
    /// Returns the payload with the new command appended.
    func expandingWriteSets(of payload: [UInt8], at index: LogIndex) throws(ApplyError) -> [UInt8] {
        for (position, logged) in entry.commands.enumerated() where index > mark.appliedIndex && isServed(logged) {
            guard let command = payload.withUnsafeBytes({ RoundCommand(request: logged.request(in: $0)) }),
                case .finish(var writes?) = command.step, writes.partCount > 0,
                try appliedLock().isHeld(by: command.round), try appliedLock().partCount == writes.partCount
            else { continue }
            for number in 0..<exchange(&writes.partCount, with: 0) {
                guard let part = try reader.copyOfRow(RoundRows.part(number)) else {
                    throw .damagedRow(shard, .invalid(offset: 0, what: "a write set without its part \(number)"))
                }
                writes.requests += part
            }
            let whole = RoundCommand(command.round, .finish(writes)).batch(in: .ofCoordinator).bytes
            (entry.commands[position].offset, entry.commands[position].length) = (payload.count, whole.count)
            return payload + whole
        }
        return payload
    }
}

extension ShardReader {
    /// Reads any row, from disk if necessary.
    package func copyOfRow(_ rowKey: [UInt8]) throws(ApplyError) -> [UInt8]? {
        do { return try store.copyOfRow(rowKey, at: moment, memoryOnly: false) ?? nil } catch {
            throw .storage(shard, error)
        }
    }
}
