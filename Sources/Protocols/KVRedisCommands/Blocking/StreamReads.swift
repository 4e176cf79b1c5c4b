import KVAccess
import KVBase
import KVRequests
import KVService

/// The parsed arguments of XREAD or XREADGROUP.
private struct StreamRead: Sendable {
    let command: CollectionCommand
    /// The arguments up to and including STREAMS.
    let options: [[UInt8]]
    let keys: [[UInt8]]
    var ids: [[UInt8]]
    let spans: Bool
    let group: [UInt8]?
    let milliseconds: UInt64
    /// The extra requests to send if the read returns no entries; they reset the consumer's idle time.
    var notes = RequestBatch()

    /// Whether the id at `index` is `$` or `+`, which refer to the current end of the stream.
    func isRelative(_ index: Int) -> Bool {
        command == .xread && (ids[index] == Array("$".utf8) || ids[index] == Array("+".utf8))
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
        let words = (1..<arguments.count).map { Array(arguments[$0]) }
        let (keys, spans) = try session.blocking.blockingKeys(arguments, options.keys.map { $0 + 1 })
        var read = StreamRead(
            command: command,
            options: Array(words[..<options.keys.lowerBound]),
            keys: keys,
            ids: Array(words[options.keys.upperBound...]),
            spans: spans,
            group: options.group.map { words[$0] },
            milliseconds: UInt64(options.blockMilliseconds ?? 0)
        )
        let pace = session.blockingState.consumerNotes
        if read.group != nil, pace.isDue(for: read.options + keys, streamCount: keys.count, at: loop.turnTime()) {
            Self.noteConsumer(options, arguments, in: &read.notes)
        }
        session.blocking.begin(arguments) { [read] sequence in findEnds(for: read, sequence) }
    }

    /// Resolves the special ids `$` and `+` by reading the last id of each stream that uses them.
    private func findEnds(for read: StreamRead, _ sequence: UInt64) {
        let relative = read.keys.indices.filter(read.isRelative)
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
        session.blocking.addRequest(read.command, read.options + read.keys + read.ids, to: &batch, spans: read.spans)
        if read.spans, service.shardLayout.needsCoordinator(for: read.keys.lazy.map { Slot(key: $0) }) {
            batch.coordinateLast()
        }
        return batch
    }

    private func attempt(_ first: StreamRead, then later: StreamRead, _ sequence: UInt64) {
        submit(request(for: first), for: sequence) { replies in
            guard replies[0].isEmptyHanded else {
                return session.blocking.endBlocking(sequence, .success(replies[0]), Blocking.writeAsResult)
            }
            if !first.notes.items.isEmpty {
                service.submit(first.notes, to: session)
                session.blockingState.consumerNotes.noteSent(for: first.options + first.keys, at: loop.turnTime())
            }
            wait(for: later, sequence)
        }
    }

    private func wait(for read: StreamRead, _ sequence: UInt64) {
        var batch = RequestBatch()
        let sources = zip(read.keys, read.ids).map { key, id in
            batch.removeAll()
            session.blocking.addRequest(.xready, read.group.map { [key, id, $0] } ?? [key, id], to: &batch)
            session.blocking.addRequest(read.command, read.options + [key, id], to: &batch)
            return BlockingRequest.Source(key: key, batch)
        }
        session.blocking.wait(for: sources, milliseconds: read.milliseconds, endsWithProbeError: read.group != nil) {
            result in
            guard read.group == nil, read.keys.count > 1, case .success(let woken?) = result else {
                return session.blocking.endBlocking(sequence, result, Blocking.writeAsResult)
            }
            // Continue in a later task, because the wait may end while an entry is being applied.
            loop.eventLoop.execute { readAll(read, wokenBy: woken, sequence) }
        }
    }

    /// Answers a woken XREAD with the entries of all its streams.
    ///
    /// A client keeps `$` for each stream that the reply omits, and would never see that stream's entries. A consumer
    /// group has no such problem, because it stores the positions.
    private func readAll(_ read: StreamRead, wokenBy woken: OwnedReply, _ sequence: UInt64) {
        session.pipeline.gather(request(for: read), from: service) { result in
            // If the entries are gone by now, or the read fails, the client still gets those that woke it.
            let all = (try? result.get())?.first { !$0.isEmptyHanded }
            session.blocking.endBlocking(sequence, .success(all ?? woken), Blocking.writeAsResult)
        }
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
