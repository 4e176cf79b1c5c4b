import KVBase
import KVCollections
import KVRequests

// Strings in pages run on the real engine, like collections.

extension FakeService.State {
    /// Serves a request that reads or writes pages; returns nil for all others.
    mutating func serveLongString(_ request: Request, isInParts: Bool) throws -> FakeReply? {
        let row = row(of: Bytes(request.key))
        let isPaged = row?.kind.isPagedString == true
        switch request.body {
        case .get where isPaged:
            guard let row else { return nil }
            var context = context
            if isInParts, request.flags.contains(.inParts) { context.partBytes = partBytes }
            var reply = store(try StringEngine.read(Bytes(request.key), row, on: self, context))
            if reply.outcome == .result { (reply.outcome, reply.integer) = (.found, Int64(reply.value?.count ?? 0)) }
            (reply.version, reply.expiresAt) = (row.version, row.expiresAt)
            return reply
        case .head where isPaged, .setRange where isPaged && request.value?.isEmpty == true:
            guard let row else { return nil }
            return FakeReply(
                outcome: request.operation == .head ? .found : .number,
                version: row.version,
                expiresAt: row.expiresAt,
                integer: Int64(try StringContents(Bytes(request.key), row, on: self).length)
            )
        case .put(_, let condition, let expiry) where request.strings != nil:
            let key = Array(request.key)
            let before = row == nil ? nil : rows[key].map { whole($0, of: key) }
            if request.flags.contains(.returnPrevious), before.map({ $0.kind.type != .string }) == true { return nil }
            if let refusal = check(condition, before, request.flags) { return refusal }
            var reply = try writePages(request, .done, expiresAt: moment(expiry, before))
            if reply.outcome == .done, request.flags.contains(.returnPrevious) { reply.value = before?.value }
            return reply
        case .append(let bytes), .setRange(_, let bytes):
            let offset = if case .setRange(let offset, _) = request.body { Int(offset) } else { row?.bytes.count ?? 0 }
            let outgrowsRow = offset + bytes.count > request.strings?.pageSize.editedInRowBytesMax ?? .max
            guard isPaged || (outgrowsRow && !bytes.isEmpty) || request.upload != nil else { return nil }
            return try writePages(request, .number, expiresAt: row?.expiresAt ?? 0)
        default: return nil
        }
    }

    private mutating func writePages(
        _ request: Request,
        _ outcome: Reply.Outcome,
        expiresAt: UInt64
    ) throws -> FakeReply {
        let reply = store(try StringEngine.write(request, on: self, context))
        guard reply.outcome != .failed, let row = row(of: Bytes(request.key)) else { return reply }
        let length = try StringContents(Bytes(request.key), row, on: self).length
        rows[Array(request.key)]?.expiresAt = expiresAt
        return FakeReply(outcome: outcome, version: row.version, expiresAt: expiresAt, integer: Int64(length))
    }

    /// A stored value, with a string's pages joined.
    func whole(_ stored: FakeService.Stored, of key: [UInt8]) -> FakeService.Stored {
        guard stored.kind.isPagedString else { return stored }
        let row = KeyRow(kind: stored.kind, expiresAt: stored.expiresAt, bytes: stored.value)
        guard let contents = try? StringContents(key[...], row, on: self),
            let bytes = try? contents.read(0..<contents.length)
        else { preconditionFailure("the pages of a string are damaged") }
        return FakeService.Stored(value: bytes, version: stored.version, expiresAt: stored.expiresAt)
    }
}

extension FakeService {
    /// The number of uploads whose temporary keys exist.
    package var uploadCount: Int {
        let prefix = Database.system.stored("upload:".utf8)
        return state.withLock { $0.rows.keys.count { $0.starts(with: prefix) } }
    }

    /// Removes the temporary keys of all uploads, as their expiry would.
    package func loseUploads() {
        let prefix = Database.system.stored("upload:".utf8)
        state.withLock { $0.rows = $0.rows.filter { !$0.key.starts(with: prefix) } }
    }

    /// Forgets where the long replies stand, as a change of leader would.
    package func loseListings() { state.withLock { $0.listings = [:] } }
}
