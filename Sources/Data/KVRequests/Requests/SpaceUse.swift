import KVBase

/// What the writes of one request do to the used disk space, which decides whether a full disk accepts them.
package struct SpaceUse: Sendable {
    /// How much a full disk still accepts; the raw value is sent to the coordinator.
    package enum Room: Int64, Sendable {
        /// A request that takes elements from a queue may also record that, with a few short writes.
        case bookkeeping = 1
        /// What is left of the reserve is needed for compactions, so no request may add anything.
        case exhausted = 2
    }

    /// How much a request may add for each command that takes elements, besides a copy of those elements.
    private static let bookkeepingBytesMax = 4 << 10

    /// How much a rename may copy to another slot; the old rows are freed only by a later compaction.
    private static let copiedBytesMax = 64 << 10

    private var addedBytes = 0
    private var earnedBytes = 0

    package init() {}

    /// Judges an encoded request before it runs, assuming that each of its commands has an effect.
    package init(of bytes: UnsafeRawBufferPointer) { add(bytes) }

    package func fits(_ room: Room) -> Bool { addedBytes <= (room == .bookkeeping ? earnedBytes : 0) }

    /// Counts an encoded request; if it has run, pass the lengths of its reply and of what it logs.
    package mutating func add(_ bytes: UnsafeRawBufferPointer, replyBytes: Int = 0, loggedBytes: Int = 0) {
        guard let request = try? Request(bytes, from: .logged) else { return addUnbounded() }
        add(request, bytes: max(bytes.count, loggedBytes), replyBytes: replyBytes)
    }

    mutating func add(_ request: Request, bytes: Int, replyBytes: Int = 0) {
        switch request.body {
        case .get, .head, .check, .readOn, .expire, .delete, .clear, .clearDatabases, .sweep, .sweepRecord, .evict:
            break
        // Clients may need a session to send removals.
        case .openSession, .keepSession, .endSession, .settle: break
        case .put, .increment, .addDecimal, .append: addedBytes += bytes
        case .rename(_, let options):
            if options.contains(.keepsSource) || bytes > Self.copiedBytesMax { addUnbounded() }
        case .etcd(let needsNoRoom, _): if !needsNoRoom { addUnbounded() }
        case .collection(let collection): add(collection, bytes: bytes, replyBytes: replyBytes)
        case .inSession(_, let inner), .once(_, _, let inner), .claim(_, let inner), .across(let inner):
            add(inner, replyBytes: replyBytes, loggedBytes: bytes)
        case .transaction(let inner):
            var reader = ByteReader(inner)
            while !reader.isAtEnd, let part = try? reader.readLengthPrefixed() { add(part) }
        default: addUnbounded()
        }
    }

    private mutating func add(_ request: CollectionRequest, bytes: Int, replyBytes: Int) {
        switch request.command {
        case .lpop, .rpop, .lmpop, .lrem, .lmove, .rpoplpush, .spop, .srem, .smove, .zrem, .zpopmin, .zpopmax, .zmpop,
            .zremrangebyrank, .xreadgroup, .xclaim, .xautoclaim, .xack, .xackdel:
            earnedBytes += Self.bookkeepingBytesMax + bytes + replyBytes
        case .hexpire, .hpexpire, .hexpireat, .hpexpireat, .hpersist, .hgetex: break
        // A worker sends these when it starts, even if its group exists.
        case .xgroupCreate, .xgroupCreateConsumer, .xgroupSetID: break
        case let command where command.isRemoval || !command.isWrite: break
        case let command where command.isQuick && !command.changesBitmap: addedBytes += bytes
        case .xaddWithPolicy, .linsert: addedBytes += bytes
        case let command:
            let arguments = request.arguments
            if !command.changesNothing(count: arguments.count, { arguments[$0] }) { addUnbounded() }
        }
    }

    /// Counts a write that can store far more than its own length, such as a copy.
    private mutating func addUnbounded() { addedBytes = max(addedBytes, .max / 2) }
}

/// A group's full disk, as the requests that write to the group see it.
package struct DiskShortage: Sendable {
    package let room: SpaceUse.Room
    package let error: ServiceError

    package init(_ room: SpaceUse.Room, _ error: ServiceError) { (self.room, self.error) = (room, error) }

    /// Describes the shortage by its `problem`, and adds the usual remedy.
    package init(_ room: SpaceUse.Room, problem: String) {
        let remedy = "delete keys, or free or add disk space; writes resume automatically"
        self.init(room, ServiceError(.diskFull, "\(problem): \(remedy)"))
    }
}
