import KVBase
import KVCollections
import KVRequests
import KVStorage

// Requests that take more than one `Decision`: transactions, renames, sessions and idempotency tokens.
//
// Each request reads all its rows before it stages anything, so a blocked entry has changed nothing. A request that
// cannot complete is rolled back.

extension ShardStateMachine {
    /// Adds a compound request's keys to `known`.
    ///
    /// This ensures that the request sees any writes to those keys by earlier commands in the same entry.
    func noteKeys(of request: Request) throws(DecodingError) {
        switch request.body {
        case .rename(let destination, _):
            note(request.key)
            note(destination)
        case .collection(let collection):
            collection.forEachKey(first: request.key, note)
            if collection.hasKeyPatterns { entry.collections.readsUnnamedKeys = true }
        case .runParts, .round, .etcd: break
        case .collect: entry.collections.readsUnnamedKeys = true
        case .transaction(let bytes):
            for inner in try Request.requests(ofTransaction: bytes) { try noteKeys(of: inner) }
        case .rows(let fields): try LoggedRows.forEachKey(in: fields, note)
        case .inSession(_, let bytes), .once(_, _, let bytes), .claim(_, let bytes):
            try noteKeys(of: try Request(bytes, from: .logged))
        case .clear, .openSession, .keepSession, .endSession, .sweepRecord, .settle, .clearDatabases, .history: break
        default:
            note(request.key)
            if let upload = request.upload { note(upload.key) }
        }
    }

    /// Records in `known` that the entry needs this key's value.
    ///
    /// An existing row for the key is kept. A script reveals its keys as it runs, so an earlier command may have
    /// changed that row.
    private func note(_ key: UnsafeRawBufferPointer) {
        let position = entry.known.add(key)
        entry.known[position].needsValue = true
    }

    /// Runs a compound request and returns its reply.
    ///
    /// If rows must first be read from disk, the method stages nothing and returns nil.
    func perform(_ request: Request) throws(ApplyError) -> StagedReply? {
        switch request.body {
        case .inSession(let stamp, let bytes): return try perform(decoded(bytes), in: stamp)
        case .once(let token, let keep, let bytes): return try perform(bytes, token: token, keepMilliseconds: keep)
        case .openSession(let session, let life): return try openSession(session, life)
        case .keepSession(let session): return try keepSession(session)
        case .endSession(let session): return try endSession(session)
        case .sweepRecord: return try sweepRecord([TabletRows.internalPrefix] + [UInt8](request.key))
        case .collect(let fields): return try collect(fields, in: request.slot)
        case .rows(let fields):
            try readRowsThatMayHaveExpired(replacedBy: fields)
            return entry.missing.isEmpty ? try store(fields, in: request.slot) : nil
        case .runParts: return try leavePartsToWorker()
        case .history(let fields): return entry.obey(try decoding(HistoryOrder(fields)), encodedAs: fields)
        case .claim(let stamp, let bytes):
            // Run a claim with the built-in size limits, even if the entry has an allowance. The claim's reply must fit
            // into one row and one message.
            let granted = exchange(&entry.allowance, with: Allowance())
            defer { entry.allowance = granted }
            return try claim(decoded(bytes), stamp)
        case .settle(let stamp, let reply): return try settle(stamp, as: reply)
        case .round(let fields): return try performRoundCommand(fields)
        case .etcd(_, let command): return try performEtcd(command, in: request.slot)
        case .program, .across, .coordinated, .sequence, .allowance:
            return entry.failed(Decision.Failure.isCompound.error)
        default:
            guard try hasRows(for: request) else { return nil }
            return try performOnKeys(request)
        }
    }

    /// Reads the rows that an encoded `LoggedRows` request is about to overwrite.
    ///
    /// If one of those keys has expired, its `expired` event must be reported now. The sweeper cannot find the key's
    /// old row after it is overwritten.
    private func readRowsThatMayHaveExpired(replacedBy fields: UnsafeRawBufferPointer) throws(ApplyError) {
        guard entry.demand.contains(.expiries), mark.flags.contains(.holdsExpiries) else { return }
        var keys: [UnsafeRawBufferPointer] = []
        // Ignore decoding errors here; they are reported later, when `store(_:in:)` decodes the same request.
        try? LoggedRows.forEachKey(in: fields) { keys.append($0) }
        for key in keys { _ = try present(key) }
    }

