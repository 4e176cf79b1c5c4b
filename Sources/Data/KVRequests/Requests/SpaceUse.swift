import KVBase

/// The effect of one request's writes on the used disk space, which decides whether a full disk accepts them.
package struct SpaceUse: Sendable {
    /// How much a full disk still accepts; the raw value is sent to the coordinator.
    package enum Room: Int64, Sendable {
        /// A request that takes elements from a queue may also record that, with a few short writes.
        case bookkeeping = 1
        /// The rest of the reserve is needed for compactions, so no request may add anything.
        case exhausted = 2
    }

    /// The effect that one command had when it ran.
    package struct Effect {
        /// The length of what the command logs; 0 if it changed nothing.
        package var loggedBytes = 0
        /// Set if the command only replaced what was stored.
        package var renewal: Renewal?
        fileprivate var replyBytes = 0
        /// How many elements the reply counts or lists.
        fileprivate var elementCount = 1

        package init() {}

        package mutating func note(_ reply: borrowing Reply) {
            replyBytes = reply.value?.count ?? 0
            guard reply.outcome == .result, let value = reply.value else { return }
            var reader = ByteReader(value)
            guard let token = try? reader.readToken() else { return }
            switch token {
            case .integer(let count): elementCount = Int(Int32(clamping: count))
            case .array(let count), .set(let count), .pairs(let count): elementCount = count
            default: break
            }
        }
    }

    /// How much a request may add for each element that it takes, besides a copy of that element.
    private static let bookkeepingBytesMax = 4 << 10

    /// How much a rename may copy to another slot; the old rows are freed only by a later compaction.
    private static let copiedBytesMax = 64 << 10

    private var addedBytes = 0
    private var earnedBytes = 0
    /// The elements that the request has listed since its last removal; a script may store them elsewhere.
    private var listed = (count: 0, bytes: 0)

    package init() {}

    /// Judges an encoded request before it runs, assuming that each of its commands has an effect.
    package init(of bytes: UnsafeRawBufferPointer) { add(encoded: bytes, Effect()) }

    package func fits(_ room: Room) -> Bool { addedBytes <= (room == .bookkeeping ? earnedBytes : 0) }

    /// Counts an encoded command that has run.
    package mutating func add(_ bytes: UnsafeRawBufferPointer, after effect: Effect) {
        guard effect.loggedBytes > 0 else { return noteListing(bytes, effect) }
        guard let renewal = effect.renewal else { return add(encoded: bytes, effect) }
        // The old rows stay on the disk until a compaction, so a renewal does not fit once the room is exhausted.
        addedBytes += bytes.count
        earnedBytes += bytes.count + (renewal.changesScores ? Self.bookkeepingBytesMax : 0)
    }

    private mutating func noteListing(_ bytes: UnsafeRawBufferPointer, _ effect: Effect) {
        guard effect.elementCount > 0, let request = try? Request(bytes, from: .logged),
            case .collection(let collection) = request.body
        else { return }
        switch collection.command {
        case .lrange, .zrange, .zrevrange, .zrangebyscore, .zrevrangebyscore, .zrangebylex, .xrange:
            listed = (listed.count + effect.elementCount, listed.bytes + effect.replyBytes)
        default: break
        }
    }

    private mutating func add(encoded bytes: UnsafeRawBufferPointer, _ effect: Effect) {
        guard let request = try? Request(bytes, from: .logged) else { return addUnbounded() }
        add(request, bytes: max(bytes.count, effect.loggedBytes), effect)
    }

    mutating func add(_ request: Request, bytes: Int, _ effect: Effect = Effect()) {
        switch request.body {
        case .get, .head, .check, .readOn, .expire, .delete, .clear, .clearDatabases, .sweep, .sweepRecord, .evict:
            break
        // Clients may need a session to send removals.
        case .openSession, .keepSession, .endSession, .settle: break
        // The uploaded bytes are copied, unless they replace the whole string.
        case .append where request.flags.contains(.uploaded): addUnbounded()
        case .put, .increment, .addDecimal, .append: addedBytes += bytes
        case .rename(_, let options):
            if options.contains(.keepsSource) || bytes > Self.copiedBytesMax { addUnbounded() }
        case .etcd(let needsNoRoom, _): if !needsNoRoom { addUnbounded() }
        case .collection(let collection): add(collection, bytes: bytes, effect)
        case .inSession(_, let inner), .once(_, _, let inner), .claim(_, let inner), .across(let inner):
            add(encoded: inner, effect)
        case .transaction(let inner):
            var reader = ByteReader(inner)
            while !reader.isAtEnd, let part = try? reader.readLengthPrefixed() { add(encoded: part, Effect()) }
        default: addUnbounded()
        }
    }

    private mutating func add(_ request: CollectionRequest, bytes: Int, _ effect: Effect) {
        switch request.command {
        case .lpop, .rpop, .lmpop, .lrem, .lmove, .rpoplpush, .spop, .srem, .smove, .zrem, .zpopmin, .zpopmax, .zmpop,
            .zremrangebyrank, .xreadgroup, .xclaim, .xautoclaim, .xack, .xackdel:
            take(count: max(1, effect.elementCount), bytes: bytes + effect.replyBytes)
        // Producers trim their queues too, but without reading what they remove.
        case .ltrim, .zremrangebyscore, .zremrangebylex, .xdel, .xdelex, .xtrim, .xtrimWithPolicy:
            take(count: listed.count, bytes: 0)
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

    private mutating func take(count: Int, bytes: Int) {
        earnedBytes += count * Self.bookkeepingBytesMax + bytes + listed.bytes
        listed = (0, 0)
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
