package import KVBase

package enum Consistency: UInt8, Sendable {
    /// The read sees every write that was acknowledged before the read began.
    case linearizable = 0
    /// Like `linearizable`, but relies on the leader's lease instead of a quorum round, if leases are enabled.
    case lease = 1
    /// Reads the applied state of this node, or of the nearest node that hosts the key's group.
    case stale = 2
}

/// Encoded requests in one reusable buffer.
///
/// A connection keeps one batch. After each socket read it fills the batch, submits it and empties it.
package struct RequestBatch: Sendable {
    /// The position and routing information of one request.
    package struct Item: Sendable {
        /// The request's start in `bytes`.
        package var offset: UInt32
        package var length: UInt32
        /// Chosen by the caller, to match the reply with its request.
        package var tag: UInt64
        package var slot: Slot
        package var operation: Operation
        /// Whether the request goes through the log.
        ///
        /// This is true for writes, and for all transactions except unlogged ones (see `Request.isUnloggedTransaction`).
        package var isWrite: Bool
        /// How fresh a read must be; writes ignore it.
        package var consistency: Consistency
        /// Whether this request and the previous one must be atomic.
        ///
        /// Joined writes share a log entry (MSET). Joined reads see the same snapshot of their group (MGET).
        package var joinsPrevious: Bool
        /// Whether a node that is not the leader should redirect the client instead of forwarding the request.
        package var redirects = false
        /// Whether another node forwarded the request.
        ///
        /// If it cannot be served here, the forwarding node reroutes it.
        package var isForwarded = false
        /// Whether the request contains a command on collections.
        package var usesCollections = false
        /// Whether this read has already waited for the leader to log the current time.
        ///
        /// This is never set for a `get` or `head` request.
        package var hasWaitedForTime = false
        /// Whether this node has already counted the read in its load and metrics, when it requested a view for it.
        package var isCounted = false

        /// The request within the bytes of its batch.
        @inline(__always)
        package func request(in bytes: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
            UnsafeRawBufferPointer(rebasing: bytes[Int(offset)..<Int(offset) &+ Int(length)])
        }

        /// How many bytes a read counts toward the per-turn limit `bytesMax`.
        ///
        /// A collection read can be expensive even if its reply is short, so it counts as at least 1/256 of the limit.
        @inline(__always)
        package func cost(replyBytes: Int, of bytesMax: Int) -> Int {
            usesCollections ? max(replyBytes, bytesMax / 256) : replyBytes
        }
    }

    /// Whether `joinsPrevious` is set on any item in the batch.
    package internal(set) var joins = false

    /// The value of `Item.redirects` for new items.
    package var redirects = false
    /// Decides which new writes may store strings in pages; if it is nil, none may.
    package var strings: StringPolicy? {
        didSet {
            plainPutBytesMax = strings.map { $0.uploadOwner == 0 ? $0.rules.pageSize.wholeInRowBytesMax : 0 } ?? .max
        }
    }
    /// A put with a value up to this length needs no `StringRules`.
    private var plainPutBytesMax = Int.max

    /// The requests' bytes, one after the other, in the form of RequestFormat.
    package private(set) var bytes: [UInt8] = []
    /// The batch's requests, in the order in which they were added.
    package internal(set) var items: [Item] = []

    package init() {}

    /// Empties the batch, and keeps its buffer if that is no larger than `capacityBytesMax`.
    package mutating func removeAll(keepingAtMost capacityBytesMax: Int = 1 << 20) {
        bytes.removeAll(keepingCapacity: bytes.capacity <= capacityBytesMax)
        items.removeAll(keepingCapacity: items.capacity <= capacityBytesMax / 64)
        joins = false
    }

    /// Adds a request that reads a key's value, version and expiry.
    ///
    /// With `inParts`, the reply for a long string may have the outcome `opened`. That needs a `strings` policy.
    package mutating func get(
        _ key: UnsafeRawBufferPointer,
        tag: UInt64,
        consistency: Consistency = .linearizable,
        inParts: Bool = false
    ) {
        begin(.get, inParts && strings != nil ? .inParts : [], key, tag, consistency)
        end()
    }

    /// Adds a request that reads a value's length, version and expiry, but not the value itself.
    package mutating func head(_ key: UnsafeRawBufferPointer, tag: UInt64, consistency: Consistency = .linearizable) {
        begin(.head, [], key, tag, consistency)
        end()
    }

    /// Like `head`, but the reply for an absent key has an `Absence` as its version.
    package mutating func watch(_ key: UnsafeRawBufferPointer, tag: UInt64) {
        begin(.head, .watches, key, tag, .linearizable)
        end()
    }

    package mutating func put(
        _ key: UnsafeRawBufferPointer,
        _ value: UnsafeRawBufferPointer,
        tag: UInt64,
        condition: Condition = .none,
        expiry: Expiry = .none,
        flags: RequestFlags = [],
        joinsPrevious: Bool = false
    ) {
        begin(.put, flags, key, tag, .linearizable, joinsPrevious: joinsPrevious)
        append(condition)
        append(expiry)
        bytes.append(lengthPrefixed: value)
        end()
        if value.count > plainPutBytesMax { addStringRules(forValue: value) }
    }

    package mutating func delete(
        _ key: UnsafeRawBufferPointer,
        tag: UInt64,
        condition: Condition = .none,
        flags: RequestFlags = [],
        joinsPrevious: Bool = false
    ) {
        begin(.delete, flags, key, tag, .linearizable, joinsPrevious: joinsPrevious)
        append(condition)
        end()
    }

    /// Adds a request that changes a key's expiry.
    ///
    /// Pass `Expiry.none` to remove the expiry. A request with `Expiry.keep` fails when it is applied.
    package mutating func expire(
        _ key: UnsafeRawBufferPointer,
        _ expiry: Expiry,
        rule: ExpireRule = .always,
        flags: RequestFlags = [],
        tag: UInt64
    ) {
        begin(.expire, flags, key, tag, .linearizable)
        append(expiry)
        bytes.append(rule.rawValue)
        end()
    }

    /// Adds an increment; an absent key counts as 0.
    package mutating func increment(_ key: UnsafeRawBufferPointer, by amount: Int64, tag: UInt64) {
        begin(.increment, [], key, tag, .linearizable)
        bytes.append(littleEndian: amount)
        end()
    }

    /// Adds a request that appends to a value; an absent key counts as empty.
    package mutating func append(_ key: UnsafeRawBufferPointer, _ suffix: UnsafeRawBufferPointer, tag: UInt64) {
        begin(.append, [], key, tag, .linearizable)
        bytes.append(lengthPrefixed: suffix)
        end()
        addStringRules(forValue: suffix)
    }

    /// Copies a request from another batch, with a new tag.
    package mutating func append(_ request: UnsafeRawBufferPointer, like item: Item, tag: UInt64, joinsPrevious: Bool) {
        var copy = item
        copy.offset = UInt32(bytes.count)
        copy.length = UInt32(request.count)
        copy.tag = tag
        copy.joinsPrevious = joinsPrevious
        if joinsPrevious { joins = true }
        if request.count >= SharedBytes.countMin, bytes.isEmpty {
            bytes = SharedBytes.keep(request)
        } else {
            bytes.append(contentsOf: request)
        }
        items.append(copy)
    }

    /// Copies all requests of another batch.
    package mutating func append(contentsOf other: borrowing RequestBatch) {
        let start = UInt32(bytes.count)
        other.withContents { otherItems, otherBytes in
            bytes.append(byteCount: otherBytes.count) { $0.copyMemory(from: otherBytes) }
            for var item in otherItems {
                item.offset += start
                items.append(item)
            }
        }
        joins = joins || other.joins
    }

    /// Lends the items and the bytes, so that a loop over them counts no references.
    @inline(__always)
    package func withContents<Result>(_ body: (UnsafeBufferPointer<Item>, UnsafeRawBufferPointer) -> Result) -> Result {
        items.withUnsafeBufferPointer { items in bytes.withUnsafeBytes { body(items, $0) } }
    }

    /// Adds a request that another node encoded.
    ///
    /// - Throws: if the bytes are not a valid `Request`.
    package mutating func append(
        encoded request: UnsafeRawBufferPointer,
        tag: UInt64,
        consistency: Consistency,
        joinsPrevious: Bool
    ) throws(DecodingError) {
        let decoded = try Request(request)
        let item = Item(
            offset: UInt32(bytes.count),
            length: UInt32(request.count),
            tag: tag,
            slot: decoded.slot,
            operation: decoded.operation,
            isWrite: decoded.operation.isWrite && !decoded.isUnloggedTransaction && decoded.readsOfGroupRead == nil,
            consistency: consistency,
            joinsPrevious: joinsPrevious
        )
        bytes.append(contentsOf: request)
        items.append(item)
        items[items.count - 1].usesCollections = decoded.usesCollections
        if joinsPrevious { joins = true }
    }

    private mutating func begin(
        _ operation: Operation,
        _ flags: RequestFlags,
        _ key: UnsafeRawBufferPointer,
        _ tag: UInt64,
        _ consistency: Consistency,
        in slot: Slot? = nil,
        joinsPrevious: Bool = false
    ) {
        let slot = slot ?? Slot(key: key)
        if joinsPrevious { joins = true }
        items.append(
            Item(
                offset: UInt32(bytes.count),
                length: 0,
                tag: tag,
                slot: slot,
                operation: operation,
                isWrite: operation.isWrite,
                consistency: consistency,
                joinsPrevious: joinsPrevious,
                redirects: redirects
            )
        )
        bytes.append(byteCount: RequestHeader.byteCount) { RequestHeader.store(operation, flags, slot, in: $0) }
        bytes.append(lengthPrefixed: key)
    }

    /// Ends the last request with the rules for strings.
    mutating func addToLast(_ rules: StringRules, flags: RequestFlags) {
        bytes[Int(items[items.count - 1].offset) + 1] |= flags.rawValue
        rules.append(to: &bytes)
        end()
    }

    /// Allocates the memory of a very large batch, which would otherwise be copied several times while it grows.
    package mutating func reserve(requests: Int, bytes byteCount: Int) {
        items.reserveCapacity(requests)
        bytes.reserveCapacity(byteCount)
    }

    /// Exchanges the requests of two batches, each of which keeps its settings for new requests.
    package mutating func swapRequests(with other: inout RequestBatch) {
        swap(&bytes, &other.bytes)
        swap(&items, &other.items)
        swap(&joins, &other.joins)
    }

    package mutating func markAsCounted() {
        for index in items.indices { items[index].isCounted = true }
    }

    private mutating func end() {
        let last = items.count - 1
        items[last].length = UInt32(bytes.count) - items[last].offset
    }

    /// Adds a request; `fields` writes the part after the key.
    mutating func add(
        _ operation: Operation,
        _ flags: RequestFlags,
        _ key: UnsafeRawBufferPointer,
        _ slot: Slot,
        tag: UInt64,
        _ fields: (inout [UInt8]) -> Void
    ) {
        begin(operation, flags, key, tag, .linearizable, in: slot)
        fields(&bytes)
        end()
    }

    package mutating func removeItems(from first: Int) {
        guard first < items.count else { return }
        if first == 0, bytes.count >= SharedBytes.countMin {
            // The buffer may be shared, and would then be copied first.
            bytes = []
        } else {
            bytes.removeLast(bytes.count - Int(items[first].offset))
        }
        items.removeLast(items.count - first)
    }

    /// Puts each of `items[first...]` after its length, in place; `enclose` must follow.
    mutating func prefixWithLengths(from first: Int) {
        let added = items[first...].reduce(0) { $0 + varintSize(UInt64($1.length)) }
        bytes.append(byteCount: added) { $0.initializeMemory(as: UInt8.self, repeating: 0) }
        let parts = items[first...]
        bytes.withUnsafeMutableBytes { bytes in
            var end = bytes.count
            for item in parts.reversed() {
                let (offset, length) = (Int(item.offset), Int(item.length))
                bytes.move(offset..<offset + length, to: end - length)
                end -= length + varintSize(UInt64(length))
                _ = bytes.store(varint: UInt64(length), at: end)
            }
        }
    }

    /// Replaces `items[first...]` with one keyless request, in which their bytes follow those that `header` writes.
    mutating func enclose(
        from first: Int,
        in operation: Operation,
        _ flags: RequestFlags,
        _ slot: Slot,
        tag: UInt64,
        _ header: (inout [UInt8]) -> Void
    ) {
        let inner = Int(items[first].offset)..<bytes.count
        items.removeLast(items.count - first)
        add(operation, flags, .empty, slot, tag: tag, header)
        bytes.withUnsafeMutableBytes { bytes in
            withUnsafeTemporaryAllocation(byteCount: bytes.count - inner.upperBound, alignment: 1) { head in
                head.copyMemory(from: UnsafeRawBufferPointer(rebasing: bytes[inner.upperBound...]))
                bytes.move(inner, to: inner.lowerBound + head.count)
                UnsafeMutableRawBufferPointer(rebasing: bytes[inner.lowerBound...]).copyMemory(from: .init(head))
            }
        }
        items[first].offset = UInt32(inner.lowerBound)
        end()
    }

    private mutating func append(_ condition: Condition) { Self.append(condition, to: &bytes) }

    static func append(_ condition: Condition, to bytes: inout [UInt8]) {
        switch condition {
        case .none: bytes.append(0)
        case .absent: bytes.append(1)
        case .present: bytes.append(2)
        case .version(let version):
            bytes.append(3)
            bytes.append(varint: version)
        }
    }

    /// The byte that identifies `Expiry.at` in an encoded request.
    static let expiryAt: UInt8 = 3

    private mutating func append(_ expiry: Expiry) {
        switch expiry {
        case .none: bytes.append(0)
        case .keep: bytes.append(1)
        case .after(let milliseconds):
            bytes.append(2)
            bytes.append(varint: milliseconds)
        case .at(let milliseconds):
            bytes.append(Self.expiryAt)
            bytes.append(varint: milliseconds)
        }
    }
}

extension UnsafeMutableRawBufferPointer {
    /// Copies a range to another offset; the two may overlap.
    @inline(__always)
    fileprivate func move(_ range: Range<Int>, to offset: Int) {
        let source = UnsafeRawBufferPointer(rebasing: self[range])
        UnsafeMutableRawBufferPointer(rebasing: self[offset..<offset + range.count]).copyMemory(from: source)
    }
}
