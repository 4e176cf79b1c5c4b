import KVClient
import KVRedisFormat

/// Copies a master by connecting as its replica.
///
/// After the snapshot, the replication stream only tells which keys changed. No command is ever replayed, so it does
/// no harm if a part of the stream arrives twice, or if the streams of two masters overtake each other.
final class ReplicaFeed: SourceFeed {
    /// The master does not accept replicas.
    struct Refused: Error { let reply: String }

    /// A place in a replication stream.
    private struct Position {
        let id: String
        var offset: UInt64
        /// The database that the stream has selected.
        var database: UInt64
    }

    /// The maximum number of stream bytes to read in one step; this bounds the number of queued keys.
    private static let stepBytesMax: UInt64 = 1 << 20

    private let master: SourceLayout.Master
    private let queue: CopyQueue
    private let follows: Bool
    private var commandKeys: CommandKeys
    private var stream: RedisLink?
    private var snapshot: RedisSnapshot?
    /// How far the stream's keys have been queued; nil if a new snapshot is needed.
    private var position: Position?
    /// A command that has been read, but whose keys are not queued yet because the server could not be asked for them.
    private var unqueued: (words: [[UInt8]], byteCount: UInt64)?
    /// The offset up to which all changes are in the cluster.
    private var carriedOffset: UInt64 = 0
    private var mark: UInt64?
    private var attempts = CopyAttempts()

    init(_ master: SourceLayout.Master, _ queue: CopyQueue, follows: Bool) {
        (self.master, self.queue, self.follows) = (master, queue, follows)
        commandKeys = CommandKeys(queue.source.links, master.endpoint)
    }

    private var job: RedisImport { queue.job }
    var isCopying: Bool { position == nil || snapshot != nil }
    var holdsSnapshot: Bool { snapshot != nil }
    var socket: RedisSocket? { isCopying ? nil : stream?.socket }
    var hasReachedMark: Bool { lagBytes == 0 }
    var lagBytes: UInt64? { mark.map { max($0, carriedOffset) - carriedOffset } }

    func advance(mayFetchSnapshot: Bool) throws -> Bool {
        if let snapshot {
            try load(snapshot)
            return true
        }
        guard position == nil ? mayFetchSnapshot : follows else { return false }
        if let stream { return try readChanges(from: stream) }
        try connect()
        return true
    }

    func confirm() {
        guard !isCopying, let position else { return }
        carriedOffset = position.offset
        // After a diskless snapshot, the server starts its stream only when it gets an acknowledgement.
        send(RedisLink.encoded("REPLCONF ACK \(carriedOffset)"))
        if hasReachedMark { attempts.noteCaughtUp() }
    }

    func setMark() throws {
        let info = try queue.source.links.using(master.endpoint) { try $0.info("replication") }
        guard let offset = info.number("master_repl_offset") else {
            let problem = "Redis at \(master.endpoint) reports no replication offset"
            throw CtlFailure(.error, "source_protocol", "\(problem); import with --scan")
        }
        // The offsets of different histories cannot be compared.
        guard try info.currentHistory(at: master.endpoint) ?? position?.id == position?.id else { return startOver() }
        mark = offset
    }

    /// Sends an empty line, which tells a master that its replica is busy, without confirming an offset.
    func sendHeartbeat() { send([UInt8(ascii: "\n")]) }

    func prepareToFinish() {}

    /// Sends to the master; if the connection is broken, the next read reports that.
    private func send(_ bytes: [UInt8]) {
        // Without --follow, the server closes the connection after its snapshot. Writing would then cause a reset
        // before everything is read.
        if follows { try? stream?.socket.send(bytes) }
    }

    // MARK: Connecting

    private func connect() throws {
        let link = try queue.source.links.take(master.endpoint)
        unqueued = nil
        switch try requestStream(link) {
        case .continues(let id):
            guard let position else { throw link.unexpected("no snapshot") }
            guard id ?? position.id == position.id else { return startOver() }
            stream = link
            job.tell("resumed following \(master.endpoint) where its connection broke")
        case .full(let id, let offset):
            if position != nil { job.tell("\(master.endpoint) no longer has the missed changes; copying it again") }
            (position, mark, stream) = (nil, nil, link)
            defer { if !follows || self.snapshot == nil { stream = nil } }
            try attempts.begin(at: master)
            let snapshot = try RedisSnapshot(from: link, job: job)
            if queue.source.isPartial == nil, snapshot.origin.isClusterNode { job.report([.unknownMasters]) }
            self.snapshot = snapshot
            position = Position(id: id, offset: offset, database: snapshot.origin.streamDatabase)
        }
    }

