import KVBase
package import KVCollections
package import KVRequests

// Reads strings that are in pages. Like a collection, such a string needs a consistent view of several rows.

extension ShardReader {
    /// Answers a read on a worker; a long reply stops after its first part, and `rest` says where to resume.
    package func readInParts(
        _ request: Request,
        _ clocks: (logged: UInt64, wall: UInt64),
        _ body: (borrowing Reply) -> Void
    ) throws(ApplyError) -> (progress: Progress, rest: Listing?) {
        switch request.body {
        case .collection(let collection):
            return try run(collection, request, clocks, memoryOnly: false, isInParts: true, body)
        case .get where request.flags.contains(.inParts):
            var paged: KeyRow?
            let progress = try lookAtRow(of: request.key, wantsValue: true, clocks, false, &paged, body)
            guard let paged else { return (progress, nil) }
            return try readPages(of: request.key, paged, clocks, memoryOnly: false, isInParts: true, body)
        default:
            return (try read(request, loggedTime: clocks.logged, wallTime: clocks.wall, memoryOnly: false, body), nil)
        }
    }

    /// Answers a `get` of a live string in pages.
    @inline(never)
    func readPages(
        of key: UnsafeRawBufferPointer,
        _ row: KeyRow,
        _ clocks: (logged: UInt64, wall: UInt64),
        memoryOnly: Bool,
        isInParts: Bool,
        _ body: (borrowing Reply) -> Void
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
        switch outcome.result {
        case .failure(let refusal): body(.failed(refusal))
        case .success(let bytes):
            let (kind, length) = outcome.isOpened ? (Reply.Outcome.opened, 0) : (.found, Int64(bytes.count))
            bytes.withUnsafeBytes {
                body(Reply(kind, version: row.version, expiresAt: row.expiresAt, integer: length, value: $0))
            }
        }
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
