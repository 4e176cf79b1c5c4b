import KVAccess
import KVBase
import KVRequests
import KVService

/// The parsed arguments of XREAD or XREADGROUP.
struct StreamRead: Sendable {
    /// A logged XREADGROUP ends its reply early at 4 MiB or more, which this many entries of a usual size do not reach.
    private static let loggedCountMax = 100

    let command: CollectionCommand
    /// The arguments up to and including STREAMS.
    let options: [[UInt8]]
    let keys: [[UInt8]]
    var ids: [[UInt8]]
    let group: [UInt8]?
    let countMax: Int
    let milliseconds: UInt64
    /// Whether the command runs in the leader executor, even for a single stream.
    let mayBeLong: Bool
    /// The extra requests to send if the read returns no entries; they reset the consumer's idle time.
    var notes = RequestBatch()

    init(_ command: CollectionCommand, _ parsed: StreamReadOptions, _ arguments: Arguments) {
        let words = (1..<arguments.count).map { Array(arguments[$0]) }
        (self.command, options) = (command, Array(words[..<parsed.keys.lowerBound]))
        (keys, ids) = (Array(words[parsed.keys]), Array(words[parsed.keys.upperBound...]))
        (group, countMax) = (parsed.group.map { words[$0] }, parsed.countMax)
        milliseconds = UInt64(parsed.blockMilliseconds ?? 0)
        mayBeLong = command == .xreadgroup && Self.mayExceedLoggedRead(parsed, arguments)
    }

    var spans: Bool { keys.contains { Slot(key: $0) != Slot(key: keys[0]) } }

    /// The options without BLOCK, so that the reply to XREAD may come in parts.
    var optionsWithoutBlock: [[UInt8]] {
        guard group == nil else { return options }
        return ((countMax < .max ? ["COUNT", String(countMax)] : []) + ["STREAMS"]).map { Array($0.utf8) }
    }

    /// Whether an id of XREAD is `$` or `+`, which refer to the current end of the stream.
    static func isRelative(_ id: [UInt8]) -> Bool { id.elementsEqual("$".utf8) || id.elementsEqual("+".utf8) }

    /// Whether an XREADGROUP asks for pending entries, or for many new ones.
    static func mayExceedLoggedRead(_ options: StreamReadOptions, _ arguments: Arguments) -> Bool {
        options.countMax > loggedCountMax / options.keys.count
            || options.keys.contains { !arguments[$0 + options.keys.count + 1].elementsEqual(">".utf8) }
    }
}

/// Handles XREAD and XREADGROUP with BLOCK.
///
/// The command first runs without blocking. If it finds nothing, the client waits on each stream.
struct StreamReads: CommandHandlers {
    let session: RedisSession

    private static let consumerNoteBytesMax = 256 << 10

    /// Starts a blocking XREAD or XREADGROUP.
    ///
    /// - Precondition: the arguments are valid and include the BLOCK option.
    func blockOnStreams(_ command: CollectionCommand, _ arguments: Arguments) throws(RESPError) {
        guard let options = try? StreamReadOptions(command, count: arguments.count - 1, { arguments[$0 + 1] }) else {
            throw .syntax
        }
        let keys = try session.blocking.blockingKeys(arguments, options.keys.map { $0 + 1 }).keys
        var read = StreamRead(command, options, arguments)
        let pace = session.blockingState.consumerNotes
        if read.group != nil, pace.isDue(for: read.options + keys, streamCount: keys.count, at: loop.turnTime()) {
            Self.noteConsumer(options, arguments, in: &read.notes)
        }
        session.blocking.begin(arguments) { [read] sequence in findEnds(for: read, sequence) }
    }

