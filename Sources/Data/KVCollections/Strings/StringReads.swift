import KVBase
import KVRequests

/// Replies with ranges of strings, in one piece or in parts.
struct StringReads {
    private let run: CommandRun

    init(_ run: CommandRun) { self.run = run }

    /// Runs GETRANGE.
    func getRange() throws {
        let (start, end) = (Int64(try run.integer(1)), Int64(try run.integer(2)))
        guard let string = try run.openString(run.arguments[0]) else { return try run.reply([]) }
        let range = byteRange(from: start, through: end, length: string.length)
        if try !opens(range, of: string) { try reply(range, of: string) }
    }

    /// Opens a range that should be sent in parts, and returns true; otherwise checks that it fits into one reply.
    func opens(_ range: Range<Int>, of string: StoredString) throws -> Bool {
        guard run.workspace.context.partBytes < .max, range.count > string.pageSize?.wholeTransferBytesMax ?? .max
        else {
            try requireRoom(for: range.count)
            return false
        }
        let opened = OpenedString(key: Array(string.key), range: range)
        (run.result, run.rest, run.isOpened) = (opened.encoded, Listing(opened), true)
        return true
    }

    func requireRoom(for byteCount: Int) throws {
        // Leave the event loop before the size is judged, because only a worker's reads get an allowance.
        let isTooLong = byteCount > max(CollectionLimits.replyBytesMax, run.workspace.context.interruptionBytes)
        if isTooLong { throw Interruption.needsWorker }
        try run.makeRoom(forReplyOf: byteCount)
    }

    /// Replies with the next part of an opened range.
    func resume(_ listing: Listing, of string: StoredString) throws {
        var listing = listing
        let part = listing.ranks.prefix((string.pageSize ?? .standard).downloadPartBytes)
        try reply(part, of: string)
        listing.ranks = part.upperBound..<listing.ranks.upperBound
        run.rest = listing.ranks.isEmpty ? nil : listing
    }

    /// Writes a `bytes` token; the caller has checked its size.
    func reply(_ range: Range<Int>, of string: StoredString) throws {
        run.result.append(ResultToken.bytesTag)
        run.result.append(varint: UInt64(range.count))
        try string.read(range, into: &run.result)
    }
}
