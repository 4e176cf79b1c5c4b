import Glibc
import KVRedisFormat
import SystemPackage

/// Imports an RDB file in two passes: it verifies the whole file first, so that a damaged file imports nothing.
struct RDBFileImport {
    private static let hexDigits = Array("0123456789abcdef".utf8)

    private let file: FileSource
    private let job: RedisImport
    /// A copy of piped input for the second pass; nil for a regular file.
    private let spool: Spool?

    init(_ file: FileSource, job: RedisImport) {
        (self.file, self.job) = (file, job)
        spool = file.size == nil ? Spool() : nil
    }

    func run() throws {
        job.note = ", verifying the file"
        let origin = try verify()
        job.note = ""
        if origin.isClusterNode { job.report([.unknownMasters]) }
        if file.path.flatMap(Self.hasLaterChanges) ?? origin.isAppendOnlyBase { job.report([.laterChanges]) }
        if spool == nil { try file.rewind() }
        var reader = RDBReader { try spool?.read() ?? file.read() }
        while let item = try reader.next(outcome: RedisImport.outcomeOfDamage) {
            job.position = reader.offset
            try job.load(item)
        }
        try job.settle()
    }

    private func verify() throws -> RDBOrigin {
        var reader = RDBReader(readFirstTime)
        let origin = try reader.verify(outcome: "nothing was imported")
        // `redis-cli --rdb -` writes the replication end marker after the snapshot, so allow it.
        var rest = Array(reader.unread)
        while rest.count <= RedisSnapshot.endMarkBytes, case let piece = try readFirstTime(), !piece.isEmpty {
            rest += piece
        }
        let isEndMark = rest.count == RedisSnapshot.endMarkBytes && rest.allSatisfy { Self.hexDigits.contains($0) }
        guard rest.isEmpty || isEndMark else {
            let problem = "the file continues after its snapshot, as an append-only file does, so nothing was imported"
            throw CtlFailure(.error, "bad_rdb", "\(problem); \(MissingPart.appendOnlyRemedy)")
        }
        return origin
    }

    private func readFirstTime() throws -> [UInt8] {
        // Poll instead of blocking in `read`, so that Ctrl-C works even if the input pipe stalls.
        repeat { try job.tick() } while !file.isReadable()
        let piece = try file.read()
        try spool?.append(piece[...])
        job.position += UInt64(piece.count)
        return piece
    }

    /// Whether this RDB file is the base of an append-only directory whose other files hold later changes.
    ///
    /// Returns nil if no manifest in the same directory lists the file.
    static func hasLaterChanges(after path: String) -> Bool? {
        guard let name = FilePath(path).lastComponent?.string else { return nil }
        let folder = FilePath(path).removingLastComponent()
        // The base is PREFIX.NUMBER.base.rdb, or PREFIX after an upgrade from Redis 6.
        let prefix = name.split(separator: ".").dropLast(name.hasSuffix(".base.rdb") ? 3 : 0).joined(separator: ".")
        guard let manifest = try? readText(folder.appending(prefix + ".manifest").string) else { return nil }
        // A line reads: file NAME seq NUMBER type LETTER.
        let names = manifest.split(whereSeparator: \.isNewline).filter { !$0.hasPrefix("#") }.compactMap { line in
            line.split(separator: " ").drop { $0 != "file" }.dropFirst().first.map { String($0) }
        }
        guard names.contains(name) else { return nil }
        return names.contains { other in
            var status = stat()
            return other != name && (stat(folder.appending(other).string, &status) != 0 || status.st_size > 0)
        }
    }
}
