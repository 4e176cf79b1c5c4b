import KVBase
import KVRaft
import KVRequests
import KVShard

/// The slots and shards that a slow entry may change, together with the committed entries behind it.
///
/// A read of any other slot has the same result before and after these entries, so it need not wait for them.
struct UnappliedChanges {
    /// The index of the slow entry, and when a read first met it, in monotonic nanoseconds.
    let first: LogIndex
    let since: UInt64
    /// The last entry that is described.
    private(set) var last: LogIndex
    private var slots: Set<Slot> = []
    private var shards: Set<ShardID> = []
    /// Whether the next entry may change anything, so that no further entry can be described.
    private var hasEnded = false

    /// - Precondition: `first` is positive.
    init(from first: LogIndex, since: UInt64) { (self.first, self.since, last) = (first, since, first - 1) }

    /// Whether the described entries leave the result of a read as it is.
    ///
    /// They may also raise the logged time, but not beyond the leader's time, by which the read judges expiry.
    func spare(_ read: RoutedRequest) -> Bool {
        let readsOneSlot = read.item.operation.mayBeInUnloggedTransaction || read.item.operation == .transaction
        return readsOneSlot && !read.item.hasWaitedForTime && !shards.contains(read.shard)
            && !slots.contains(read.item.slot)
    }

    /// Describes the entries after `last`; `entries` begins at `first`.
    mutating func extend(over entries: some Collection<Entry>, of group: GroupID) {
        for entry in entries.dropFirst(Int(last + 1 - first)) {
            guard !hasEnded, entry.kind == .commands, entry.holdsChecksum(group: group),
                ShardOrderEntry(entry.payload) == nil, (try? add(entry)) != nil
            else {
                hasEnded = true
                return
            }
            last = entry.index
        }
    }

    private mutating func add(_ entry: Entry) throws {
        try entry.payload.withUnsafeBytes { payload in
            var reader = EntryReader(payload)
            while let command = try reader.next() { try add(command.request(in: payload), to: command.shard) }
        }
    }

    private mutating func add(_ bytes: UnsafeRawBufferPointer, to shard: ShardID) throws {
        let request = try Request(bytes, from: .logged)
        switch request.body {
        case .advanceTime, .allowance: break
        case .inSession(_, let inner), .once(_, _, let inner): try add(inner, to: shard)
        case .transaction(let requests):
            var reader = ByteReader(requests)
            while !reader.isAtEnd { try add(reader.readLengthPrefixed(), to: shard) }
        case .sweep, .evict: slots.insert(request.slot)
        default: if request.operation.mayBeInTransaction { slots.insert(request.slot) } else { shards.insert(shard) }
        }
    }
}
