import KVBase
import KVRequests

// These implementations of XREAD and XREADGROUP never block. If a reply would be too long, it is cut short, and the
// next call returns the remaining entries.

/// One stream of XREAD or XREADGROUP.
private struct StreamSource {
    let stream: StoredStream
    /// The id after which reading starts.
    ///
    /// It is nil if the argument was `>`, which selects the entries that were not yet delivered to the group.
    let after: StreamID?
}

extension CommandRun {
    /// XREAD and XREADGROUP.
    func readStreams() throws {
        let options = try readOptions()
        let sources = try options.keys.compactMap { try source(at: $0, options) }
        var (streamCount, entryCount) = (0, 0)
        try replyWithHeader {
            for source in sources {
                let start = result.count
                reply(.row)
                try reply(key: source.stream.records.key)
                var count: Int?
                try replyWithHeader {
                    count = try read(source, options, after: entryCount)
                    return [.array(count ?? 0)]
                }
                if let count {
                    (streamCount, entryCount) = (streamCount + 1, entryCount + count)
                } else {
                    result.removeLast(result.count - start)
                }
            }
            return [streamCount == 0 ? .nullArray : .table(streamCount)]
        }
    }

    private func readOptions() throws -> StreamReadOptions {
        let ends = arguments.reduce(into: [0]) { $0.append($0[$0.count - 1] + $1.count) }
        return try Array(arguments.joined()).withUnsafeBytes { bytes in
            try StreamReadOptions(command, count: arguments.count) {
                UnsafeRawBufferPointer(rebasing: bytes[ends[$0]..<ends[$0 + 1]])
            }
        }
    }

    /// Validates one stream key and its id argument; returns nil if the command is XREAD and the key does not exist.
    private func source(at index: Int, _ options: StreamReadOptions) throws -> StreamSource? {
        let (key, text) = (arguments[index], arguments[index + options.keys.count])
        let stream = try stream(key)
        guard let group = options.group else {
            let after = try position(text, in: stream)
            return stream.map { StreamSource(stream: $0, after: after) }
        }
        guard let stream, try stream.group(arguments[group]) != nil else {
            throw ServiceError.noKeyOrGroup(key, arguments[group], isReading: true)
        }
        if text.matches("$") || text.matches("+") {
            throw ServiceError.refused(
                "The \(text.text) ID is meaningless in the context of XREADGROUP: you want to read the history of this "
                    + "consumer by specifying a proper ID, or use the > ID to get new messages. The \(text.text) ID "
                    + "would just return an empty result set."
            )
        }
        let after = text.matches(">") ? .max : try streamID(text)
        return StreamSource(stream: stream, after: after == .max ? nil : after)
    }

    /// The id after which XREAD starts.
    private func position(_ text: Bytes, in stream: StoredStream?) throws -> StreamID {
        if text.matches("$") { return stream?.state.lastID ?? .zero }
        if text.matches("+") { return try stream?.lastEntry()?.id.previous ?? .zero }
        guard !text.matches(">") else {
            throw ServiceError.refused(
                "The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option."
            )
        }
        return try streamID(text)
    }

    /// Adds one stream's entries to the reply, and returns how many were added.
    ///
    /// Returns nil if the stream must be omitted from the reply.
    private func read(_ source: StreamSource, _ options: StreamReadOptions, after earlier: Int) throws -> Int? {
        let stream = source.stream
        guard let index = options.group else {
            let ranks = try stream.entries(after: source.after ?? .max).prefix(options.countMax)
            let count = try replyWithEntries(ranks, of: stream, after: earlier).count
            return count > 0 ? count : nil
        }
        // Reopen the stream: if the command lists this key twice, the first read may have changed its state.
        let current = try StoredStream(stream.records)
        guard let group = try current.group(arguments[index]) else { return nil }
        var consumer = try consumer(arguments[index + 1], of: group, in: current)
        let wanted = min(options.countMax, StreamFormat.deliveriesMax - earlier)
        let count: Int
        if let after = source.after {
            let owned = try current.ranks(consumer.ownedPrefix, from: after.next)
            guard !owned.isEmpty else { return 0 }
            count = try deliverAgain(owned.prefix(wanted), of: current, after: earlier)
        } else {
            let ranks = try current.entries(after: group.lastID).prefix(wanted)
            let ids = try replyWithEntries(ranks, of: current, after: earlier)
            try deliver(ids, of: current, group, to: options.expectsAcknowledgement ? consumer : nil)
            if options.expectsAcknowledgement { consumer.activeAt = current.now }
            count = ids.count
        }
        // If nothing was delivered, do not write the consumer's record. The RESP server updates `seenAt` with a
        // separate request in that case.
        guard count > 0 else { return nil }
        consumer.seenAt = current.now
        try current.put(consumer)
        return count
    }

    /// Replies with as many entries as fit, and returns their ids.
    private func replyWithEntries(_ ranks: Range<Int>, of stream: StoredStream, after earlier: Int) throws -> [StreamID]
    {
        var ids: [StreamID] = []
        try stream.visit(ranks) { (entry: StreamEntry) in
            guard hasRoom(for: entry, after: earlier + ids.count) else { return false }
            try reply(entry: entry)
            ids.append(entry.id)
            return true
        }
        return ids
    }

    /// Advances the group past `ids`.
    ///
    /// If `consumer` is given, the entries become pending for that consumer.
    private func deliver(
        _ ids: [StreamID],
        of stream: StoredStream,
        _ old: ConsumerGroup,
        to consumer: Consumer?
    ) throws {
        guard !ids.isEmpty else { return }
        var group = old
        let progress = try StreamProgress(stream)
        for id in ids { progress.advance(&group, to: id) }
        try stream.put(group)
        guard let consumer else { return }
        // Undelivered entries are normally not pending, but they can be after XGROUP SETID or XCLAIM FORCE.
        let mayBePending = try !stream.ranks(group.pendingPrefix, from: ids[0]).isEmpty
        for id in ids {
            let pending = mayBePending ? try stream.pending(id, in: group) : nil
            try stream.assign(id, to: consumer, at: stream.now, deliveries: 1, old: pending)
        }
    }

    /// Adds a consumer's pending entries to the reply until the reply is full, and returns the number of entries added.
    private func deliverAgain(_ ranks: Range<Int>, of stream: StoredStream, after earlier: Int) throws -> Int {
        var count = 0
        for owned in try stream.all(ranks, as: OwnedEntry.self) {
            let entry = try stream.entry(owned.id)
            guard hasRoom(for: entry, after: earlier + count) else { break }
            count += 1
            guard entry != nil else {
                reply(.array(2))
                try reply(id: owned.id)
                reply(.nullArray)
                continue
            }
            try reply(entry: entry)
            var pending = try stream.pending(owned)
            (pending.deliveredAt, pending.deliveries) = (stream.now, pending.deliveries.incremented)
            try stream.put(pending)
        }
        return count
    }

    /// Tells a blocked client whether reading would find anything; see `CollectionCommand.xready`.
    func countReadyEntries() throws {
        let stream = try stream(arguments[0])
        guard arguments.count > 2 else {
            let id = try streamID(arguments[1])
            return reply(try stream?.entries(after: id).isEmpty == false)
        }
        guard let stream, let group = try stream.group(arguments[2]) else {
            throw ServiceError.noKeyOrGroup(arguments[0], arguments[2], isReading: true)
        }
        reply(try stream.entries(after: group.lastID).count)
    }
}
