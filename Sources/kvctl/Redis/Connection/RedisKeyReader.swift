import FoundationEssentials
import KVClient
import KVRedisFormat

/// An ordinary client connection to the source, which finds the keys of commands and reads their current values.
final class RedisKeyReader {
    /// The positions of a command's keys, from COMMAND INFO.
    struct KeyPositions {
        let first: Int
        /// Negative positions count from the end.
        let last: Int
        let step: Int
        /// Whether only COMMAND GETKEYS can find the keys.
        let areMovable: Bool

        init?(_ reply: RESPValue) {
            guard case .array(let commands) = reply, case .array(let fields) = commands.first, fields.count >= 6,
                case .array(let flags) = fields[2], case .integer(let first) = fields[3],
                case .integer(let last) = fields[4], case .integer(let step) = fields[5]
            else { return nil }
            (self.first, self.last, self.step) = (Int(first), Int(last), Int(step))
            // Commands with subcommands report no key positions, so they need COMMAND GETKEYS too.
            areMovable = first <= 0 || step <= 0 || flags.contains(.simple("movablekeys"))
        }

        func keys(in words: [[UInt8]]) -> [[UInt8]] {
            let end = last < 0 ? words.count + last : min(last, words.count - 1)
            return stride(from: first, through: end, by: step).map { words[$0] }
        }
    }

    /// The maximum number of keys to DUMP in one pipeline; it limits how much reply data Redis must buffer.
    private static let pipelineKeysMax = 128

    private let link: RedisLink
    /// The cached key positions, by command name.
    ///
    /// The cache cannot grow beyond the number of commands that the server supports.
    private var positions: [String: KeyPositions] = [:]
    /// Whether the server supports PEXPIRETIME, which was added in Redis 7.0.
    private let hasAbsoluteExpiry: Bool
    private var database: UInt64 = 0

    init(_ link: RedisLink) throws {
        self.link = link
        hasAbsoluteExpiry = KeyPositions(try link.require("COMMAND INFO PEXPIRETIME")) != nil
    }

    private var expiryCommand: String { hasAbsoluteExpiry ? "PEXPIRETIME" : "PTTL" }

    /// Throws if the server refuses any command that `--follow` needs.
    func checkPermissions() throws {
        _ = try replicationOffset()
        let key = Array("kvctl-import-probe".utf8)
        for (command, keys) in [("DUMP", [key]), (expiryCommand, [key]), ("MULTI", []), ("EXEC", [])] {
            let reply = try link.ask(command, keys)
            if case .error("MOVED", _) = reply { continue }
            try link.accepted(reply, command)
        }
    }

    /// How many bytes the server has put into its replication stream.
    func replicationOffset() throws -> UInt64 {
        let lines = (try link.require("INFO replication").bytes ?? []).split { $0 < UInt8(ascii: " ") }
        let name = "master_repl_offset:".utf8
        let digits = lines.first { $0.starts(with: name) }?.dropFirst(name.count)
        guard let offset = UInt64(String(decoding: digits ?? [], as: UTF8.self)) else {
            throw link.unexpected("no replication offset")
        }
        return offset
    }

    /// The keys that a command names; none if the server cannot tell.
    func keys(of words: [[UInt8]]) throws -> [[UInt8]] {
        let name = ReplicatedCommand.text(words[0])
        if positions[name] == nil { positions[name] = KeyPositions(try link.require("COMMAND INFO", [words[0]])) }
        guard let known = positions[name] else { return [] }
        guard known.areMovable else { return known.keys(in: words) }
        guard case .array(let keys) = try link.ask("COMMAND GETKEYS", words) else { return [] }
        return keys.compactMap(\.bytes)
    }

    /// Reads the keys' current values from Redis, and starts writing them to the cluster.
    func copy(_ keys: [[UInt8]], in database: UInt64, with job: RedisImport) throws {
        // Send SELECT only if the database changes, so that importing database 0 needs no permission for SELECT.
        if exchange(&self.database, with: database) != database { try link.require("SELECT \(database)") }
        let (multi, exec) = (RedisLink.encoded("MULTI"), RedisLink.encoded("EXEC"))
        for start in stride(from: 0, to: keys.count, by: Self.pipelineKeysMax) {
            let batch = keys[start...].prefix(Self.pipelineKeysMax)
            var request: [UInt8] = []
            for key in batch {
                for command in [multi, RedisLink.encoded(expiryCommand, [key]), RedisLink.encoded("DUMP", [key]), exec]
                {
                    request += command
                }
            }
            try link.request(request)
            let askedAt = Int64(Date().timeIntervalSince1970 * 1_000)
            for key in batch { try readValue(of: key, askedAt: askedAt, job) }
        }
    }

    private func readValue(of key: [UInt8], askedAt: Int64, _ job: RedisImport) throws {
        for command in ["MULTI", expiryCommand, "DUMP"] { try link.accepted(link.readValue(), command) }
        let head = try link.readLine()
        if head != "*2" { try link.accepted(link.readValue(after: head), "EXEC") }
        guard head == "*2", case .integer(let time) = try link.accepted(link.readValue(), expiryCommand) else {
            throw link.unexpected("an unexpected reply to EXEC")
        }
        let line = try link.readLine()
        guard line.first == "$", let count = UInt64(line.dropFirst()) else {
            let reply = try link.accepted(link.readValue(after: line), "DUMP")
            guard reply == .null else { throw link.unexpected("an unexpected reply to DUMP") }
            if let stored = job.storedKey(key, in: database) { try job.delete(stored) }
            return
        }
        // DUMP found the key, so it also existed when its expiry was read. A negative time therefore means no expiry.
        let expiresAt = time < 0 ? 0 : max(1, UInt64(time) + UInt64(hasAbsoluteExpiry ? 0 : askedAt))
        try loadPayload(of: RedisKey(key, database: database, expiresAt: expiresAt), byteCount: count, job)
    }

    private func loadPayload(of key: RedisKey, byteCount: UInt64, _ job: RedisImport) throws {
        let spool = Spool()
        var (check, left) = (PayloadCheck(), byteCount)
        while left > 0 {
            let piece = try link.readPiece(atMost: left)
            left -= UInt64(piece.count)
            check.add(piece)
            try spool.append(piece)
            try job.tick()
        }
        // Skips the CRLF after the payload.
        try link.skip(2)
        guard let version = check.version else {
            throw link.unexpected("a wrong checksum in the DUMP of \(job.shown(key.name))")
        }
        var reader = RDBReader(payloadOf: key, version: version, spool.read)
        try job.load(&reader)
        guard reader.offset == check.valueBytes else {
            throw link.unexpected("a DUMP of \(job.shown(key.name)) that does not end with its value")
        }
    }
}
