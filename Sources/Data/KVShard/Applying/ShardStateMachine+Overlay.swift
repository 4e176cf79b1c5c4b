import KVBase
import KVCollections
import KVRequests

// An overlay is a copy of the state machine that runs on a worker and never commits. The real state machine on
// the same node takes over the overlay's results.

extension ShardStateMachine {
    /// Prepares an entry that is not applied yet, reading the disk if necessary.
    func prepareOnWorker(_ stamp: EntryStamp, payload: [UInt8], wantsReplies: Bool) -> Result<PreparedEntry, ApplyError>
    {
        precondition(isOnWorker, "only an overlay may block")
        do throws(ApplyError) {
            let payload = try expandingParts(of: expandingWriteSets(of: payload, at: stamp.index), at: stamp.index)
            let preparation = try payload.withUnsafeBufferPointer { payload throws(ApplyError) in
                try prepare(stamp, payload: UnsafeRawBufferPointer(payload), wantsReplies: wantsReplies)
            }
            guard case .ready = preparation else {
                preconditionFailure("an overlay's preparation ended with \(preparation)")
            }
            return .success(entry.takePrepared())
        } catch {
            return .failure(error)
        }
    }

    /// Starts a speculative entry, to which `trial` adds commands one at a time.
    func beginTrials(_ stamp: EntryStamp) {
        precondition(isOnWorker, "only an overlay may block")
        isTrying = true
        entry.begin(stamp, after: mark)
        // Most overlays serve a few commands, for which growing the buffers would cost more than running the commands.
        entry.known.reserveCapacity(12)
        entry.arena.reserveCapacity(960)
        entry.batch.reserveCapacity(bytes: 480)
        if entry.mark.flags.contains(.keepsHistory) { entry.recordedChanges.reserveCapacity(224) }
    }

    /// Starts executing the next entry speculatively; `endTrials` must have ended the previous entry.
    ///
    /// The store must have all entries up to `applied`.
    func continueTrials(_ stamp: EntryStamp, applied: LogIndex) {
        computed.removeAll { $0.index <= applied }
        (entry.mark.appliedIndex, entry.mark.loggedTime) = (stamp.index, max(mark.loggedTime, stamp.time))
        roundStart = RoundStart(of: &entry)
        hasReadUnknownKey = false
    }

    /// Whether a request may have missed a key or field that had not expired by `time`.
    func mayHaveSeenExpiry(after time: UInt64) -> Bool {
        let (known, now) = (entry.known, entry.mark.loggedTime)
        guard now > time else { return false }
        return hasReadUnknownKey
            || known.positions.contains { position in
                let row = known[position]
                return row.isLive(at: time) && (!row.isLive(at: now) || row.kind.hasExpiredFields(at: now))
            }
    }

    /// The memory used by the requests that `trial` has executed speculatively, in bytes.
    var trialBytes: Int {
        entry.arena.count + entry.batch.byteCount + entry.collections.byteCount
            + entry.collections.earlierPages.byteCount
    }

    /// Like `trialBytes`, but counts each row, page and reply only once.
    var trialHeldBytes: Int { entry.arena.count + entry.collections.pages.byteCount }

    /// The number of bytes that requests have read while running speculatively in `trial`.
    var trialWork: Int { entry.collections.workBytes + entry.arena.count }

    /// Stages a request as the entry's next command, and passes the reply to `body`.
    ///
    /// Returns whether the request changed anything. If `trialWork` would exceed `workEnd`, the method returns nil
    /// without calling `body`, and the caller must roll back.
    ///
    /// SAFETY: the request's bytes must live as long as the overlay.
    func trial(_ request: Request, workEnd: Int, _ body: (borrowing Reply) -> Void) throws(ApplyError) -> Bool? {
        entry.allowance.use = .unused
        // A refused command is not logged. A transaction could be logged whole, so it must run as replicas apply it.
        let isOnCollections = request.operation == .collectionRead || request.operation == .collectionWrite
        stopsAtDamage = isOnCollections
        entry.collections.workBytesMax = workEnd - entry.arena.count
        let before = (entry.mark.revision, entry.mark.chainedHash)
        // A command on collections reads all its named keys, which notes them. An overlay tracks every write, so key
        // patterns need no note either.
        if !isOnCollections { try decoding(noteKeys(of: request)) }
        guard let answer = try perform(request) else { preconditionFailure("an overlay lacks a row") }
        guard !exchange(&entry.collections.needsWorker, with: false), trialWork <= workEnd else { return nil }
        entry.arena.withUnsafeBytes { body(reply(answer, in: $0)) }
        return (entry.mark.revision, entry.mark.chainedHash) != before
    }
}