    /// Whether all rows that the request needs are in memory; any others are added to `missing`.
    func hasRows(for request: Request) throws(ApplyError) -> Bool {
        switch request.body {
        case .transaction(let bytes):
            for inner in try decodedTransaction(bytes) { _ = try hasRows(for: inner) }
        case .rename(let destination, _):
            _ = try present(request.key)
            _ = try present(destination)
        case .collection(let collection):
            try collection.forEachKey(first: request.key) { key throws(ApplyError) in _ = try present(key) }
        case .clear, .clearDatabases: break
        case .check: _ = try present(request.key)
        default: if Decision.readsRow(request) || looksForNewKey(request) { _ = try present(request.key) }
        }
        return entry.missing.isEmpty
    }

    /// Runs a request on keys whose rows are all in memory.
    func performOnKeys(_ request: Request) throws(ApplyError) -> StagedReply {
        switch request.body {
        case .transaction(let bytes):
            return try transact(decodedTransaction(bytes), isAllOrNothing: request.flags.contains(.allOrNothing))
        case .rename(let destination, let options):
            let (revision, isNew) = (entry.mark.revision, !isLive(try row(destination)))
            let answer = try rename(request.key, destination, options)
            if entry.demand.contains(.changes), entry.mark.revision != revision {
                entry.events.append(rename: request.key, to: destination, options, isNew: isNew)
            }
            return answer
        case .collection(let collection): return try run(collection, request)
        case .clear: return entry.clear(nil)
        case .clearDatabases(let databases): return entry.clear(databases)
        case .get, .head:
            store.noteRead(of: request.key)
            return try read(request, try row(request.key))
        case .check(let condition):
            let row = try row(request.key)
            noteUse(of: request.key, row)
            return answer(to: condition.holds(for: row.condition(isLive: isLive(row))) ? .done : .conditionFailed, row)
        default:
            return try stageWrite(request, Decision.readsRow(request) ? try row(request.key) : .absent, isTracked: true)
        }
    }

    private func row(_ key: UnsafeRawBufferPointer) throws(ApplyError) -> KnownRow {
        guard let row = try present(key) else { preconditionFailure("a row was forgotten within its entry") }
        return row
    }

    private func answer(to outcome: Reply.Outcome, _ row: KnownRow) -> StagedReply {
        var answer = StagedReply(outcome: outcome)
        if isLive(row) {
            answer.version = row.version
            answer.expiresAt = row.expiresAt
        }
        return answer
    }

    private func read(_ request: Request, _ row: KnownRow) throws(ApplyError) -> StagedReply {
        guard isLive(row) else { return StagedReply(outcome: .absent) }
        guard row.kind.type == .string || request.operation == .head else { return entry.failed(.wrongType) }
        if row.kind.isSpread, request.operation == .get { return try readPages(of: request.key, row) }
        var answer = answer(to: .found, row)
        answer.type = row.kind.type
        answer.integer = Int64(try length(of: row))
        if request.operation == .get { answer.value = row.bytes }
        return answer
    }

    // MARK: Transactions

    /// Checks all conditions, then runs the requests in order.
    ///
    /// The reply's value holds all their replies. If the only request opens a long string, its reply stands alone.
    private func transact(_ requests: [Request], isAllOrNothing: Bool) throws(ApplyError) -> StagedReply {
        if requests.count == 1, requests[0].flags.contains(.inParts), let opened = try open(requests[0]) {
            return opened
        }
        for (position, request) in requests.enumerated() where request.operation == .check {
            var answer = try performOnKeys(request)
            guard answer.outcome == .done else {
                answer.integer = Int64(position)
                return answer
            }
        }
        let before = Savepoint(of: &entry, before: requests)
        var encoded: [UInt8] = []
        for (position, request) in requests.enumerated() {
            var answer = request.operation == .check ? StagedReply(outcome: .done) : try performOnKeys(request)
            if entry.collections.needsWorker { return answer }
            let isFull = answer.fault >= 0 && endsTransaction(entry.faults[answer.fault], of: request)
            if isFull || isAllOrNothing && (answer.outcome == .failed || answer.outcome == .conditionFailed) {
                goBack(to: before)
                answer.integer = Int64(position)
                if answer.fault >= 0, !isFull {
                    answer.fault = entry.note(entry.faults[answer.fault].failingTransaction(at: position))
                }
                return answer
            }
            encode(answer, tag: UInt64(position), to: &encoded)
            guard Limit.transactionReplyBytes.admits(encoded.count) || entry.allowance.admits(encoded.count)
            else {
                goBack(to: before)
                return entry.failed(.repliesTooLong)
            }
        }
        var answer = StagedReply(outcome: .done)
        answer.version = entry.mark.revision
        answer.value = entry.intoArena(encoded)
        return answer
    }

