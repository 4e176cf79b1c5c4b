import KVBase
import KVCollections
import KVRequests

// Compound requests, which run on a copy of the state if they may need to be rolled back.

extension FakeService.State {
    mutating func serveCompound(_ request: Request) -> FakeReply {
        do {
            return try compound(request)
        } catch {
            return failure(.internalError, "\(error)")
        }
    }

    private mutating func compound(_ request: Request) throws -> FakeReply {
        switch request.body {
        case .transaction(let bytes):
            let requests = try Request.requests(ofTransaction: bytes)
            if requests.count == 1, requests[0].flags.contains(.inParts),
                let read = try serveLongString(requests[0], isInParts: true), read.outcome == .opened
            {
                return read
            }
            return transact(requests, isAllOrNothing: request.flags.contains(.allOrNothing))
        case .rename(let destination, let options): return try rename(Array(request.key), Array(destination), options)
        case .collection(let collection): return try serve(collection, request)
        case .program(let program): return run(Array(program))
        case .across(let bytes): return try across(try Request(bytes, from: .logged))
        case .coordinated(let bytes): return serve(bytes)
        case .clearDatabases(let databases):
            rows = rows.filter { !databases.contains(Database(of: $0.key)) }
            return FakeReply(outcome: .done)
        case .clear:
            rows = [:]
            return FakeReply(outcome: .done)
        case .inSession(let stamp, let bytes):
            guard let results = sessions[stamp.session] else { return failure(.unknownOutcome, "no such session") }
            if var kept = results[stamp.sequence] {
                let inner = try Request(bytes, from: .logged)
                if inner.operation == .transaction, !inner.flags.contains(.allOrNothing), kept.outcome == .done {
                    kept.integer = SessionStamp.replayMark
                }
                return kept
            }
            let reply = serve(bytes)
            sessions[stamp.session]?[stamp.sequence] = reply
            return reply
        case .once(let token, _, let bytes):
            if let kept = tokens[Array(token)] { return kept }
            let reply = serve(bytes)
            tokens[Array(token)] = reply
            return reply
        case .openSession(let session, _):
            sessions[session] = [:]
            return FakeReply(outcome: .done)
        case .keepSession(let session): return FakeReply(outcome: sessions[session] == nil ? .absent : .done)
        case .endSession(let session):
            return FakeReply(outcome: sessions.removeValue(forKey: session) == nil ? .absent : .done)
        default: return failure(.badRequest, "not for edges")
        }
    }

    /// Serves a request that spans slots.
    ///
    /// The fake keeps all keys in one dictionary, so slots matter only for collection pages.
    private mutating func across(_ request: Request) throws -> FakeReply {
        guard case .collection(let collection) = request.body else { return try compound(request) }
        var context = context
        // A node tries such a command before it logs it.
        context.isTrial = collection.hasKeyPatterns
        return store(try CollectionEngine.run(collection, in: nil, on: self, context))
    }

    private mutating func transact(_ requests: [Request], isAllOrNothing: Bool) -> FakeReply {
        for (place, request) in requests.enumerated() {
            guard case .check(let condition) = request.body else { continue }
            let row = rows[Array(request.key)]
            let present = row.flatMap { $0.expiresAt != 0 && $0.expiresAt <= now ? nil : $0 }
            let holds =
                if case .version(0) = condition { present == nil } else { check(condition, present, []) == nil }
            guard holds else {
                return FakeReply(outcome: .conditionFailed, version: present?.version ?? 0, integer: Int64(place))
            }
        }
        let before = self
        var bytes: [UInt8] = []
        for (place, request) in requests.enumerated() {
            var reply = request.operation == .check ? FakeReply(outcome: .done) : serve(request)
            let hasLostUpload = request.upload != nil && reply.error?.code == .conflict
            if hasLostUpload || isAllOrNothing && (reply.outcome == .failed || reply.outcome == .conditionFailed) {
                self = before
                reply.integer = Int64(place)
                return reply
            }
            reply.append(to: &bytes, tag: UInt64(place))
        }
        return FakeReply(outcome: .done, version: revision, value: bytes)
    }

    private mutating func rename(_ key: [UInt8], _ destination: [UInt8], _ options: RenameOptions) throws -> FakeReply {
        guard var row = rows[key], row.expiresAt == 0 || row.expiresAt > now else { return FakeReply(outcome: .absent) }
        if options.contains(.onlyIfAbsent), rows[destination] != nil { return FakeReply(outcome: .conditionFailed) }
        if row.kind.isSpread, key != destination, let spread = self.row(of: key[...]) {
            let keepsSource = options.contains(.keepsSource) || Slot(key: key) != Slot(key: destination)
            _ = store(
                try CollectionEngine.move(
                    spread,
                    from: key[...],
                    to: destination[...],
                    keepsSource: keepsSource,
                    on: self,
                    context
                )
            )
            if !options.contains(.keepsSource) { rows[key] = nil }
            return FakeReply(outcome: .done, version: revision)
        }
        revision += 1
        row.version = revision
        if !options.contains(.keepsSource) { rows[key] = nil }
        rows[destination] = row
        return FakeReply(outcome: .done, version: revision)
    }
}

extension FakeReply {
    func append(to bytes: inout [UInt8], tag: UInt64) { lend { ReplyFormat.append($0, tag: tag, to: &bytes) } }
}