    /// Asks for a new snapshot, because the master has a new history after a failover or a restart.
    ///
    /// A partial resynchronization would not be enough. The import reads current values, which can be newer than its
    /// position in the stream, so the cluster can have writes that the master has lost.
    private func startOver() {
        job.tell("\(master.endpoint) has failed over or restarted; copying it again")
        (position, mark, stream) = (nil, nil, nil)
    }

    private func requestStream(_ link: RedisLink) throws -> SyncReply {
        // Older servers refuse these options, and work without them.
        _ = try link.ask("REPLCONF capa eof capa psync2")
        // Without this, Valkey writes an old format, and gives up at the first hash with an expiring field.
        _ = try link.ask("REPLCONF version 9.0.0")
        if !follows { _ = try link.ask("REPLCONF rdb-only 1") }
        link.socket.patience = RedisSocket.silenceMax
        let start = position.map { [$0.id, "\($0.offset + 1)"] } ?? ["?", "-1"]
        let reply = try link.ask("PSYNC", start.map { Array($0.utf8) })
        if case .error(let code, let message) = reply, code == "ERR" || code == "NOPERM" {
            throw Refused(reply: "\(code) \(message.prefix { $0 != "," })")
        }
        guard let answer = SyncReply(try link.accepted(reply, "PSYNC").bytes ?? []) else {
            throw link.unexpected("an unexpected reply to PSYNC")
        }
        return answer
    }

    private func load(_ snapshot: RedisSnapshot) throws {
        let source = queue.source
        let hasMore = try snapshot.step { item in
            // A master also has the keys of slots that it is importing, or has not deleted yet. Those may be outdated.
            guard source.isCluster, let key = item.key, source.layout.owner(of: key.name) != master else {
                return try job.load(item)
            }
            if follows { queue.add(key.name, in: key.database) }
        }
        guard !hasMore else { return }
        self.snapshot = nil
        // A new snapshot does not say which libraries were deleted.
        if job.isFollowing { queue.hasStaleLibraries = true }
        queue.addKeysMissing(from: master, since: snapshot.generation)
        // Restart the silence timeout, because the server sends nothing until the snapshot is acknowledged.
        stream?.socket.expectReply()
    }

    // MARK: The stream

    private func readChanges(from link: RedisLink) throws -> Bool {
        var byteCount: UInt64 = 0
        while byteCount < Self.stepBytesMax {
            do { unqueued = try unqueued ?? Self.readCommand(link) } catch {
                stream = nil
                throw error
            }
            guard let command = unqueued else { break }
            try queueKeys(of: command.words)
            unqueued = nil
            position?.offset += command.byteCount
            byteCount += command.byteCount
        }
        return byteCount > 0
    }

    /// Reads the next command; nil if none has begun to arrive.
    private static func readCommand(_ link: RedisLink) throws -> (words: [[UInt8]], byteCount: UInt64)? {
        guard try link.hasInput(waits: false) else { return nil }
        let start = link.offset
        let values = try link.readValue().elements
        let words = values.compactMap(\.bytes)
        guard !words.isEmpty, words.count == values.count else {
            throw link.unexpected("something other than a command to its replica")
        }
        return (words, link.offset - start)
    }

    private func queueKeys(of words: [[UInt8]]) throws {
        var name: String { shownText(Array(ReplicatedCommand.text(words[0]).utf8)) }
        let database = position?.database ?? 0
        switch ReplicatedCommand(words, database: database) {
        case .irrelevant: break
        case .select(let selected): position?.database = selected
        case .changesLibraries: queue.hasStaleLibraries = true
        case .transfers(let removed, let written, let target):
            if let removed, job.scope.imports(database) { queue.add(removed, in: database) }
            queue.add(written, in: target)
        case .changesItsKeys:
            let keys = try commandKeys.keys(of: words)
            if keys.isEmpty { job.leaveOut("the command \(name)", because: "its keys are unknown") }
            for key in keys { queue.add(key, in: database) }
        case .dropsSlots(let ranges) where queue.source.isCluster: queue.add(slots: ranges.joined())
        case .replaces(let databases) where !databases.contains(where: job.scope.imports): break
        case .replaces, .dropsSlots, .changesUnknownKeys: throw CtlFailure.cannotFollow(name)
        }
    }
}
