import KVBase
package import KVRequests

extension ServiceError {
    /// Tells the leader executor to run an XREADGROUP again with `CommandContext.logsRows`.
    package static var exceedsLoggedRead: ServiceError {
        ServiceError(.tooLarge, "the entries are too many for one logged read, so nothing was done: lower COUNT")
    }
}

/// One stream of XREAD or XREADGROUP.
private struct StreamSource {
    let stream: StoredStream
    /// The id after which reading starts.
    ///
    /// It is nil if the argument was `>`, which selects the entries that were not yet delivered to the group.
    let after: StreamID?
}

/// Answers XREAD and XREADGROUP, and never blocks.
///
/// A logged command ends its reply at the limits in `StreamFormat`, as it does in every release. A read that may exceed
/// them therefore runs outside the log, or in the leader executor, which then logs the changed rows instead.
struct StreamReadRun {
    let run: CommandRun

    private var arguments: CallArguments { run.arguments }

    func answer() throws {
        let options = try readOptions()
        let sources = try options.keys.compactMap { try source(at: $0, options) }
        if options.group == nil, run.workspace.context.stopsAtDamage { return try list(sources, options) }
        var (streamCount, entryCount) = (0, 0)
        try run.replyWithHeader {
            for source in sources {
                let start = run.result.count
                run.reply(.row)
                try run.reply(key: source.stream.records.key)
                var count: Int?
                try run.replyWithHeader {
                    count = try read(source, options, after: entryCount)
                    return [.array(count ?? 0)]
                }
                if let count {
                    (streamCount, entryCount) = (streamCount + 1, entryCount + count)
                } else {
                    run.result.removeLast(run.result.count - start)
                }
            }
            return [streamCount == 0 ? .nullArray : .table(streamCount)]
        }
    }

    /// Answers an XREAD that is not logged with all entries.
    private func list(_ sources: [StreamSource], _ options: StreamReadOptions) throws {
        let streams = try sources.compactMap { source -> Listing? in
            let ranks = try source.stream.entries(after: source.after ?? .max).prefix(options.countMax)
            return ranks.isEmpty ? nil : Listing(key: source.stream.records.key, columns: .entries, ranks: ranks)
        }
        run.reply(streams.isEmpty ? .nullArray : .table(streams.count))
        // With BLOCK, the reply goes to a waiting client's node, which takes only one part.
        if options.blockMilliseconds != nil { return try emitWhole(streams) }
        try emit(streams: streams)
    }

    private func emitWhole(_ streams: [Listing]) throws {
        for listing in streams {
            let stream = try begin(listing)
            try stream.forEach(listing.ranks) { (entry: StreamEntry) in try run.reply(entry: entry) }
        }
    }

    /// Writes streams of XREAD until they end or this part of the reply is full.
    func emit(streams: [Listing]) throws {
        for (position, listing) in streams.enumerated() {
            let stream = try begin(listing)
            if run.result.count < run.workspace.context.partBytes {
                try run.emit(listing, of: stream.records)
            } else {
                run.rest = listing
            }
            guard run.rest != nil else { continue }
            run.rest?.laterStreams = Array(streams[(position + 1)...])
            return
        }
    }

    private func begin(_ listing: Listing) throws -> StoredStream {
        guard let collection = try run.read(listing.key, .stream) else { throw DecodingError.inconsistent("no key") }
        run.reply(.row)
        try run.reply(key: listing.key)
        run.reply(.array(listing.ranks.count))
        return try StoredStream(collection)
    }

    /// The size at which a reply ends early.
    ///
    /// New entries end at the limits of an atomic request instead of failing, because the next call gets the rest. An
    /// error would stop a consumer with a backlog for good.
    private func extent(ofNewEntries areNew: Bool, consumer: Bytes) -> (bytes: Int, count: Int) {
        let logged = (bytes: StreamFormat.replyBytesMax, count: StreamFormat.deliveriesMax)
        guard run.workspace.context.logsRows else { return logged }
        guard areNew else { return (.max, .max) }
        // Each delivery adds two records, one of which has the consumer's name.
        let granted = run.workspace.allowance.bytes
        return (max(logged.bytes, granted - 4_096), max(logged.count, granted / (128 + 2 * consumer.count)))
    }

    /// Refuses a reply that would end early, if the command is only being tried.
    private func noteEarlyEnd(ofNewEntries areNew: Bool) throws {
        let context = run.workspace.context
        guard context.isTrial, !context.logsRows else { return }
        if context.stopsAtDamage { throw ServiceError.exceedsLoggedRead }
        // The command is part of a request that is logged whole, such as one in a session.
        if !areNew { throw ServiceError.exceedsLoggedRead }
    }

