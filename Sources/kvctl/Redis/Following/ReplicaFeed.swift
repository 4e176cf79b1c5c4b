import KVClient
import KVRedisFormat

/// Imports a running Redis server by connecting as its replica.
///
/// After the snapshot, the import uses the replication stream only to learn which keys changed. In each round, it reads
/// the current values of those keys and writes them to the cluster. If a key changes again, a later round copies it
/// again. So after each round, every key is at least as new as it was at `carriedOffset`.
final class RedisReplica {
    /// The length of the random text that ends a snapshot of unknown size.
    static let endMarkBytes = 40
    /// The maximum number of replication stream bytes to process in one round; this bounds the size of `changedKeys`.
    private static let roundBytesMax: UInt64 = 1 << 20
    private static let heartbeat = Duration.seconds(1)

    private let job: RedisImport
    private let connect: () throws -> RedisLink
    private let stream: RedisLink
    /// The Redis server's replication offset up to which all changes have been copied to the kv cluster.
    private var carriedOffset: UInt64 = 0
    private var database: UInt64 = 0
    /// The names of the changed keys, by database.
    private var changedKeys: [UInt64: Set<[UInt8]>] = [:]

    init(_ address: RedisAddress, timeout: Duration, job: RedisImport) throws {
        self.job = job
        connect = { try RedisLink(address, timeout: timeout, whileWaiting: job.tick) }
        stream = try connect()
    }

    func run(follows: Bool) throws {
        // Check permissions now, rather than failing after a long snapshot. Use a temporary connection, because Redis
        // may close a connection that stays idle.
        if follows { try RedisKeyReader(connect()).checkPermissions() }
        let missing = try MissingPart.ask(stream)
        job.report(missing ?? [])
        try requestSnapshot(follows: follows)
        try loadSnapshot(judgesOrigin: missing == nil)
        if follows { try follow() }
    }

    private func requestSnapshot(follows: Bool) throws {
        // Older servers refuse these options, and work without them.
        _ = try stream.ask("REPLCONF capa eof")
        // Without this, Valkey writes an old format, and gives up at the first hash with an expiring field.
        _ = try stream.ask("REPLCONF version 9.0.0")
        if !follows { _ = try stream.ask("REPLCONF rdb-only 1") }
        job.note = ", waiting for the snapshot"
        let words = (try stream.require("PSYNC ? -1").bytes ?? []).split(separator: UInt8(ascii: " "))
        guard words.count == 3, let offset = UInt64(String(decoding: words[2], as: UTF8.self)), offset < 1 << 63 else {
            throw stream.unexpected("an unexpected reply to PSYNC")
        }
        carriedOffset = offset
        // Send heartbeats only with --follow. Otherwise the server closes the connection after sending the snapshot,
        // and writing to it would cause a reset before everything is read.
        guard follows else { return }
        var sentAt = ContinuousClock.now
        job.keepAlive = { [socket = stream.socket] in
            guard .now - sentAt >= Self.heartbeat else { return }
            sentAt = .now
            // An empty line tells a master that its replica is busy, without confirming an offset.
            try socket.send([UInt8(ascii: "\n")])
        }
    }

    private func loadSnapshot(judgesOrigin: Bool) throws {
        let spool = Spool()
        let origin = try receiveSnapshot(into: spool)
        job.note = ""
        if judgesOrigin, origin.isClusterNode { job.report([.unknownMasters]) }
        var reader = RDBReader { try spool.read() }
        try job.load(&reader)
        try job.settle()
        // Restart the silence timeout, because the server sends nothing until the snapshot is acknowledged.
        stream.socket.expectReply()
    }

