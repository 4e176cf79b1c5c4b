import KVBase
import KVRequests

// XINFO.

extension CommandRun {
    /// XINFO STREAM.
    func describeStream() throws {
        let stream = try existingStream()
        let countMax = try fullCountMax()
        let (entries, first) = (try stream.entries(), try stream.firstEntry())
        // kv has no radix tree, but tools estimate size from these fields. Report the block count that Redis would
        // have.
        let blocks = (entries.count + StreamFormat.blockEntriesDefault - 1) / StreamFormat.blockEntriesDefault
        reply(.map(countMax == nil ? 10 : 9))
        try field("length").reply(entries.count)
        try field("radix-tree-keys").reply(blocks)
        try field("radix-tree-nodes").reply(blocks + 1)
        try field("last-generated-id").reply(id: stream.state.lastID)
        try field("max-deleted-entry-id").reply(id: stream.state.lastDeletedID)
        try field("entries-added").reply(count: stream.state.addedCount)
        try field("recorded-first-entry-id").reply(id: first?.id ?? .zero)
        guard let countMax else {
            try field("groups").reply(stream.ranks(StreamSection.group.prefix()).count)
            try field("first-entry").reply(entry: first)
            return try field("last-entry").reply(entry: stream.lastEntry())
        }
        try field("entries").replyWithEach(entries.prefix(countMax), of: stream) { (entry: StreamEntry) in
            try reply(entry: entry)
        }
        let progress = try StreamProgress(stream)
        try field("groups").replyWithEach(stream.ranks(StreamSection.group.prefix()), of: stream) {
            try describeFully($0, of: stream, progress, countMax: countMax)
        }
    }

    /// Parses `FULL [COUNT n]`, and returns the maximum length of each list in the reply; nil without FULL.
    private func fullCountMax() throws -> Int? {
        guard arguments.count > 1 else { return nil }
        guard arguments[1].matches("FULL"), arguments.count == 2 || (arguments.count == 4 && isOption(2, "COUNT"))
        else {
            throw ServiceError.subcommandSyntax(command)
        }
        let count = arguments.count == 4 ? try integer(3) : -1
        return count < 0 ? 10 : count == 0 ? .max : count
    }

    private func describeFully(
        _ group: ConsumerGroup,
        of stream: StoredStream,
        _ progress: StreamProgress,
        countMax: Int
    ) throws {
        let ranks = try stream.ranks(group.pendingPrefix)
        reply(.map(7))
        try field("name").reply(group.name)
        try describePosition(of: group, progress)
        try field("pel-count").reply(ranks.count)
        try field("pending").replyWithEach(ranks.prefix(countMax), of: stream) { try describe($0, withConsumer: true) }
        try field("consumers").replyWithEach(stream.ranks(group.consumersPrefix), of: stream) { (consumer: Consumer) in
            let owned = try stream.ranks(consumer.ownedPrefix)
            reply(.map(5))
            try field("name").reply(consumer.name)
            try field("seen-time").reply(Self.moment(consumer.seenAt))
            try field("active-time").reply(consumer.activeAt == 0 ? .integer(-1) : Self.moment(consumer.activeAt))
            try field("pel-count").reply(owned.count)
            try field("pending").replyWithEach(owned.prefix(countMax), of: stream) { (entry: OwnedEntry) in
                try describe(stream.pending(entry), withConsumer: false)
            }
        }
    }

    private func describe(_ pending: PendingEntry, withConsumer: Bool) throws {
        reply(.array(withConsumer ? 4 : 3))
        try reply(id: pending.id)
        if withConsumer { try reply(pending.consumerName) }
        reply(Self.moment(pending.deliveredAt))
        reply(count: pending.deliveries)
    }

    private func describePosition(of group: ConsumerGroup, _ progress: StreamProgress) throws {
        try field("last-delivered-id").reply(id: group.lastID)
        try field("entries-read").reply(count: group.readCount)
        try field("lag").reply(count: progress.lag(of: group))
    }

    /// XINFO GROUPS.
    func describeGroups() throws {
        let stream = try existingStream()
        let progress = try StreamProgress(stream)
        try replyWithEach(stream.ranks(StreamSection.group.prefix()), of: stream) { (group: ConsumerGroup) in
            reply(.map(6))
            try field("name").reply(group.name)
            try field("consumers").reply(stream.ranks(group.consumersPrefix).count)
            try field("pending").reply(stream.ranks(group.pendingPrefix).count)
            try describePosition(of: group, progress)
        }
    }

    /// XINFO CONSUMERS.
    func describeConsumers() throws {
        let stream = try existingStream()
        try replyWithEach(stream.ranks(namedGroup(of: stream).consumersPrefix), of: stream) { (consumer: Consumer) in
            reply(.map(4))
            try field("name").reply(consumer.name)
            try field("pending").reply(stream.ranks(consumer.ownedPrefix).count)
            try field("idle").reply(count: max(0, stream.now - consumer.seenAt))
            try field("inactive").reply(count: consumer.activeAt == 0 ? -1 : max(0, stream.now - consumer.activeAt))
        }
    }

    private func existingStream() throws -> StoredStream {
        guard let stream = try stream(arguments[0]) else { throw ServiceError.noSuchKey }
        return stream
    }

    /// Replies with the name of a map's field; the value must follow.
    private func field(_ name: String) throws -> CommandRun {
        try reply(Bytes(text: name))
        return self
    }

    private func replyWithEach<Record: StreamRecord>(
        _ ranks: Range<Int>,
        of stream: StoredStream,
        _ body: (Record) throws -> Void
    ) throws {
        reply(.array(ranks.count))
        try stream.forEach(ranks, body)
    }

    private static func moment(_ milliseconds: Int64) -> ResultToken { .moment(milliseconds: UInt64(milliseconds)) }
}
