package import KVBase

// Builds requests for the leader executor, and `claim` requests for blocked clients.

extension RequestBatch {
    /// Allows the batch's last request to use keys from several slots of one group.
    ///
    /// Such a request runs in the leader executor, so it may be reordered relative to this client's other writes in
    /// flight.
    /// - Precondition: the request is a rename, a command on collections or a transaction.
    package mutating func makeLastSpanSlots(flags: RequestFlags = []) {
        wrapLast(.across, flags: flags, tag: nil) { _ in }
    }

    /// Joins `items[first...]` into one transaction, whatever their slots are.
    ///
    /// The items may include programs, transactions and requests that span slots.
    package mutating func joinAcrossSlots(from first: Int, flags: RequestFlags = [], tag: UInt64) {
        // Choose the request whose slot routes the transaction. Skip programs without keys, whose slot is arbitrary.
        let routed = items[first...].first { $0.operation != .program || bytes[Int($0.offset) + 4] != 0 }
        join(from: first, in: (routed ?? items[first]).slot, flags: [], tag: tag)
        makeLastSpanSlots(flags: flags)
    }

    /// Like `joinAcrossSlots`, but each request must stay within one slot.
    ///
    /// The leader executor logs such requests unchanged.
    package mutating func joinForExecutor(from first: Int, tag: UInt64) {
        join(from: first, in: items[first].slot, flags: [], tag: tag)
        wrapLast(.across, tag: nil) { _ in }
    }

    /// Combines `get` and `head` requests into one request that reads a consistent snapshot of their group.
    package func groupRead(of reads: ArraySlice<Item>) -> RequestBatch {
        Self.groupRead(like: reads[reads.startIndex], body: transactionBody(reads))
    }

    /// Like `groupRead(of:)`; `body` has each read after its length, and `first` is the first of them.
    package static func groupRead(like first: Item, body: [UInt8]) -> RequestBatch {
        var batch = RequestBatch()
        batch.redirects = first.redirects
        batch.add(.transaction, .allOrNothing, .empty, first.slot, tag: 0) { $0 += body }
        batch.wrapLast(.across, tag: nil) { _ in }
        batch.items[0].isWrite = false
        batch.items[0].consistency = first.consistency
        batch.items[0].isCounted = first.isCounted
        return batch
    }

    /// Removes the last `count` requests, and returns them as a batch of their own.
    package mutating func takeLast(_ count: Int = 1) -> RequestBatch {
        var last = RequestBatch()
        append(items.count - count..<items.count, to: &last)
        removeItems(from: items.count - count)
        return last
    }

    /// Wraps the batch's last request in a claim, so that retrying the request cannot pop a second element.
    ///
    /// If the request pops an element, the shard stores the reply and returns it to any retry.
    package mutating func claimLast(_ stamp: ClaimStamp) {
        wrapLast(.claim, tag: nil, stamp.append(to:))
    }

    /// Adds a request that returns a claim's stored reply, or stores `reply` if the claim has none.
    package mutating func settle(_ stamp: ClaimStamp, as reply: borrowing Reply, in slot: Slot, tag: UInt64) {
        var encoded: [UInt8] = []
        ReplyFormat.append(reply, tag: 0, to: &encoded)
        add(.settle, [], .empty, slot, tag: tag) { bytes in
            stamp.append(to: &bytes)
            bytes += encoded
        }
    }

    /// Adds a request that empties `databases` in the shard that owns `slot`.
    package mutating func clear(_ databases: DatabaseSet, _ slot: Slot, tag: UInt64) {
        add(.clearDatabases, [], .empty, slot, tag: tag) { $0.append(littleEndian: databases.rawValue) }
    }
}

extension Request {
    /// If this request was built by `groupRead`, the read requests that it contains; otherwise nil.
    ///
    /// Each read request is prefixed with its length.
    package var readsOfGroupRead: UnsafeRawBufferPointer? {
        guard case .across(let bytes) = body, let inner = try? Request(bytes, from: .logged),
            case .transaction(let reads) = inner.body, inner.flags.contains(.allOrNothing)
        else { return nil }
        return Self.areKeyReads(reads) ? reads : nil
    }

    /// Whether every request in a transaction is a `get` or a `head` operation.
    static func areKeyReads(_ requests: UnsafeRawBufferPointer) -> Bool {
        var reader = ByteReader(requests)
        while !reader.isAtEnd {
            let operation = (try? reader.readLengthPrefixed())?.first
            guard operation == Operation.get.rawValue || operation == Operation.head.rawValue else { return false }
        }
        return true
    }

    /// Decodes the body of an `across` request.
    ///
    /// If the body is a transaction, it may contain `across` requests itself, but only one level deep.
    static func readAcross(
        _ reader: inout ByteReader,
        _ slot: Slot,
        _ origin: Origin
    ) throws(DecodingError) -> Body {
        let start = reader.offset
        let bytes = try reader.readBytes(reader.remaining)
        guard origin != .logged else { return .across(bytes) }
        guard let operation = bytes.first.flatMap(Operation.init), operation.maySpanSlots,
            try Request(bytes, from: origin == .submitted ? .spanning : .nested).slot == slot
        else { throw .invalid(offset: start, what: "a request that cannot span slots") }
        return .across(bytes)
    }

    static func readClaim(_ reader: inout ByteReader, _ slot: Slot, _ origin: Origin) throws(DecodingError) -> Body {
        let stamp = try ClaimStamp(&reader)
        let start = reader.offset
        let bytes = try reader.readBytes(reader.remaining)
        guard origin != .logged else { return .claim(stamp, bytes) }
        guard let operation = bytes.first.flatMap(Operation.init),
            operation == .collectionWrite || operation == .across, try Request(bytes).slot == slot
        else { throw .invalid(offset: start, what: "a claim that takes no element") }
        return .claim(stamp, bytes)
    }

    static func readSettle(_ reader: inout ByteReader) throws(DecodingError) -> Body {
        let stamp = try ClaimStamp(&reader)
        let start = reader.offset
        let reply = try reader.readBytes(reader.remaining)
        var count = 0
        try ReplyFormat.decode(reply) { _, _ in count += 1 }
        guard count == 1 else { throw .invalid(offset: start, what: "\(count) replies to a claim") }
        return .settle(stamp, reply: reply)
    }

    /// Whether an encoded request must run in the leader executor.
    package static func isForExecutor(_ bytes: UnsafeRawBufferPointer, _ operation: Operation) -> Bool {
        guard operation == .claim else {
            return operation == .program || operation == .across || operation == .sequence
        }
        guard case .claim(_, let inner) = try? Request(bytes, from: .logged).body else { return false }
        return inner.first == Operation.across.rawValue
    }

    /// Whether an encoded `inSession` request has the flag `triedFirst`.
    package static func isTriedFirst(_ bytes: UnsafeRawBufferPointer) -> Bool {
        bytes.count > 1 && RequestFlags(rawValue: bytes[1]).contains(.triedFirst)
    }
}

extension Operation {
    fileprivate var maySpanSlots: Bool {
        self == .rename || self == .collectionRead || self == .collectionWrite || self == .transaction
    }
}
