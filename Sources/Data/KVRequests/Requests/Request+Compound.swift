package import KVBase

// Requests that contain other requests or have no single key: transactions, sessions and idempotency tokens.

extension Request {
    /// Reads the fields of the operations that are off the hot path.
    static func readFurther(
        _ operation: Operation,
        _ reader: inout ByteReader,
        _ slot: Slot,
        _ origin: Origin
    ) throws(DecodingError) -> Body {
        switch operation {
        case .addDecimal:
            let start = reader.offset
            let text = try reader.readLengthPrefixed()
            guard origin == .logged || DecimalNumber(text) != nil else {
                throw .invalid(offset: start, what: "an invalid number of \(text.count) bytes")
            }
            return .addDecimal(text)
        case .rename: return try readRename(&reader, slot, origin)
        case .check: return .check(try readCondition(&reader))
        case .transaction:
            let start = reader.offset
            let inner = try reader.readBytes(reader.remaining)
            if origin != .logged { try checkTransaction(inner, slot, origin, at: start) }
            return .transaction(inner)
        case .inSession:
            let stamp = SessionStamp(
                session: try reader.readLittleEndian(),
                sequence: try reader.readVarint(),
                lowestOutstanding: try reader.readVarint()
            )
            return .inSession(stamp, try readInner(&reader, slot, origin))
        case .once:
            let start = reader.offset
            let token = try reader.readLengthPrefixed()
            guard (1...SessionLimits.tokenBytesMax).contains(token.count) else {
                throw .invalid(offset: start, what: "a token of \(token.count) bytes")
            }
            let milliseconds = try readLife(&reader)
            return .once(token: token, keepMilliseconds: milliseconds, try readInner(&reader, slot, origin))
        case .openSession:
            let session: UInt64 = try reader.readLittleEndian()
            return .openSession(session, lifeMilliseconds: try readLife(&reader))
        case .keepSession: return .keepSession(try reader.readLittleEndian())
        case .endSession: return .endSession(try reader.readLittleEndian())
        case .readOn: return .readOn(try reader.readLittleEndian())
        case .program: return .program(try reader.readBytes(reader.remaining))
        case .collect: return .collect(try reader.readBytes(reader.remaining))
        case .across: return try readAcross(&reader, slot, origin)
        case .sequence: return try readSequence(&reader, origin)
        case .claim: return try readClaim(&reader, slot, origin)
        case .settle: return try readSettle(&reader)
        case .clearDatabases: return .clearDatabases(DatabaseSet(rawValue: try reader.readLittleEndian()))
        case .coordinated: return try readCoordinated(&reader, slot, origin)
        case .round: return .round(try reader.readBytes(reader.remaining))
        case .etcdRead, .etcdWrite:
            return try .etcd(needsNoRoom: reader.readByte() != 0, reader.readBytes(reader.remaining))
        case .rows: return .rows(try reader.readBytes(reader.remaining))
        case .runParts: return .runParts(try reader.readBytes(reader.remaining))
        case .allowance: return .allowance(bytes: try reader.readVarint(), readBytes: try reader.readVarint())
        case .history: return .history(try reader.readBytes(reader.remaining))
        case .sweepRecord: return .sweepRecord
        case .shardOrder: return .shardOrder(try readShardOrder(&reader))
        default: return .clear
        }
    }

    private static func readShardOrder(_ reader: inout ByteReader) throws(DecodingError) -> ShardOrder {
        let kind = try reader.readByte()
        switch kind {
        case 0: return .freeze
        case 1: return .resume(since: Epoch(try reader.readVarint()))
        case 2: return .release(to: try readGroup(&reader))
        case 3:
            return .adopt(
                from: try readGroup(&reader),
                revision: try reader.readVarint(),
                chainedHash: try reader.readLittleEndian()
            )
        case 4:
            let (shard, slots) = (ShardID(UInt32(clamping: try reader.readVarint())), try reader.readSlotRange())
            let (cut, upper) = (Int(clamping: try reader.readVarint()), UInt32(clamping: try reader.readVarint()))
            guard let split = ShardSplit(shard, slots, at: cut, upper: ShardID(upper)) else {
                throw .invalid(offset: reader.offset - 1, what: "a split at slot \(cut) into shard \(upper)")
            }
            return .split(split, isRepeat: try reader.readByte() != 0)
        case 5: return .continueRevisions(from: try reader.readVarint())
        default: throw .invalid(offset: reader.offset - 1, what: "shard order \(kind)")
        }
    }

    private static func readGroup(_ reader: inout ByteReader) throws(DecodingError) -> GroupID {
        let start = reader.offset
        let number = try reader.readVarint()
        guard let group = UInt32(exactly: number) else { throw .invalid(offset: start, what: "group \(number)") }
        return GroupID(group)
    }

