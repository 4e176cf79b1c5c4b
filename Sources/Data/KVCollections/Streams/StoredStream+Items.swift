import KVBase
import KVRequests

// Exports a whole stream as items, imports it from items, and verifies its consistency.

extension StoredStream {
    /// The number of items in an export of this stream.
    ///
    /// `OwnedEntry` records are not counted, because they can be rebuilt from the pending entries.
    func itemCount() throws -> Int { try records.count - ranks(StreamSection.owned.prefix()).count }

    /// Visits items, starting at `cursor`, until `body` returns false.
    ///
    /// Returns the next cursor, or 0 at the end.
    func visitItems(from cursor: UInt64, _ body: (StreamItem) throws -> Bool) throws -> UInt64 {
        let owned = try ranks(StreamSection.owned.prefix())
        var rank = min(Int(clamping: cursor), records.count)
        var names: [UInt64: Bytes] = [:]
        if rank < owned.lowerBound { for group in try groups() { names[group.number] = group.name } }
        var wantsMore = true
        for part in [0..<owned.lowerBound, owned.upperBound..<records.count] where wantsMore {
            rank = max(rank, part.lowerBound)
            try records.visit(rank..<max(rank, part.upperBound)) { element in
                wantsMore = try body(item(element.member, groups: names))
                rank += 1
                return wantsMore
            }
        }
        return rank < records.count ? UInt64(rank) : 0
    }

    private func item(_ record: Bytes, groups: [UInt64: Bytes]) throws -> StreamItem {
        func name(_ group: UInt64) throws -> Bytes {
            guard let name = groups[group] else { throw DecodingError.inconsistent("a record without its group") }
            return name
        }
        switch record.first.flatMap(StreamSection.init) {
        case .state:
            return .state(lastID: state.lastID, lastDeletedID: state.lastDeletedID, addedCount: state.addedCount)
        case .group:
            let group = try ConsumerGroup(record: record)
            return .group(group.name, lastID: group.lastID, readCount: group.readCount)
        case .consumer:
            let found = try Consumer(record: record)
            return .consumer(found.name, group: try name(found.group), seenAt: found.seenAt, activeAt: found.activeAt)
        case .pending:
            let pending = try PendingEntry(record: record)
            return .pending(
                pending.id,
                group: try name(pending.group),
                consumer: pending.consumerName,
                deliveredAt: pending.deliveredAt,
                deliveries: pending.deliveries
            )
        case .entry:
            let entry = try StreamEntry(record: record)
            return .entry(entry.id, fields: try entry.fields())
        case .owned, nil: throw DecodingError.inconsistent("a record of an unknown kind")
        }
    }

    /// Adds or overwrites items, given as alternating members and values.
    ///
    /// Loading is idempotent and works in any order.
    func load(_ values: Slice<CallArguments>) throws {
        for index in stride(from: values.startIndex, to: values.endIndex, by: 2) {
            try workspace.hold(values[index + 1].count)
            guard let item = StreamItem(member: values[index], value: values[index + 1]) else {
                let number = (index - values.startIndex) / 2 + 1
                throw ServiceError.refused("item \(number) of the stream is malformed: use items that an export wrote")
            }
            try store(item)
        }
        let (length, lastID) = (Int64(try entries().count), try lastEntry()?.id ?? .zero)
        try changeState { state in
            state.addedCount = max(state.addedCount, length)
            state.lastID = max(state.lastID, lastID, state.lastDeletedID)
        }
    }

    private func store(_ item: StreamItem) throws {
        switch item {
        case .entry(let id, let fields): try put(StreamEntry(id, fields: fields))
        case .state(let last, let deleted, let added):
            try changeState { ($0.lastID, $0.lastDeletedID, $0.addedCount) = (last, deleted, added) }
        case .group(let name, let lastID, let readCount):
            var group = try group(name) ?? addGroup(name)
            (group.lastID, group.readCount) = (lastID, readCount)
            try put(group)
        case .consumer(let name, let groupName, let seenAt, let activeAt):
            var consumer = try member(name, of: groupName).consumer
            (consumer.seenAt, consumer.activeAt) = (seenAt, activeAt)
            try put(consumer)
        case .pending(let id, let groupName, let name, let time, let deliveries):
            let (group, consumer) = try member(name, of: groupName)
            try assign(id, to: consumer, at: time, deliveries: deliveries, old: pending(id, in: group))
        }
    }

    /// Finds or creates a group and its consumer.
    private func member(_ name: Bytes, of groupName: Bytes) throws -> (group: ConsumerGroup, consumer: Consumer) {
        let group = try group(groupName) ?? addGroup(groupName)
        return (group, try consumer(name, of: group) ?? addConsumer(name, to: group))
    }

    /// Throws unless every record can be read, and the state, the groups and the indexes agree.
    func verify() throws {
        func require(_ holds: Bool, _ what: String) throws { if !holds { throw DecodingError.inconsistent(what) } }
        _ = try visitItems(from: 0) { _ in true }
        try require((lastEntry()?.id ?? .zero) <= state.lastID, "an entry after its last id")
        try require(entries().count <= state.addedCount, "more entries than were added")
        var (numbers, indexed) = (Set<UInt64>(), 0)
        for group in try groups() {
            let consumers = try consumers(of: group)
            for number in [group.number] + consumers.map(\.number) {
                try require(number < state.nextNumber && numbers.insert(number).inserted, "a number that is used twice")
            }
            for consumer in consumers {
                try forEach(ranks(consumer.ownedPrefix)) { (owned: OwnedEntry) in
                    let pending = try pending(owned)
                    try require(
                        pending.consumer == consumer.number && pending.consumerName == consumer.name,
                        "an entry that is pending for another consumer"
                    )
                    indexed += 1
                }
            }
        }
        for section in [StreamSection.pending, .owned] {
            try require(ranks(section.prefix()).count == indexed, "a pending entry without a consumer")
        }
    }
}
