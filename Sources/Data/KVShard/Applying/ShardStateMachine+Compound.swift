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
            if collection.hasKeyPatterns { collections.readsUnnamedKeys = true }
        case .runParts, .round, .etcd: break
        case .collect: collections.readsUnnamedKeys = true
        case .transaction(let bytes):
            for inner in try Request.requests(ofTransaction: bytes) { try noteKeys(of: inner) }
        case .rows(let fields): try LoggedRows.forEachKey(in: fields, note)
        case .inSession(_, let bytes), .once(_, _, let bytes), .claim(_, let bytes):
            try noteKeys(of: try Request(bytes, from: .logged))
        case .clear, .openSession, .keepSession, .endSession, .sweepRecord, .settle, .clearDatabases, .history: break
        default: note(request.key)
        }
    }

    /// Records in `known` that the entry needs this key's value.
    ///
    /// An existing row for the key is kept. A script reveals its keys as it runs, so an earlier command may have
    /// changed that row.
    private func note(_ key: UnsafeRawBufferPointer) {
        let position = known.add(key)
        known[position].needsValue = true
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
            return missing.isEmpty ? try store(fields, in: request.slot) : nil
        case .runParts: return try leavePartsToWorker()
        case .history(let fields): return try obeyHistoryOrder(fields)
        case .claim(let stamp, let bytes):
            // Run a claim with the built-in size limits, even if the entry has an allowance. The claim's reply must fit
            // into one row and one message.
            let granted = exchange(&allowance, with: Allowance())
            defer { allowance = granted }
            return try claim(decoded(bytes), stamp)
        case .settle(let stamp, let reply): return try settle(stamp, as: reply)
        case .round(let fields): return try performRoundCommand(fields)
        case .etcd(_, let command): return try performEtcd(command, in: request.slot)
        case .program, .across, .coordinated, .allowance: return failed(Decision.Failure.isCompound.error)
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
        guard demand.contains(.expiries), mark.flags.contains(.holdsExpiries) else { return }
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
        return missing.isEmpty
    }

    /// Runs a request on keys whose rows are all in memory.
    func performOnKeys(_ request: Request) throws(ApplyError) -> StagedReply {
        switch request.body {
        case .transaction(let bytes):
            return try transact(decodedTransaction(bytes), isAllOrNothing: request.flags.contains(.allOrNothing))
        case .rename(let destination, let options):
            let (revision, isNew) = (staged.revision, !isLive(try row(destination)))
            let answer = try rename(request.key, destination, options)
            if demand.contains(.changes), staged.revision != revision {
                events.append(rename: request.key, to: destination, options, isNew: isNew)
            }
            return answer
        case .collection(let collection): return try run(collection, request)
        case .clear: return clear(nil)
        case .clearDatabases(let databases): return clear(databases)
        case .get, .head:
            store.noteRead(of: request.key)
            return read(request, try row(request.key))
        case .check(let condition):
            let row = try row(request.key)
            noteUse(of: request.key, row)
            return answer(to: condition.holds(for: row.condition(isLive: isLive(row))) ? .done : .conditionFailed, row)
        default: return stage(request, Decision.readsRow(request) ? try row(request.key) : .absent, isTracked: true)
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

    func failed(_ error: ServiceError) -> StagedReply {
        var answer = StagedReply(outcome: .failed)
        answer.fault = note(error)
        return answer
    }

    private func read(_ request: Request, _ row: KnownRow) -> StagedReply {
        guard isLive(row) else { return StagedReply(outcome: .absent) }
        guard row.kind.type == .string || request.operation == .head else { return failed(.wrongType) }
        var answer = answer(to: .found, row)
        answer.type = row.kind.type
        answer.integer = Int64(row.bytes.count)
        if request.operation == .get { answer.value = row.bytes }
        return answer
    }

    // MARK: Transactions

    /// Checks all conditions, then runs the requests in order.
    ///
    /// The reply's value holds all their replies.
    private func transact(_ requests: [Request], isAllOrNothing: Bool) throws(ApplyError) -> StagedReply {
        for (position, request) in requests.enumerated() where request.operation == .check {
            var answer = try performOnKeys(request)
            guard answer.outcome == .done else {
                answer.integer = Int64(position)
                return answer
            }
        }
        let before = savepoint(before: requests)
        var encoded: [UInt8] = []
        for (position, request) in requests.enumerated() {
            var answer = request.operation == .check ? StagedReply(outcome: .done) : try performOnKeys(request)
            if collections.needsWorker { return answer }
            let isFull = answer.fault >= 0 && faults[answer.fault].code == .overloaded
            if isFull || isAllOrNothing && (answer.outcome == .failed || answer.outcome == .conditionFailed) {
                goBack(to: before)
                answer.integer = Int64(position)
                if answer.fault >= 0, !isFull {
                    answer.fault = note(faults[answer.fault].failingTransaction(at: position))
                }
                return answer
            }
            encode(answer, tag: UInt64(position), to: &encoded)
            guard encoded.count <= SessionLimits.transactionReplyBytesMax || allowance.admits(encoded.count) else {
                goBack(to: before)
                return failed(.repliesTooLong)
            }
        }
        var answer = StagedReply(outcome: .done)
        answer.version = staged.revision
        answer.value = intoArena(encoded)
        return answer
    }

    func encode(_ answer: StagedReply, tag: UInt64, to bytes: inout [UInt8]) {
        arena.withUnsafeBytes { ReplyFormat.append(reply(answer, in: $0), tag: tag, to: &bytes) }
    }

    func intoArena(_ bytes: [UInt8]) -> Range<Int> {
        arena.append(contentsOf: bytes)
        return arena.count - bytes.count..<arena.count
    }

    private func decoded(_ bytes: UnsafeRawBufferPointer) throws(ApplyError) -> Request {
        do {
            return try Request(bytes, from: .logged)
        } catch {
            throw .unreadableEntry(index: staged.appliedIndex, error)
        }
    }

    func decodedTransaction(_ bytes: UnsafeRawBufferPointer) throws(ApplyError) -> [Request] {
        do {
            return try Request.requests(ofTransaction: bytes)
        } catch {
            throw .unreadableEntry(index: staged.appliedIndex, error)
        }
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
        let before = savepoint(of: [source, destination])
        // Copy the row's bytes, because staging may reallocate the arena.
        let bytes = Array(arena[from.bytes])
        var answer = StagedReply(outcome: .done)
        let count = bytes.withUnsafeBytes {
            put(destination, .set($0, .empty, expiresAt: from.expiresAt), kind: from.kind, by: .rename, &answer)
        }
        guard answer.changed else { return answer }
        noteIfExpired(destination, to)
        track(destination, count, answer, kind: from.kind)
        guard !options.contains(.keepsSource) else { return answer }
        var removal = StagedReply(outcome: .done)
        _ = put(source, .remove, by: .rename, &removal)
        guard removal.changed else {
            goBack(to: before)
            return removal
        }
        track(source, 0, removal)
        return answer
    }

    // MARK: Sessions

    private func perform(_ request: Request, in stamp: SessionStamp) throws(ApplyError) -> StagedReply? {
        let key = RecordRows.session(stamp.session)
        let row = try record(key)
        let isReady = try hasRows(for: request)
        guard let row, isReady else { return nil }
        let time = staged.loggedTime
        guard var session = try session(in: row), !session.isExpired(at: time) else {
            return failed(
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
            return failed(
                ServiceError(
                    .unknownOutcome,
                    "result \(stamp.sequence) of the session is no longer kept: this attempt was not applied"
                )
            )
        }
        let before = savepoint()
        let answer = try performOnKeys(request)
        if answer.fault >= 0, faults[answer.fault].code == .overloaded { return answer }
        var result: [UInt8] = []
        encode(keepable(answer), tag: 0, to: &result)
        session.lastUsed = max(session.lastUsed, time)
        let dropped = session.keep(stamp.sequence, bytes: result.count, lowestOutstanding: stamp.lowestOutstanding)
        let isKept = session.hasResult(stamp.sequence)
        let isWritten =
            write(key, session.encoded) && (!isKept || write(RecordRows.result(stamp.session, stamp.sequence), result))
            && dropped.filter { $0 != stamp.sequence }.allSatisfy { write(RecordRows.result(stamp.session, $0), nil) }
        guard isWritten else {
            goBack(to: before)
            return failed(Self.entryIsFull(shard))
        }
        staged.flags.insert(.holdsRecords)
        return answer
    }

    /// The reply to store for retries; a reply that is too long is replaced by an error.
    private func keepable(_ answer: StagedReply) -> StagedReply {
        guard let value = answer.value, value.count > SessionLimits.resultBytesMax / 2 else { return answer }
        return failed(.replyNotKept(bytes: value.count))
    }

    /// The stored reply to a request that already ran; nil if its row must be read first.
    private func replay(_ stamp: SessionStamp) throws(ApplyError) -> StagedReply? {
        guard let row = try record(RecordRows.result(stamp.session, stamp.sequence)), missing.isEmpty else {
            return nil
        }
        guard let row else {
            throw .damagedRow(shard, .invalid(offset: 0, what: "result \(stamp.sequence) of a session, which is gone"))
        }
        return try parsed(row) { bytes throws(DecodingError) in try self.reply(from: bytes) }
    }

    func reply(from bytes: UnsafeRawBufferPointer) throws(DecodingError) -> StagedReply {
        var answer: StagedReply?
        try ReplyFormat.decode(bytes) { _, reply in
            var copy = StagedReply(outcome: reply.outcome)
            copy.version = reply.version
            copy.expiresAt = reply.expiresAt
            copy.integer = reply.integer
            copy.type = reply.type
            if let value = reply.value { copy.value = intoArena([UInt8](value)) }
            if let error = reply.error { copy.fault = note(error) }
            answer = copy
        }
        guard let answer else { throw .truncated(offset: 0) }
        return answer
    }

    private func openSession(_ session: UInt64, _ life: UInt64) throws(ApplyError) -> StagedReply? {
        let key = RecordRows.session(session)
        guard let row = try record(key), missing.isEmpty else { return nil }
        // Keep an existing session: opening it again must not discard its results.
        if let present = try self.session(in: row), !present.isExpired(at: staged.loggedTime) {
            return StagedReply(outcome: .done)
        }
        if try endSession(session) == nil { return nil }
        let record = SessionRecord(lifeMilliseconds: life, lastUsed: staged.loggedTime)
        guard write(key, record.encoded) else { return failed(Self.entryIsFull(shard)) }
        staged.flags.insert(.holdsRecords)
        return StagedReply(outcome: .done)
    }

    private func keepSession(_ session: UInt64) throws(ApplyError) -> StagedReply? {
        let key = RecordRows.session(session)
        guard let row = try record(key), missing.isEmpty else { return nil }
        guard var record = try self.session(in: row), !record.isExpired(at: staged.loggedTime) else {
            return StagedReply(outcome: .absent)
        }
        sessionActivity?.noteRenewal(of: session, in: shard)
        record.lastUsed = max(record.lastUsed, staged.loggedTime)
        return write(key, record.encoded) ? StagedReply(outcome: .done) : failed(Self.entryIsFull(shard))
    }

    /// Forgets a session and its results.
    private func endSession(_ session: UInt64) throws(ApplyError) -> StagedReply? {
        let key = RecordRows.session(session)
        guard let row = try record(key), missing.isEmpty else { return nil }
        guard let record = try self.session(in: row) else { return StagedReply(outcome: .absent) }
        sessionActivity?.noteRenewal(of: session, in: shard)
        let before = savepoint()
        let isWritten =
            write(key, nil) && record.results.allSatisfy { write(RecordRows.result(session, $0.sequence), nil) }
        guard isWritten else {
            goBack(to: before)
            return failed(Self.entryIsFull(shard))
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
        hash.add(bytes)
        let asked = hash.value
        if let row {
            let time = staged.loggedTime
            let kept = try parsed(row) { bytes throws(DecodingError) -> StagedReply? in
                let record = try TokenRecord(bytes)
                guard record.expiresAt > time else { return nil }
                guard record.hash == asked else {
                    return self.failed(ServiceError(.badRequest, "this token was used for another request before"))
                }
                return try self.reply(from: record.reply)
            }
            if let kept { return kept }
        }
        let before = savepoint()
        let answer = try performOnKeys(request)
        if answer.fault >= 0, faults[answer.fault].code == .overloaded { return answer }
        var reply: [UInt8] = []
        encode(keepable(answer), tag: 0, to: &reply)
        let value = TokenRecord.encoded(expiresAt: staged.loggedTime + keepMilliseconds, hash: asked, reply: reply)
        guard write(key, value) else {
            goBack(to: before)
            return failed(Self.entryIsFull(shard))
        }
        staged.flags.insert(.holdsRecords)
        return answer
    }

    private func sweepRecord(_ key: [UInt8]) throws(ApplyError) -> StagedReply? {
        guard let row = try record(key), missing.isEmpty else { return nil }
        let time = staged.loggedTime
        guard let row,
            try parsed(row, { bytes throws(DecodingError) in try RecordRows.isExpired(key, bytes, at: time) })
        else { return StagedReply(outcome: .absent) }
        if let session = RecordRows.session(of: key) { return try endSession(session) }
        return write(key, nil) ? StagedReply(outcome: .done) : failed(Self.entryIsFull(shard))
    }

    // MARK: Records

    /// A session or token row, including this entry's changes.
    ///
    /// Returns `.some(nil)` if the row is absent, and nil if it must be read first.
    func record(_ key: [UInt8]) throws(ApplyError) -> [UInt8]?? {
        if let row = records[key] { return row }
        if !fetched.isEmpty, let row = fetched.rows[key] {
            records.updateValue(row, forKey: key)
            return .some(row)
        }
        var row: [UInt8]?
        let presence: RowPresence
        do {
            presence = try key.withUnsafeBufferPointer { (key) throws(StorageError) in
                try store.withRow(UnsafeRawBufferPointer(key), memoryOnly: !isOnWorker) { row = [UInt8]($0) }
            }
        } catch {
            throw .storage(shard, error)
        }
        guard presence != .needsDisk else {
            missing.append(key)
            return nil
        }
        records.updateValue(row, forKey: key)
        return .some(row)
    }

    /// Stages a session or token row, or its removal; false if the entry is full.
    func write(_ key: [UInt8], _ row: [UInt8]?) -> Bool {
        let size = key.count + (row?.count ?? 0) + 24
        guard
            stagedBytes == 0 || stagedBytes + size <= Limits.batchBytesMax
                || allowance.admits(rowBytes: stagedBytes + size)
        else { return false }
        stagedBytes += size
        if let row { batch.put(key, row) } else { batch.delete(key) }
        records.updateValue(row, forKey: key)
        var hash = ContentHash(staged.chainedHash)
        hash.add(staged.revision)
        key.withUnsafeBytes { hash.add($0) }
        (row ?? []).withUnsafeBytes { hash.add($0) }
        staged.chainedHash = hash.value
        return true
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

extension KnownRow {
    /// The row's metadata, for evaluating a `Condition`.
    fileprivate func condition(isLive: Bool) -> StoredValue? {
        isLive ? StoredValue(version: version, expiresAt: expiresAt, bytes: .empty) : nil
    }
}