    /// Whether a request's failure undoes its whole transaction.
    ///
    /// In the log, a size limit does so only for requests that could not reach one in earlier releases, which apply the
    /// same entries. A trial may be stricter, because a request that it refuses is not logged.
    private func endsTransaction(_ error: ServiceError, of request: Request) -> Bool {
        if isTrying { return !error.isCommandsOwn }
        guard error.needsAllowance else { return error.isOfUnfinishedWrite }
        return switch request.body {
        case .collection(let collection):
            [.getRange, .setIf, .deleteIf, .delifeq, .digest].contains(collection.command)
        case .rename: false
        default: true
        }
    }

    func encode(_ answer: StagedReply, tag: UInt64, to bytes: inout [UInt8]) {
        entry.arena.withUnsafeBytes { ReplyFormat.append(reply(answer, in: $0), tag: tag, to: &bytes) }
    }

    /// Decodes a part of a command; a failure makes the whole entry unreadable.
    @inline(__always)
    func decoding<Value>(_ decode: @autoclosure () throws(DecodingError) -> Value) throws(ApplyError) -> Value {
        do { return try decode() } catch { throw .unreadableEntry(index: entry.mark.appliedIndex, error) }
    }

    private func decoded(_ bytes: UnsafeRawBufferPointer) throws(ApplyError) -> Request {
        try decoding(Request(bytes, from: .logged))
    }

    func decodedTransaction(_ bytes: UnsafeRawBufferPointer) throws(ApplyError) -> [Request] {
        try decoding(Request.requests(ofTransaction: bytes))
    }

    // MARK: Keys

    private func rename(
        _ source: UnsafeRawBufferPointer,
        _ destination: UnsafeRawBufferPointer,
        _ options: RenameOptions
    ) throws(ApplyError) -> StagedReply {
        let from = try row(source)
        guard isLive(from) else { return StagedReply(outcome: .absent) }
        let to = try row(destination)
        noteUse(of: source, from)
        if options.contains(.onlyIfAbsent), isLive(to) {
            noteUse(of: destination, to)
            return answer(to: .conditionFailed, to)
        }
        if source.elementsEqual(destination) { return answer(to: .done, from) }
        if from.kind.isSpread {
            return try moveCollection(from: source, to: destination, keepsSource: options.contains(.keepsSource))
        }
        let before = Savepoint(of: &entry, changing: [source, destination])
        // Copy the row's bytes, because staging may reallocate the arena.
        let bytes = Array(entry.arena[from.bytes])
        var answer = StagedReply(outcome: .done)
        let count = bytes.withUnsafeBytes {
            entry.put(destination, .set($0, .empty, expiresAt: from.expiresAt), kind: from.kind, by: .rename, &answer)
        }
        guard answer.changed else { return answer }
        entry.noteIfExpired(destination, to)
        entry.track(destination, count, answer, kind: from.kind)
        guard !options.contains(.keepsSource) else { return answer }
        var removal = StagedReply(outcome: .done)
        _ = entry.put(source, .remove, by: .rename, &removal)
        guard removal.changed else {
            goBack(to: before)
            return removal
        }
        entry.track(source, 0, removal)
        return answer
    }

    // MARK: Sessions

