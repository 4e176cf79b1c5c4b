import KVBase

// Invariants:
// 1. Every consumer belongs to a group, and every pending entry belongs to a consumer of its group.
// 2. `PendingEntry` and `OwnedEntry` records correspond one to one.
// A `PendingEntry` may refer to a stream entry that has been deleted.

extension StoredStream {
    func group(_ name: Bytes) throws -> ConsumerGroup? { try find(ConsumerGroup.key(name)) }

    func groups() throws -> [ConsumerGroup] { try all(ranks(StreamSection.group.prefix()), as: ConsumerGroup.self) }

    func consumer(_ name: Bytes, of group: ConsumerGroup) throws -> Consumer? {
        try find(group.consumersPrefix.with(name: name))
    }

    func consumers(of group: ConsumerGroup) throws -> [Consumer] {
        try all(ranks(group.consumersPrefix), as: Consumer.self)
    }

    func pending(_ id: StreamID, in group: ConsumerGroup) throws -> PendingEntry? {
        try find(group.pendingPrefix.with(id))
    }

    func pending(_ owned: OwnedEntry) throws -> PendingEntry {
        guard let pending: PendingEntry = try find(StreamSection.pending.prefix(owned.group).with(owned.id)) else {
            throw DecodingError.inconsistent("an entry that is pending only for its consumer")
        }
        return pending
    }

    // MARK: Changing

    func addGroup(_ name: Bytes, lastID: StreamID = .zero, readCount: Int64? = nil) throws -> ConsumerGroup {
        let group = ConsumerGroup(name: name, number: try takeNumber(), lastID: lastID, readCount: readCount)
        try insert(group)
        return group
    }

    func addConsumer(_ name: Bytes, to group: ConsumerGroup) throws -> Consumer {
        let consumer = Consumer(group: group.number, name: name, number: try takeNumber(), seenAt: now)
        try insert(consumer)
        return consumer
    }

    private func takeNumber() throws -> UInt64 {
        let number = state.nextNumber
        try changeState { $0.nextNumber &+= 1 }
        return number
    }

    /// Marks an entry as pending for a consumer.
    ///
    /// If the entry is already pending in the group, pass that record as `old`.
    func assign(_ id: StreamID, to consumer: Consumer, at time: Int64, deliveries: Int64, old: PendingEntry?) throws {
        let pending = PendingEntry(
            group: consumer.group,
            id: id,
            deliveredAt: time,
            deliveries: deliveries,
            consumer: consumer.number,
            consumerName: consumer.name
        )
        try old == nil ? insert(pending) : put(pending)
        guard old?.consumer != consumer.number else { return }
        if let old { try remove(old.owned) }
        try insert(pending.owned)
    }

    func acknowledge(_ pending: PendingEntry) throws {
        try remove(pending)
        try remove(pending.owned)
    }

    func destroy(_ group: ConsumerGroup) throws {
        for section in [StreamSection.owned, .pending, .consumer] {
            try records.remove(ranks(section.prefix(group.number)))
        }
        try remove(group)
    }

    /// Removes a consumer and its pending entries, and returns the number of entries removed.
    func destroy(_ consumer: Consumer, of group: ConsumerGroup) throws -> Int {
        let (owned, pendingRanks) = (try ranks(consumer.ownedPrefix), try ranks(group.pendingPrefix))
        if Self.isScanCheaper(owned, pendingRanks) {
            var (runs, rank) = ([Range<Int>](), pendingRanks.lowerBound)
            try forEach(pendingRanks) { (pending: PendingEntry) in
                defer { rank += 1 }
                if pending.consumer == consumer.number { runs.append(rank: rank) }
            }
            for run in runs.reversed() { try records.remove(run) }
        } else {
            for entry in try all(owned, as: OwnedEntry.self) { try remove(pending(entry)) }
        }
        try records.remove(ranks(consumer.ownedPrefix))
        try remove(consumer)
        return owned.count
    }

    /// Whether scanning all of the group's pending entries is cheaper than one lookup per entry that the consumer owns.
    static func isScanCheaper(_ owned: Range<Int>, _ pending: Range<Int>) -> Bool { owned.count * 32 > pending.count }
}

extension [Range<Int>] {
    /// Adds a rank above all earlier ranks, and extends the last run if the two touch.
    mutating func append(rank: Int) {
        let start = last?.upperBound == rank ? removeLast().lowerBound : rank
        append(start..<rank + 1)
    }
}

/// Computes a consumer group's lag and read count, using the same rules as Redis 7.4.7.
struct StreamProgress {
    private let state: StreamState
    private let length: Int64
    private let firstID: StreamID

    init(_ stream: StoredStream) throws {
        state = stream.state
        length = Int64(try stream.entries().count)
        firstID = try stream.firstEntry()?.id ?? .zero
    }

    /// How many entries the group has not read yet; nil if deletions make that unknown.
    func lag(of group: ConsumerGroup) -> Int64? {
        guard length > 0 else { return 0 }
        guard max(group.lastID, state.lastDeletedID) >= firstID else { return length }
        let read = (hasGap(from: group.lastID) ? nil : group.readCount) ?? addedCount(through: group.lastID)
        return read.map { state.addedCount - $0 }
    }

    /// Advances the group by one entry, to `id`.
    func advance(_ group: inout ConsumerGroup, to id: StreamID) {
        if let count = group.readCount, group.lastID >= firstID, !hasGap(from: group.lastID) {
            group.readCount = count.incremented
        } else {
            group.readCount = addedCount(through: id)
        }
        group.lastID = id
    }

    /// Whether XDEL may have removed an entry at or after this id.
    private func hasGap(from id: StreamID) -> Bool {
        state.lastDeletedID != .zero && id <= state.lastDeletedID
    }

    /// Returns how many entries were ever added up to and including `id`, or nil if that cannot be determined.
    ///
    /// - Precondition: the stream has entries.
    private func addedCount(through id: StreamID) -> Int64? {
        guard id <= state.lastID else { return nil }
        guard id < state.lastID else { return state.addedCount }
        guard state.lastDeletedID < firstID, id <= firstID, id == .zero || id >= state.lastDeletedID else { return nil }
        return max(0, state.addedCount - length) + (id == firstID ? 1 : 0)
    }
}
