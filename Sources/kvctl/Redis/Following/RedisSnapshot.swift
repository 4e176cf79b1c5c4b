import KVClient
import KVRedisFormat

/// A master's snapshot, which has been received and verified, and is imported in steps.
final class RedisSnapshot {
    /// The length of the random text that ends a snapshot of unknown size.
    static let endMarkBytes = 40
    /// A step ends after about this many items or bytes, so that the other masters' changes do not pile up.
    private static let stepItemsMax = 20_000
    private static let stepBytesMax: UInt64 = 16 << 20

    let origin: RDBOrigin
    /// The generation of the ledger in which the import of this snapshot began.
    let generation: KeyLedger.Generation?
    private var reader: RDBReader

    /// Receives the snapshot that follows the reply FULLRESYNC.
    init(from stream: RedisLink, job: RedisImport) throws {
        job.note = ", waiting for the snapshot"
        defer { job.note = "" }
        let head = try stream.readLine()
        let endMark = head.hasPrefix("$EOF:") ? Array(head.utf8.dropFirst(5)) : nil
        guard head.first == "$", var left = endMark == nil ? UInt64(head.dropFirst()) : UInt64.max else {
            try stream.accepted(stream.readValue(after: head), "PSYNC")
            throw stream.unexpected("no snapshot")
        }
        job.note = ", verifying the snapshot"
        let spool = Spool()
        var check = RDBReader {
            try job.tick()
            let piece = try stream.readPiece(atMost: left)
            left -= UInt64(piece.count)
            try spool.append(piece)
            return Array(piece)
        }
        origin = try check.verify(outcome: "nothing was imported from this snapshot of \(stream.endpoint)")
        stream.putBack(check.unread)
        let isAtEnd = try endMark.map { try stream.readBytes($0.count) == $0 } ?? (left == 0 && check.unread.isEmpty)
        guard isAtEnd else { throw stream.unexpected("more bytes after the end of its snapshot") }
        reader = RDBReader(spool.read)
        generation = job.ledger?.beginGeneration()
    }

    /// Passes some whole values to `load`; returns false once the snapshot has ended.
    func step(_ load: (RDBItem) throws -> Void) throws -> Bool {
        var count = 0
        let start = reader.offset
        while let item = try reader.next(outcome: RedisImport.outcomeOfDamage) {
            try load(item)
            count += 1
            let isEnough = count >= Self.stepItemsMax || reader.offset - start >= Self.stepBytesMax
            if isEnough, case .part(let part) = item, part.isLast { return true }
        }
        return false
    }
}
