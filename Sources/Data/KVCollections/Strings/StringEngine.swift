import KVBase
package import KVRequests

/// Runs the plain operations on strings that are in pages, or that move into pages.
///
/// Like `CollectionEngine`, it changes nothing itself, and throws an `Interruption`, a `DecodingError` or the errors of
/// `rows`. docs/design/strings.md gives the reasons.
package enum StringEngine {
    /// Reads a whole string; the result is its bytes.
    ///
    /// If `context.partBytes` is set and the string is long, the string is only opened instead.
    package static func read(
        _ key: Bytes,
        _ row: KeyRow,
        on rows: any CollectionRows,
        _ context: CommandContext
    ) throws -> CommandOutcome {
        let run = CommandRun(.getRange, Workspace(rows, context, slot: nil, packedElementsMax: 0))
        return try run.outcome {
            let string = try StoredString(key, row, run.workspace)
            let reads = StringReads(run)
            if try !reads.opens(0..<string.length, of: string) { try string.read(0..<string.length, into: &run.result) }
        }
    }

    /// Runs a put whose condition holds, an append or a set range.
    ///
    /// The first changed key is the request's own. Its row has no expiry, which the caller decides.
    package static func write(
        _ request: Request,
        on rows: any CollectionRows,
        _ context: CommandContext
    ) throws -> CommandOutcome {
        var context = context
        (context.strings, context.recordsEvents) = (request.strings, false)
        let run = CommandRun(.load, Workspace(rows, context, slot: request.slot, packedElementsMax: 0))
        return try run.outcome { try StringWrites(run).write(request) }
    }

    /// Copies a string in pages to a key in any slot.
    static func copy(_ row: KeyRow, from source: Bytes, to destination: Bytes, _ workspace: Workspace) throws {
        let copy = StoredString(destination, workspace)
        copy.expiresAt = row.expiresAt
        try copy.copyPages(of: StoredString(source, row, workspace))
        try copy.save()
    }
}

/// Reads a string of any length in pieces, for use by tools and scans.
///
/// The size and work limits of commands do not apply. The rows must not change while they are read.
package struct StringContents {
    private let string: StoredString

    /// Opens the string in `row`, whether or not it is in pages.
    package init(_ key: Bytes, _ row: KeyRow, on rows: any CollectionRows) throws {
        var context = CommandContext(time: 0)
        context.allowance = .unlimited
        string = try StoredString(key, row, Workspace(rows, context, slot: nil, packedElementsMax: 0))
    }

    package var length: Int { string.length }

    /// Returns a range of bytes; bytes past the end count as zeros.
    package func read(_ range: Range<Int>) throws -> [UInt8] { try string.read(range) }

    /// Passes the stored bytes to `body` in order; all other bytes are zeros.
    package func forEachStoredPage(_ body: (_ offset: Int, UnsafeRawBufferPointer) -> Void) throws {
        try string.visit(0..<length) { offset, bytes in
            body(offset, bytes)
            return true
        }
    }

    /// Passes all bytes to `body` in order, in pieces of at most `pieceBytes`.
    package func forEachPiece(pieceBytes: Int = 256 << 10, _ body: ([UInt8]) throws -> Void) throws {
        for start in stride(from: 0, to: length, by: pieceBytes) {
            try body(read(start..<min(length, start + pieceBytes)))
        }
    }
}