    private func perform(_ request: Request, in stamp: SessionStamp) throws(ApplyError) -> StagedReply? {
        let key = RecordRows.session(stamp.session)
        let row = try record(key)
        let isReady = try hasRows(for: request)
        guard let row, isReady else { return nil }
        let time = entry.mark.loggedTime
        guard var session = try session(in: row), !session.isExpired(at: time) else {
            return entry.failed(
                ServiceError(
                    .unknownOutcome,
                    "the session is unknown here or has expired: this attempt was not applied, but an earlier"
                        + " attempt may have been"
                )
            )
        }
        sessionActivity?.noteUse(
            of: stamp.session,
            in: shard,
            lifeMilliseconds: session.lifeMilliseconds,
            idleMilliseconds: time - min(time, session.lastUsed)
        )
        if session.hasResult(stamp.sequence) {
            var answer = try replay(stamp)
            if request.operation == .transaction, !request.flags.contains(.allOrNothing), answer?.outcome == .done {
                answer?.integer = SessionStamp.replayMark
            }
            return answer
        }
        guard stamp.sequence >= session.lowest, stamp.sequence > session.forgotten else {
            return entry.failed(
                ServiceError(
                    .unknownOutcome,
                    "result \(stamp.sequence) of the session is no longer kept: this attempt was not applied"
                )
            )
        }
        return try performOnce(request) { result in
            session.lastUsed = max(session.lastUsed, time)
            let dropped = session.keep(stamp.sequence, bytes: result.count, lowestOutstanding: stamp.lowestOutstanding)
            func write(_ result: [UInt8]?, of sequence: UInt64) -> Bool {
                entry.write(RecordRows.result(stamp.session, sequence), result)
            }
            return entry.write(key, session.encoded)
                && (!session.hasResult(stamp.sequence) || write(result, of: stamp.sequence))
                && dropped.allSatisfy { $0 == stamp.sequence || write(nil, of: $0) }
        }
    }

    /// Runs a request, and has `keep` store its encoded reply for retries.
    ///
    /// If `keep` returns false because the entry is full, the request is rolled back.
    private func performOnce(_ request: Request, keep: ([UInt8]) -> Bool) throws(ApplyError) -> StagedReply {
        let before = Savepoint(of: &entry)
        let answer = try performOnKeys(request)
        if answer.fault >= 0, entry.faults[answer.fault].isOfUnfinishedWrite { return answer }
        var encoded: [UInt8] = []
        encode(keepable(answer), tag: 0, to: &encoded)
        guard keep(encoded) else {
            goBack(to: before)
            return entry.failedAsFull()
        }
        entry.mark.flags.insert(.holdsRecords)
        return answer
    }

    /// The reply to store for retries; a reply that is too long is replaced by an error.
    private func keepable(_ answer: StagedReply) -> StagedReply {
        guard let value = answer.value, !Limit.sessionResultBytes.admits(2 * value.count) else { return answer }
        return entry.failed(.replyNotKept(bytes: value.count))
    }

    /// The stored reply to a request that already ran; nil if its row must be read first.
    private func replay(_ stamp: SessionStamp) throws(ApplyError) -> StagedReply? {
        guard let row = try record(RecordRows.result(stamp.session, stamp.sequence)), entry.missing.isEmpty else {
            return nil
        }
        guard let row else {
            throw .damagedRow(shard, .invalid(offset: 0, what: "result \(stamp.sequence) of a session, which is gone"))
        }
        return try parsed(row) { bytes throws(DecodingError) in try entry.reply(from: bytes) }
    }

    private func openSession(_ session: UInt64, _ life: UInt64) throws(ApplyError) -> StagedReply? {
        let key = RecordRows.session(session)
        guard let row = try record(key), entry.missing.isEmpty else { return nil }
        // Keep an existing session: opening it again must not discard its results.
        if let present = try self.session(in: row), !present.isExpired(at: entry.mark.loggedTime) {
            return StagedReply(outcome: .done)
        }
        if try endSession(session) == nil { return nil }
        let record = SessionRecord(lifeMilliseconds: life, lastUsed: entry.mark.loggedTime)
        guard entry.write(key, record.encoded) else { return entry.failedAsFull() }
        entry.mark.flags.insert(.holdsRecords)
        return StagedReply(outcome: .done)
    }

    private func keepSession(_ session: UInt64) throws(ApplyError) -> StagedReply? {
        let key = RecordRows.session(session)
        guard let row = try record(key), entry.missing.isEmpty else { return nil }
        guard var record = try self.session(in: row), !record.isExpired(at: entry.mark.loggedTime) else {
            return StagedReply(outcome: .absent)
        }
        sessionActivity?.noteRenewal(of: session, in: shard)
        record.lastUsed = max(record.lastUsed, entry.mark.loggedTime)
        return entry.write(key, record.encoded) ? StagedReply(outcome: .done) : entry.failedAsFull()
    }

