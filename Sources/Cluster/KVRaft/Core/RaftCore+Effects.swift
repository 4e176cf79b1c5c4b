package import KVBase

extension RaftCore {
    /// Whether `takeEffects` has anything to hand over.
    package var hasEffects: Bool {
        // Pattern matching avoids the copy of the snapshot offer that `!= nil` would make.
        if case .some = output.snapshotToInstall { return true }
        return log.given < log.lastIndex || hardStateChanged || !output.messagesNow.isEmpty
            || !output.messagesAfterPersist.isEmpty
            || (log.applying < log.applicable && mayApply && !isReadingToApply) || !output.readsReady.isEmpty
            || !output.readsFailed.isEmpty || currentRole != reportedRole || !output.snapshotsToSend.isEmpty
            || !output.entriesNeeded.isEmpty
            || (wantsToLeaveJoint && !askedToLeaveJoint) || owesCommit
            || !output.events.isEmpty
    }

    /// Reads computed properties without copying the core.
    ///
    /// Use this method on hot paths if the core is a property of a class. In that case, the compiler copies the whole
    /// core before calling a getter, but not before calling a mutating method.
    @inlinable @inline(never)
    package mutating func peek<Value>(_ read: (borrowing RaftCore) -> Value) -> Value { read(self) }

    /// Moves the pending effects into `effects`, reusing its arrays; returns whether there were any.
    @discardableResult
    package mutating func takeEffects(into effects: inout Effects) -> Bool {
        effects.removeAll()
        guard hasEffects else { return false }
        tellCommit()
        takePage()
        swap(&effects, &output)
        takeWrites(&effects)
        if currentRole != reportedRole {
            reportedRole = currentRole
            effects.roleChange = currentRole
        }
        effects.leaveJointWanted = wantsToLeaveJoint && !askedToLeaveJoint
        if effects.leaveJointWanted { askedToLeaveJoint = true }
        effects.isTaken = true
        return true
    }

    private mutating func takeWrites(_ effects: inout Effects) {
        let changed = hardStateChanged
        let state = hardState
        if log.takeUnwritten(hardState: state, hardStateChanged: changed, into: &effects.entries) != nil {
            // A change of only the commit index does not cause a disk write, so the stored index may lag. This is safe,
            // because a restarted replica treats all entries that it has applied as committed.
            if state != givenHardState { effects.hardState = state }
            givenHardState = state
        }
        effects.ticket = log.writes.lastTicket
        if log.writes.isEmpty {
            effects.messagesNow += effects.messagesAfterPersist
            effects.messagesAfterPersist.removeAll(keepingCapacity: true)
        }
    }

    private var hardStateChanged: Bool { term != givenHardState.term || vote != givenHardState.vote }

    private var currentRole: RoleChange { RoleChange(role: role, term: term, leader: leader) }

    private var owesCommit: Bool { maySendCommit && hasUntoldCommit }

    /// Whether the leader has yet to send its latest commit index to a follower.
    ///
    /// The index is sent on the next tick. Followers to which replication is paused are ignored.
    package var hasUntoldCommit: Bool {
        guard role == .leader else { return false }
        for position in tracker.replicas.indices where tracker[position].replica != replica {
            // Read the fields directly, because calling a method would copy the whole `Progress`.
            let known = min(log.commit, tracker[position].next - 1)
            if tracker[position].sentCommit < known, !tracker[position].isPaused { return true }
        }
        return false
    }

    // MARK: Reports

    /// Reports that the entries, term and vote of all batches through `ticket` are durable.
    ///
    /// `ticket` must come from an `Effects` batch. The host need not report every ticket.
    package mutating func persisted(ticket: UInt64) {
        precondition(ticket <= log.writes.lastTicket, "ticket \(ticket), given \(log.writes.lastTicket)")
        while let write = log.takeDurable(through: ticket) {
            durableTerm = write.term
            durableVote = write.vote
        }
        countOwnVote()
        ownEntriesDurable()
    }

    /// Reports that the entries through `index` are applied; ignored if a later index or snapshot was reported before.
    /// - Precondition: the entries were handed out in `entriesToApply`.
    package mutating func applied(through index: LogIndex) {
        guard index > log.applied else { return }
        log.applied(through: index)
        while let page = applyPages.first, page.last <= index {
            applyingBytes -= page.bytes
            applyPages.removeFirst()
        }
    }

    /// Truncates the log through `index`, but not beyond the applied index.
    ///
    /// A follower that needs these entries gets a snapshot from now on.
    package mutating func truncateLog(through index: LogIndex) {
        log.truncatePrefix(through: index)
    }

    /// Evicts the committed, durable entries through `index` from memory.
    ///
    /// They stay on disk, and the core asks the host for them if it needs them.
    package mutating func evict(through index: LogIndex) {
        log.evict(through: index)
    }

    // MARK: Applying

    private var mayApply: Bool { installing == nil && applyingBytes < settings.applyingBytesMax }

    /// Adds the next page of entries to apply to the effects, or asks the host to read them from disk.
    private mutating func takePage() {
        guard mayApply, log.applying < log.applicable else { return }
        let first = log.applying + 1
        if first < log.firstInMemory, readToApply.isEmpty {
            guard !isReadingToApply else { return }
            isReadingToApply = true
            output.entriesNeeded.append(
                EntryRequest(
                    purpose: .apply,
                    first: first,
                    last: min(log.applicable, log.firstInMemory - 1),
                    bytesMax: settings.applyPageBytesMax
                )
            )
            return
        }
        var bytes = 0
        if first < log.firstInMemory {
            output.entriesToApply = readToApply
            readToApply = []
            for entry in output.entriesToApply { bytes += entry.size }
        } else {
            (output.entriesToApply, bytes) = log.slice(
                from: first,
                through: log.applicable,
                bytesMax: settings.applyPageBytesMax
            )
        }
        guard let last = output.entriesToApply.last?.index else { return }
        log.gaveToApply(through: last)
        applyPages.append(ApplyPage(last: last, bytes: bytes))
        applyingBytes += bytes
    }
}