    @inline(never)
    static func readSetRange(_ reader: inout ByteReader, endMax: Int) throws(DecodingError) -> Body {
        let start = reader.offset
        let offset = try reader.readVarint()
        let bytes = try readValue(&reader, bytesMax: endMax)
        guard offset <= UInt64(endMax), offset + UInt64(bytes.count) <= UInt64(endMax)
        else { throw .invalid(offset: start, what: "a range at \(offset) with \(bytes.count) bytes") }
        return .setRange(offset: offset, bytes)
    }

    private static func readRename(
        _ reader: inout ByteReader,
        _ slot: Slot,
        _ origin: Origin
    ) throws(DecodingError) -> Body {
        let start = reader.offset
        let options = RenameOptions(rawValue: try reader.readByte())
        guard options.isSubset(of: .known) else { throw .invalid(offset: start, what: "rename \(options.rawValue)") }
        let destination = try reader.readLengthPrefixed()
        guard destination.count <= Limits.keyBytesMax, origin != .submitted || Slot(key: destination) == slot else {
            throw .invalid(offset: start, what: "a destination of \(destination.count) bytes")
        }
        return .rename(to: destination, options)
    }

    private static func readLife(_ reader: inout ByteReader) throws(DecodingError) -> UInt64 {
        let start = reader.offset
        let milliseconds = try reader.readVarint()
        guard SessionLimits.lifeMilliseconds.contains(milliseconds) else {
            throw .invalid(offset: start, what: "a time to live of \(milliseconds) ms")
        }
        return milliseconds
    }

    /// Reads the write that an `inSession` or `once` request wraps.
    private static func readInner(
        _ reader: inout ByteReader,
        _ slot: Slot,
        _ origin: Origin
    ) throws(DecodingError) -> UnsafeRawBufferPointer {
        let start = reader.offset
        let bytes = try reader.readBytes(reader.remaining)
        guard origin == .submitted else { return bytes }
        // Check the operation before decoding the inner request, so that nesting depth stays bounded.
        guard let number = bytes.first, let operation = Operation(rawValue: number), operation.mayBeOnce else {
            throw .invalid(offset: start, what: "a request in a session that does not write keys")
        }
        guard try Request(bytes, from: origin).slot == slot else { throw .invalid(offset: start, what: "another slot") }
        return bytes
    }

    private static func checkTransaction(
        _ bytes: UnsafeRawBufferPointer,
        _ slot: Slot,
        _ origin: Origin,
        at start: Int
    ) throws(DecodingError) {
        var count = 0
        var reader = ByteReader(bytes)
        while !reader.isAtEnd {
            let inner = try reader.readLengthPrefixed()
            guard let number = inner.first, let operation = Operation(rawValue: number),
                operation.mayBeInTransaction
                    || (origin == .spanning && [.across, .program, .transaction].contains(operation))
            else { throw .invalid(offset: start, what: "a request that is not allowed in a transaction") }
            let request = try Request(inner, from: operation == .across ? .spanning : .submitted)
            guard origin != .submitted || request.slot == slot else {
                throw .invalid(offset: start, what: "keys of different slots in a transaction")
            }
            count += 1
        }
        guard count > 0, count <= SessionLimits.transactionRequestsMax || origin == .spanning else {
            throw .invalid(offset: start, what: "\(count) requests in a transaction")
        }
    }

    /// Whether this is a read-only transaction, possibly with conditions, that bypasses the log.
    ///
    /// The caller opts in by setting the `allOrNothing` flag, if the reads need not be ordered after writes in flight.
    package var isUnloggedTransaction: Bool {
        guard case .transaction(let bytes) = body, flags.contains(.allOrNothing) else { return false }
        var reader = ByteReader(bytes)
        while !reader.isAtEnd {
            guard let number = (try? reader.readLengthPrefixed())?.first,
                Operation(rawValue: number)?.mayBeInUnloggedTransaction == true
            else { return false }
        }
        return true
    }

    /// Decodes the requests of a transaction; the results point into `bytes`.
    ///
    /// - Throws: if the bytes are not a transaction.
    package static func requests(
        ofTransaction bytes: UnsafeRawBufferPointer
    ) throws(DecodingError) -> [Request] {
        var requests: [Request] = []
        var reader = ByteReader(bytes)
        while !reader.isAtEnd { requests.append(try Request(try reader.readLengthPrefixed(), from: .logged)) }
        return requests
    }
}

extension Operation {
    /// Whether the operation is allowed in a transaction that bypasses the log.
    package var mayBeInUnloggedTransaction: Bool {
        self == .get || self == .head || self == .check || self == .collectionRead
    }

    package var mayBeInTransaction: Bool {
        (rawValue <= Self.check.rawValue && !isKeyless) || self == .collectionWrite
    }

    /// Whether a session or an idempotency token can deduplicate the operation.
    ///
    /// This is true for writes to a key, and for transactions.
    package var mayBeOnce: Bool {
        isWrite && (rawValue < Self.check.rawValue || self == .transaction || self == .collectionWrite)
    }
}
