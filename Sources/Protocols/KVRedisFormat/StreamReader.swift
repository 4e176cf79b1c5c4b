import KVBase

// A stream in Redis's format.
//
//   stream     length · nodes · length · last id · [first id · last deleted id · entries added] · length · groups
//              · [two settings · length · producers · two counters]
//   node       string: its first id · string: a listpack
//   listpack   live entries · deleted entries · field count · the shared fields · 0 · entries
//   entry      flags · id minus the node's, in two parts · values, or: field count · fields and values · its item count
//   group      string name · last id · [entries read] · length · pending entries · length · consumers
//              · [length · raw ids that XNACK released]
//   pending    raw id · u64 delivered at · length: deliveries
//   consumer   string name · u64 seen at · [u64 active at] · length · raw ids
//   producer   string name · length · repeated: string idempotency id · id
//
// An id is two lengths, and a raw id two big-endian u64. Later versions added the parts in brackets.

/// Reads the items of one stream, one at a time.
///
/// It keeps one stream node in memory. It also keeps the current group's pending entries, because their consumers come
/// later in the data.
struct StreamReader {
    private struct Node {
        let firstID: StreamID
        var entries: PackedEntries
        var sharedFields: [ArraySlice<UInt8>] = []
    }

    private static let isDeleted: Int64 = 1
    static let hasSharedFields: Int64 = 2

    private let stored: RDBValueType
    private var nodesLeft: UInt64
    private var node: Node?
    /// The first and the last entry so far, and the number of entries.
    private var seen: (first: StreamID, last: StreamID, count: Int64)?
    /// The number of unread consumer groups; nil until `readState` has run.
    private var groupsLeft: UInt64?
    private var consumersLeft: UInt64 = 0
    private var ownedLeft: UInt64 = 0
    /// How many of this group's XNACK-released ids remain to be read; nil until their count has been read.
    private var releasedLeft: UInt64? = 0
    private(set) var hasIdempotencyIDs = false
    private var group: ArraySlice<UInt8> = []
    private var consumer: ArraySlice<UInt8> = []
    private var unowned: [StreamID: (deliveredAt: Int64, deliveries: Int64)] = [:]

    init(_ stored: RDBValueType, _ input: inout RDBInput) throws(RDBError) {
        self.stored = stored
        nodesLeft = try input.readLength()
    }

    /// Returns the next item, or nil at the end.
    ///
    /// Do not call this again after it has returned nil.
    mutating func next(_ input: inout RDBInput) throws(RDBError) -> StreamItem? {
        while node != nil || nodesLeft > 0 {
            if node == nil { try openNode(&input) } else if let entry = try readEntry(input) { return entry }
        }
        guard let groupsLeft else { return try readState(&input) }
        if ownedLeft > 0 {
            ownedLeft -= 1
            return try readPending(of: consumer, &input)
        }
        if consumersLeft > 0 { return try readConsumer(&input) }
        if let released = try readReleased(&input) { return released }
        guard unowned.isEmpty else { throw input.damaged("a pending entry of a stream has no consumer") }
        guard groupsLeft > 0 else {
            if isAtLeast(.stream4) { try skipProducers(&input) }
            return nil
        }
        self.groupsLeft = groupsLeft - 1
        return try readGroup(&input)
    }

    private func isAtLeast(_ type: RDBValueType) -> Bool { stored.rawValue >= type.rawValue }

    // MARK: Entries

    private mutating func openNode(_ input: inout RDBInput) throws(RDBError) {
        nodesLeft -= 1
        let (key, block) = (try input.readString(), try input.readBlock())
        guard !input.hasSkippedString else { return }
        guard key.count == 16 else { throw input.damaged("a node of a stream has no id") }
        node = Node(firstID: Self.id(raw: key), entries: try PackedEntries(.listpack, block, offset: input.offset))
        _ = (try number(input), try number(input))
        let fields = try words(try number(input), input)
        node?.sharedFields = fields
        guard try number(input) == 0 else { throw input.damaged("a node of a stream has a wrong header") }
    }

    /// Nil for a deleted entry, and at the end of the node.
    private mutating func readEntry(_ input: RDBInput) throws(RDBError) -> StreamItem? {
        guard let first = try node?.entries.next(), let base = node?.firstID, let shared = node?.sharedFields else {
            node = nil
            return nil
        }
        let flags = try Self.number(first, input)
        let id = StreamID(
            base.milliseconds &+ UInt64(bitPattern: try number(input)),
            base.sequence &+ UInt64(bitPattern: try number(input))
        )
        let fields =
            if flags & Self.hasSharedFields != 0 {
                zip(shared, try words(Int64(shared.count), input)).flatMap { [$0, $1] }
            } else {
                try words(2 &* number(input), input)
            }
        _ = try number(input)
        guard !fields.isEmpty, id != .zero else { throw input.damaged("an entry of a stream has no fields or no id") }
        guard flags & Self.isDeleted == 0 else { return nil }
        seen = (seen?.first ?? id, id, (seen?.count ?? 0) + 1)
        return .entry(id, fields: fields)
    }