    /// Forgets a session and its results.
    private func endSession(_ session: UInt64) throws(ApplyError) -> StagedReply? {
        let key = RecordRows.session(session)
        guard let row = try record(key), entry.missing.isEmpty else { return nil }
        guard let record = try self.session(in: row) else { return StagedReply(outcome: .absent) }
        sessionActivity?.noteRenewal(of: session, in: shard)
        let before = Savepoint(of: &entry)
        let isWritten =
            entry.write(key, nil)
            && record.results.allSatisfy { entry.write(RecordRows.result(session, $0.sequence), nil) }
        guard isWritten else {
            goBack(to: before)
            return entry.failedAsFull()
        }
        return StagedReply(outcome: .done)
    }

    // MARK: Tokens

    private func perform(
        _ bytes: UnsafeRawBufferPointer,
        token: UnsafeRawBufferPointer,
        keepMilliseconds: UInt64
    ) throws(ApplyError) -> StagedReply? {
        let key = RecordRows.token(token)
        let request = try decoded(bytes)
        let row = try record(key)
        let isReady = try hasRows(for: request)
        guard let row, isReady else { return nil }
        var hash = ContentHash()
        if let identity = Request.identity(of: bytes) {
            identity.withUnsafeBytes { hash.add($0) }
        } else {
            hash.add(bytes)
        }
        let asked = hash.value
        if let row {
            let time = entry.mark.loggedTime
            let kept = try parsed(row) { bytes throws(DecodingError) -> StagedReply? in
                let record = try TokenRecord(bytes)
                guard record.expiresAt > time else { return nil }
                guard record.hash == asked else {
                    return entry.failed(ServiceError(.badRequest, "this token was used for another request before"))
                }
                return try entry.reply(from: record.reply)
            }
            if let kept { return kept }
        }
        return try performOnce(request) { reply in
            let expiresAt = entry.mark.loggedTime + keepMilliseconds
            return entry.write(key, TokenRecord.encoded(expiresAt: expiresAt, hash: asked, reply: reply))
        }
    }

    private func sweepRecord(_ key: [UInt8]) throws(ApplyError) -> StagedReply? {
        guard let row = try record(key), entry.missing.isEmpty else { return nil }
        let time = entry.mark.loggedTime
        guard let row,
            try parsed(row, { bytes throws(DecodingError) in try RecordRows.isExpired(key, bytes, at: time) })
        else { return StagedReply(outcome: .absent) }
        if let session = RecordRows.session(of: key) { return try endSession(session) }
        return entry.write(key, nil) ? StagedReply(outcome: .done) : entry.failedAsFull()
    }

    // MARK: Records

    /// A session or token row, including this entry's changes.
    ///
    /// Returns `.some(nil)` if the row is absent, and nil if it must be read first.
    func record(_ key: [UInt8]) throws(ApplyError) -> [UInt8]?? {
        if let row = entry.records[key] { return row }
        if !entry.fetched.isEmpty, let row = entry.fetched.rows[key] {
            entry.records.updateValue(row, forKey: key)
            return .some(row)
        }
        let found: [UInt8]??
        do { found = try store.copyOfRow(key, memoryOnly: !isOnWorker) } catch { throw .storage(shard, error) }
        guard let row = found else {
            entry.missing.append(key)
            return nil
        }
        entry.records.updateValue(row, forKey: key)
        return .some(row)
    }

    private func session(in row: [UInt8]?) throws(ApplyError) -> SessionRecord? {
        guard let row else { return nil }
        return try parsed(row) { bytes throws(DecodingError) in try SessionRecord(bytes) }
    }

    func parsed<Value>(
        _ row: [UInt8],
        _ parse: (UnsafeRawBufferPointer) throws(DecodingError) -> Value
    ) throws(ApplyError) -> Value {
        do {
            return try row.withUnsafeBufferPointer { (row) throws(DecodingError) in
                try parse(UnsafeRawBufferPointer(row))
            }
        } catch {
            throw .damagedRow(shard, error)
        }
    }
}

extension ServiceError {
    /// Whether a write found its entry full or its upload lost; it had no effect, and may succeed if it is sent again.
    fileprivate var isOfUnfinishedWrite: Bool { code == .overloaded || self == .uploadLost }
}

extension KnownRow {
    /// The row's metadata, for evaluating a `Condition`.
    fileprivate func condition(isLive: Bool) -> StoredValue? {
        isLive ? StoredValue(version: version, expiresAt: expiresAt, bytes: .empty) : nil
    }
}
