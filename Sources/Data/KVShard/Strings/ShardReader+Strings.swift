import KVBase
package import KVCollections
package import KVRequests

// Reads strings that are in pages. Like a collection, such a string needs a consistent view of several rows.

extension ShardReader {
    /// Answers a read on a worker; a long reply stops after its first part, and `rest` says where to resume.
    package func readInParts(
        _ request: Request,
        _ clocks: (logged: UInt64, wall: UInt64),
        _ take: (Result<OwnedReply, ServiceError>) -> Void
    ) throws(ApplyError) -> (progress: Progress, rest: Listing?) {
        func copy(_ reply: borrowing Reply) { take(reply.owned) }
        switch request.body {
        case .collection(let collection):
            return try run(collection, request, clocks, memoryOnly: false, isInParts: true, copy)
        case .get where request.flags.contains(.inParts):
            var paged: KeyRow?
            let progress = try lookAtRow(of: request.key, wantsValue: true, clocks, false, &paged, copy)
            guard let paged else { return (progress, nil) }
            return try readPages(of: request.key, paged, clocks, memoryOnly: false, isInParts: true, take)
        default:
            return (try read(request, loggedTime: clocks.logged, wallTime: clocks.wall, memoryOnly: false, copy), nil)
        }
    }

    /// Answers a `get` of a live string in pages, and hands over the joined pages without a further copy.
    @inline(never)
    func readPages(
        of key: UnsafeRawBufferPointer,
        _ row: KeyRow,
        _ clocks: (logged: UInt64, wall: UInt64),
        memoryOnly: Bool,
        isInParts: Bool,
        _ take: (Result<OwnedReply, ServiceError>) -> Void
    ) throws(ApplyError) -> (progress: Progress, rest: Listing?) {
        let context = commandContext(clocks, memoryOnly: memoryOnly, isInParts: isInParts)
        let outcome: CommandOutcome
        do {
            outcome = try StringEngine.read(
                Bytes(key),
                row,
                on: ReadRows(self, context, memoryOnly: memoryOnly),
                context
            )
        } catch is Interruption {
            return (.needsDisk, nil)
        } catch {
            throw ApplyError(error, in: shard)
        }
        let reply = outcome.result.map { bytes in
            let (kind, length) = outcome.isOpened ? (Reply.Outcome.opened, 0) : (.found, Int64(bytes.count))
            return OwnedReply(kind, version: row.version, expiresAt: row.expiresAt, integer: length, value: bytes)
        }
        take(reply)
        return (.answered, outcome.rest)
    }

    /// Opens a string for reading from the disk, whether or not it is in pages.
    package func contents(ofString key: UnsafeRawBufferPointer, _ row: StoredValue) throws -> StringContents {
        let rows = ReadRows(self, CommandContext(time: 0), memoryOnly: false)
        return try StringContents(Bytes(key), KeyRow(row), on: rows)
    }
}

extension KeyRow {
    /// Copies a stored row.
    package init(_ row: StoredValue) {
        self.init(kind: row.kind, expiresAt: row.expiresAt, bytes: Array(row.bytes), version: row.version)
    }
}