    private func receiveSnapshot(into spool: Spool) throws -> RDBOrigin {
        let head = try stream.readLine()
        let endMark = head.hasPrefix("$EOF:") ? Array(head.utf8.dropFirst(5)) : nil
        guard head.first == "$", var left = endMark == nil ? UInt64(head.dropFirst()) : UInt64.max else {
            try stream.accepted(stream.readValue(after: head), "PSYNC")
            throw stream.unexpected("no snapshot")
        }
        job.note = ", verifying the snapshot"
        var reader = RDBReader { [stream, job] in
            try job.tick()
            let piece = try stream.readPiece(atMost: left)
            left -= UInt64(piece.count)
            try spool.append(piece)
            return Array(piece)
        }
        let origin = try reader.verify()
        stream.putBack(reader.unread)
        let isAtEnd = try endMark.map { try stream.readBytes($0.count) == $0 } ?? (left == 0 && reader.unread.isEmpty)
        guard isAtEnd else { throw stream.unexpected("more bytes after the end of its snapshot") }
        return origin
    }

    private func follow() throws {
        job.isFollowing = true
        job.tell("the snapshot is imported; following changes. Stop the writers, then press Ctrl-C to finish")
        let source = try RedisKeyReader(connect())
        var sourceOffset = carriedOffset
        var askedAt = ContinuousClock.now - Self.heartbeat
        var finalOffset: UInt64?
        while finalOffset.map({ carriedOffset < $0 }) ?? true {
            // After a diskless snapshot, the server starts its stream only when it gets an acknowledgement.
            try acknowledge()
            if .now - askedAt >= Self.heartbeat { (sourceOffset, askedAt) = (try source.replicationOffset(), .now) }
            let lag = sizeText(max(sourceOffset, carriedOffset) - carriedOffset)
            job.note = ", \(finalOffset == nil ? "following" : "finishing"), lag \(lag)"
            try job.tick()
            if try stream.hasInput(waits: true) { try runRound(source) }
            if finalOffset == nil, job.signals.count > 0 {
                finalOffset = try source.replicationOffset()
                job.tell("carrying over the last changes; press Ctrl-C again to give up")
            }
        }
        try acknowledge()
    }

    private func acknowledge() throws { try stream.socket.send(RedisLink.encoded("REPLCONF ACK \(carriedOffset)")) }

    private func runRound(_ source: RedisKeyReader) throws {
        let start = stream.offset
        repeat {
            try note(readCommand(), source)
        } while try stream.offset - start < Self.roundBytesMax && stream.hasInput(waits: false)
        for (database, keys) in exchange(&changedKeys, with: [:]) {
            try source.copy(Array(keys), in: database, with: job)
        }
        try job.settle()
        carriedOffset += stream.offset - start
    }

    private func readCommand() throws -> [[UInt8]] {
        guard case .array(let values) = try stream.readValue(), case let words = values.compactMap(\.bytes),
            !words.isEmpty, words.count == values.count
        else { throw stream.unexpected("something other than a command to its replica") }
        return words
    }

    private func note(_ words: [[UInt8]], _ source: RedisKeyReader) throws {
        var name: String { shownText(Array(ReplicatedCommand.text(words[0]).utf8)) }
        switch ReplicatedCommand(words, database: database) {
        case .irrelevant: break
        case .select(let selected): database = selected
        case .leftOut(let reason): job.leaveOut("the command \(name)", because: reason)
        case .transfers(let removed, let written, let target):
            if let removed, job.imports(database) { noteChange(of: removed, in: database) }
            noteChange(of: written, in: target)
        case .changesItsKeys:
            let keys = try source.keys(of: words)
            if keys.isEmpty { job.leaveOut("the command \(name)", because: "its keys are unknown") }
            for key in keys { noteChange(of: key, in: database) }
        case .replaces(let databases) where !databases.contains(where: job.imports): break
        case .replaces, .changesUnknownKeys:
            throw CtlFailure(
                .error,
                "cannot_follow",
                "Redis ran \(name), which changes keys without naming them, so the cluster now differs from it; "
                    + "delete the imported keys and import again"
            )
        }
    }

    private func noteChange(of key: [UInt8], in database: UInt64) {
        if job.storedKey(key, in: database) != nil { changedKeys[database, default: []].insert(key) }
    }
}