    /// Resolves the special ids `$` and `+` by reading the last id of each stream that uses them.
    private func findEnds(for read: StreamRead, _ sequence: UInt64) {
        let relative = read.keys.indices.filter { read.group == nil && StreamRead.isRelative(read.ids[$0]) }
        guard !relative.isEmpty else { return attempt(read, then: read, sequence) }
        var batch = RequestBatch()
        for (tag, index) in relative.enumerated() {
            session.blocking.addRequest(.xlast, [read.keys[index]], to: &batch, tag: UInt64(tag))
        }
        submit(batch, for: sequence) { replies in
            var (first, later) = (read, read)
            for (index, reply) in zip(relative, replies) {
                later.ids[index] = (try? CollectionResult(reply))?.bytes ?? []
                if read.ids[index] == Array("$".utf8) { first.ids[index] = later.ids[index] }
            }
            // If every id is `$`, there is nothing to read yet.
            let isAtEnds = read.ids.allSatisfy { $0.elementsEqual("$".utf8) }
            if isAtEnds { wait(for: later, sequence) } else { attempt(first, then: later, sequence) }
        }
    }

    /// The request that reads all streams from one state, without blocking.
    private func request(for read: StreamRead) -> RequestBatch {
        var batch = RequestBatch()
        let (words, spans) = (read.optionsWithoutBlock + read.keys + read.ids, read.spans)
        session.blocking.addRequest(read.command, words, to: &batch, spans: spans || read.mayBeLong)
        if spans, service.shardLayout.needsCoordinator(for: read.keys.lazy.map { Slot(key: $0) }) {
            batch.coordinateLast()
        }
        return batch
    }

    private func attempt(_ first: StreamRead, then later: StreamRead, _ sequence: UInt64) {
        // A group's read takes new entries, so a client that may have left goes to the wait, which ends at once.
        if session.reader.inputHasEnded, first.group != nil, first.ids.allSatisfy({ $0.elementsEqual(">".utf8) }) {
            return wait(for: later, sequence)
        }
        session.pipeline.gather(request(for: first), from: service) { result in
            guard (try? result.get())?[0].isEmptyHanded == true else {
                return answer(first, with: result.map { $0[0] }, sequence)
            }
            if !first.notes.items.isEmpty {
                service.submit(first.notes, to: session)
                session.blockingState.consumerNotes.noteSent(for: first.options + first.keys, at: loop.turnTime())
            }
            wait(for: later, sequence)
        }
    }

    /// Answers with the result of `request(for:)`, in parts if it is long.
    private func answer(_ read: StreamRead, with result: Result<OwnedReply, ServiceError>, _ sequence: UInt64) {
        let isAwaited = !session.isClosed && session.replies.contains(sequence)
        switch result {
        case .success(let first) where first.integer != 0 && isAwaited:
            session.blocking.leave(sequence)
            session.replies[sequence].shape = .result
            session.replies.expectParts(of: sequence, from: Slot(key: read.keys[0]))
            first.lend { session.replies.receive(sequence << 20, $0) }
        case .failure(let error) where error.code == .tooLarge && read.group == nil && read.spans && isAwaited:
            session.blocking.leave(sequence)
            session.replies.sendInParts(sequence, LongStreamRead(read, for: session, isRESP3: isRESP3))
        default: session.blocking.endBlocking(sequence, result.map { $0 }, Blocking.writeAsResult)
        }
    }

    private func wait(for read: StreamRead, _ sequence: UInt64) {
        var batch = RequestBatch()
        let sources = zip(read.keys, read.ids).map { key, id in
            batch.removeAll()
            session.blocking.addRequest(.xready, read.group.map { [key, id, $0] } ?? [key, id], to: &batch)
            session.blocking.addRequest(read.command, read.options + [key, id], to: &batch, spans: read.mayBeLong)
            return BlockingRequest.Source(key: key, batch)
        }
        session.blocking.wait(for: sources, milliseconds: read.milliseconds, endsWithProbeError: read.group != nil) {
            result in
            // Continue in a later task, because the wait may end while an entry is being applied.
            switch result {
            case .failure(let error) where error.code == .tooLarge && !session.isClosed:
                // Nothing was done, and a read that does not block may have a longer reply.
                loop.eventLoop.execute { attempt(read, then: read, sequence) }
            case .success(let woken?) where read.group == nil && read.keys.count > 1:
                loop.eventLoop.execute { readAll(read, wokenBy: woken, sequence) }
            default: session.blocking.endBlocking(sequence, result, Blocking.writeAsResult)
            }
        }
    }