    private func readOptions() throws -> StreamReadOptions {
        let ends = arguments.reduce(into: [0]) { $0.append($0[$0.count - 1] + $1.count) }
        return try Array(arguments.joined()).withUnsafeBytes { bytes in
            try StreamReadOptions(run.command, count: arguments.count) {
                UnsafeRawBufferPointer(rebasing: bytes[ends[$0]..<ends[$0 + 1]])
            }
        }
    }

    /// Validates one stream key and its id argument; returns nil if the command is XREAD and the key does not exist.
    private func source(at index: Int, _ options: StreamReadOptions) throws -> StreamSource? {
        let (key, text) = (arguments[index], arguments[index + options.keys.count])
        let stream = try run.stream(key)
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
        let after = text.matches(">") ? .max : try run.streamID(text)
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
        return try run.streamID(text)
    }

    /// Adds one stream's entries to the reply, and returns how many were added.
    ///
    /// Returns nil if the stream must be omitted from the reply.
    private func read(_ source: StreamSource, _ options: StreamReadOptions, after earlier: Int) throws -> Int? {
        let stream = source.stream
        guard let index = options.group else {
            let ranks = try stream.entries(after: source.after ?? .max).prefix(options.countMax)
            let count = try replyWithEntries(ranks, of: stream, after: earlier, bytesMax: StreamFormat.replyBytesMax)
                .count
            if count < ranks.count { try noteEarlyEnd(ofNewEntries: false) }
            return count > 0 ? count : nil
        }
        // Reopen the stream: if the command lists this key twice, the first read may have changed its state.
        let current = try StoredStream(stream.records)
        guard let group = try current.group(arguments[index]) else { return nil }
        var consumer = try run.consumer(arguments[index + 1], of: group, in: current)
        let extent = extent(ofNewEntries: source.after == nil, consumer: arguments[index + 1])
        let countMax = max(0, extent.count - earlier)
        let count: Int
        if let after = source.after {
            let owned = try current.ranks(consumer.ownedPrefix, from: after.next).prefix(options.countMax)
            guard !owned.isEmpty else { return 0 }
            if owned.count > countMax { try noteEarlyEnd(ofNewEntries: false) }
            count = try deliverAgain(owned.prefix(countMax), of: current, after: earlier, bytesMax: extent.bytes)
            if count < owned.count { try noteEarlyEnd(ofNewEntries: false) }
        } else {
            let ranks = try current.entries(after: group.lastID).prefix(options.countMax)
            if ranks.count > countMax { try noteEarlyEnd(ofNewEntries: true) }
            let ids = try replyWithEntries(ranks.prefix(countMax), of: current, after: earlier, bytesMax: extent.bytes)
            if ids.count < ranks.count { try noteEarlyEnd(ofNewEntries: true) }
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
    private func replyWithEntries(
        _ ranks: Range<Int>,
        of stream: StoredStream,
        after earlier: Int,
        bytesMax: Int
    ) throws -> [StreamID] {
        var ids: [StreamID] = []
        try stream.visit(ranks) { (entry: StreamEntry) in
            guard run.hasRoom(for: entry, after: earlier + ids.count, bytesMax: bytesMax) else { return false }
            try run.reply(entry: entry)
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
    private func deliverAgain(
        _ ranks: Range<Int>,
        of stream: StoredStream,
        after earlier: Int,
        bytesMax: Int
    ) throws -> Int {
        var count = 0
        for owned in try stream.all(ranks, as: OwnedEntry.self) {
            let entry = try stream.entry(owned.id)
            guard run.hasRoom(for: entry, after: earlier + count, bytesMax: bytesMax) else { break }
            count += 1
            guard entry != nil else {
                run.reply(.array(2))
                try run.reply(id: owned.id)
                run.reply(.nullArray)
                continue
            }
            try run.reply(entry: entry)
            var pending = try stream.pending(owned)
            (pending.deliveredAt, pending.deliveries) = (stream.now, pending.deliveries.incremented)
            try stream.put(pending)
        }
        return count
    }

    /// Tells a blocked client whether reading would find anything; see `CollectionCommand.xready`.
    func countReadyEntries() throws {
        let stream = try run.stream(arguments[0])
        guard arguments.count > 2 else {
            let id = try run.streamID(arguments[1])
            return run.reply(try stream?.entries(after: id).isEmpty == false)
        }
        guard let stream, let group = try stream.group(arguments[2]) else {
            throw ServiceError.noKeyOrGroup(arguments[0], arguments[2], isReading: true)
        }
        run.reply(try stream.entries(after: group.lastID).count)
    }
}