    private mutating func words(_ count: Int64, _ input: RDBInput) throws(RDBError) -> [ArraySlice<UInt8>] {
        var words: [ArraySlice<UInt8>] = []
        while words.count < count { words.append(try word(input)[...]) }
        return words
    }

    private mutating func word(_ input: RDBInput) throws(RDBError) -> [UInt8] {
        guard let word = try node?.entries.next() else {
            throw input.damaged("a node of a stream ends inside an entry")
        }
        return word
    }

    private mutating func number(_ input: RDBInput) throws(RDBError) -> Int64 { try Self.number(word(input), input) }

    private static func number(_ word: [UInt8], _ input: RDBInput) throws(RDBError) -> Int64 {
        guard let number = Int64(String(decoding: word, as: UTF8.self)) else {
            throw input.damaged("a node of a stream has text in place of a number")
        }
        return number
    }

    // MARK: The state and the groups

    private mutating func readState(_ input: inout RDBInput) throws(RDBError) -> StreamItem {
        var (added, deleted) = (try input.readLength(), StreamID.zero)
        let last = try Self.readID(&input)
        if stored != .stream {
            _ = try Self.readID(&input)
            (deleted, added) = (try Self.readID(&input), try input.readLength())
        }
        groupsLeft = try input.readLength()
        return .state(lastID: last, lastDeletedID: deleted, addedCount: Int64(clamping: added))
    }

    private mutating func readGroup(_ input: inout RDBInput) throws(RDBError) -> StreamItem {
        group = try input.readString()[...]
        let last = try Self.readID(&input)
        let readCount = stored == .stream ? entryCount(through: last) : Int64(exactly: try input.readLength())
        for _ in 0..<(try input.readLength()) {
            let id = Self.id(raw: try input.readBytes(16))
            unowned[id] = (try Self.readTime(&input), Int64(clamping: try input.readLength()))
        }
        consumersLeft = try input.readLength()
        releasedLeft = isAtLeast(.stream5) ? nil : 0
        return .group(group, lastID: last, readCount: readCount)
    }

    /// Counts the entries up to and including `id`.
    ///
    /// The oldest format needs this, because it does not store how many entries a group has read. Returns nil unless
    /// `id` is the last entry, the first entry, or before the first entry.
    private func entryCount(through id: StreamID) -> Int64? {
        guard let seen, id >= seen.first else { return 0 }
        return id == seen.last ? seen.count : id == seen.first ? 1 : nil
    }

    private mutating func readConsumer(_ input: inout RDBInput) throws(RDBError) -> StreamItem {
        consumersLeft -= 1
        consumer = try input.readString()[...]
        let seenAt = try Self.readTime(&input)
        let activeAt = isAtLeast(.stream3) ? try Self.readTime(&input) : seenAt
        ownedLeft = try input.readLength()
        return .consumer(consumer, group: group, seenAt: seenAt, activeAt: activeAt)
    }

    /// Reads the next pending entry that was released with XNACK.
    ///
    /// Such an entry has no owner, so its consumer name is empty, as in Redis's XPENDING.
    private mutating func readReleased(_ input: inout RDBInput) throws(RDBError) -> StreamItem? {
        if releasedLeft == nil { releasedLeft = try input.readLength() }
        guard let left = releasedLeft, left > 0 else { return nil }
        releasedLeft = left - 1
        return try readPending(of: [], &input)
    }

    private mutating func readPending(
        of consumer: ArraySlice<UInt8>,
        _ input: inout RDBInput
    ) throws(RDBError) -> StreamItem {
        let id = Self.id(raw: try input.readBytes(16))
        guard let (time, count) = unowned.removeValue(forKey: id) else {
            throw input.damaged("a consumer of a stream has an entry that is not pending")
        }
        return .pending(id, group: group, consumer: consumer, deliveredAt: time, deliveries: count)
    }

    private mutating func skipProducers(_ input: inout RDBInput) throws(RDBError) {
        try input.skipLengths(2)
        for _ in 0..<(try input.readLength()) {
            try input.skipString()
            for _ in 0..<(try input.readLength()) {
                try input.skipString()
                try input.skipLengths(2)
                hasIdempotencyIDs = true
            }
        }
        try input.skipLengths(2)
    }

    private static func readID(_ input: inout RDBInput) throws(RDBError) -> StreamID {
        StreamID(try input.readLength(), try input.readLength())
    }

    /// Reads a time; Redis writes −1 for "never", which becomes 0.
    private static func readTime(_ input: inout RDBInput) throws(RDBError) -> Int64 {
        max(0, Int64(bitPattern: try input.readLittleEndian(bytes: 8)))
    }

    private static func id(raw: [UInt8]) -> StreamID {
        func number(_ bytes: ArraySlice<UInt8>) -> UInt64 { bytes.reduce(0) { $0 << 8 | UInt64($1) } }
        return StreamID(number(raw[..<8]), number(raw[8...]))
    }
}