    /// Answers a woken XREAD with the entries of all its streams.
    ///
    /// A leader reads only the streams of its own group, and one of an earlier release reads only one stream. A client
    /// keeps `$` for each stream that the reply omits, and would never see that stream's entries.
    private func readAll(_ read: StreamRead, wokenBy woken: OwnedReply, _ sequence: UInt64) {
        let found = Self.firstIDs(in: woken) ?? [:]
        guard found.count < read.keys.count else { return answer(read, with: .success(woken), sequence) }
        session.pipeline.gather(request(for: read), from: service) { result in
            var best = result.map { $0[0] }
            // If entries are gone by now, or the read fails, the client still gets those that woke it.
            switch best {
            case .success(let all):
                if let ids = Self.firstIDs(in: all), found.contains(where: { ids[$0.key] != $0.value }) {
                    best = .success(woken)
                }
            case .failure(let error): if error.code != .tooLarge { best = .success(woken) }
            }
            answer(read, with: best, sequence)
        }
    }

    /// The id of each stream's first entry in a reply, by key; nil if the reply has further parts.
    private static func firstIDs(in reply: OwnedReply) -> [[UInt8]: [UInt8]]? {
        guard let result = try? CollectionResult(reply) else { return nil }
        var ids: [[UInt8]: [UInt8]] = [:]
        for row in result.values ?? [] {
            guard let key = row.values?.first?.bytes else { continue }
            ids[key] = row.values?.last?.values?.first?.values?.first?.bytes
        }
        return ids
    }

    /// Lets the last command, an XREAD of several slots, send its reply in parts if the reply turns out to be long.
    func allowLongReply(_ options: StreamReadOptions, _ arguments: Arguments) {
        let slot = Slot(key: arguments[options.keys.lowerBound + 1])
        guard options.keys.contains(where: { Slot(key: arguments[$0 + 1]) != slot }) else { return }
        let (sequence, detail) = (session.replies.tail - 1, Aggregate(parts: 1, keepsValues: false))
        (detail.convert, detail.streamRead) = (Blocking.writeAsResult, StreamRead(.xread, options, arguments))
        (session.replies[sequence].shape, session.replies[aggregateOf: sequence]) = (.converted, detail)
    }

    /// Submits a batch, and passes its replies to `next` on the event loop.
    ///
    /// Any failure ends the command instead.
    private func submit(_ batch: RequestBatch, for sequence: UInt64, _ next: @escaping @Sendable ([OwnedReply]) -> Void)
    {
        let sink = GatheringSink(count: batch.items.count) { results in
            loop.eventLoop.execute {
                do throws(ServiceError) {
                    next(try results.map { result throws(ServiceError) in try result.get() })
                } catch {
                    session.blocking.endBlocking(sequence, .failure(error), Blocking.writeAsResult)
                }
            }
        }
        service.submit(batch, to: sink)
    }

    // MARK: Idle consumers

    // An XREADGROUP that finds no entry does not update the consumer's last-seen time. This behavior cannot be changed,
    // because a logged command must have the same effect in all versions. We therefore also send an XCLAIM for the
    // impossible id 0-0, which does update the time.

    /// A tag that matches no reply slot, so the replies are dropped.
    private static let unansweredTag = UInt64.max

    /// Adds requests that reset the consumer's idle time, but only for an XREADGROUP whose ids are all `>`.
    static func noteConsumer(_ options: StreamReadOptions, _ arguments: Arguments, in batch: inout RequestBatch) {
        guard let group = options.group,
            options.keys.allSatisfy({ arguments[$0 + options.keys.count + 1].elementsEqual(">".utf8) })
        else { return }
        let rest = [Array(arguments[group + 1]), Array(arguments[group + 2]), Array("0".utf8), Array("0-0".utf8)]
        // Each request repeats the group and consumer names, so the number of requests is capped to bound their total
        // size.
        let countMax = consumerNoteBytesMax / (rest[0].count + rest[1].count + 64)
        for key in options.keys.prefix(countMax) {
            batch.collection(.xclaim, [Array(arguments[key + 1])] + rest, tag: unansweredTag)
        }
    }
}
