package import KVBase

/// A decoded view of one request.
///
/// SAFETY: key, value and suffix are views; the caller keeps the encoded bytes alive while using them.
package struct Request {
    package enum Body {
        case get
        case head
        case put(value: UnsafeRawBufferPointer, condition: Condition, expiry: Expiry)
        case delete(condition: Condition)
        case expire(Expiry, rule: ExpireRule)
        case increment(Int64)
        case append(UnsafeRawBufferPointer)
        case setRange(offset: UInt64, UnsafeRawBufferPointer)
        case addDecimal(UnsafeRawBufferPointer)
        case rename(to: UnsafeRawBufferPointer, RenameOptions)
        case check(Condition)
        case clear
        case collection(CollectionRequest)
        case readOn(Int64)
        case program(UnsafeRawBufferPointer)
        /// A transaction; the buffer holds its requests, each prefixed with its length.
        case transaction(UnsafeRawBufferPointer)
        /// A sequence; the buffer holds its jobs in the same form.
        case sequence(UnsafeRawBufferPointer)
        case inSession(SessionStamp, UnsafeRawBufferPointer)
        case once(token: UnsafeRawBufferPointer, keepMilliseconds: UInt64, UnsafeRawBufferPointer)
        case openSession(UInt64, lifeMilliseconds: UInt64)
        case keepSession(UInt64)
        case endSession(UInt64)
        case across(UnsafeRawBufferPointer)
        case claim(ClaimStamp, UnsafeRawBufferPointer)
        /// Settles a claim by storing `reply` as its result, unless a result is already stored.
        ///
        /// The reply is encoded with `ReplyFormat`.
        case settle(ClaimStamp, reply: UnsafeRawBufferPointer)
        case clearDatabases(DatabaseSet)
        /// An encoded request for the coordinator.
        case coordinated(UnsafeRawBufferPointer)
        /// An encoded `RoundCommand`.
        case round(UnsafeRawBufferPointer)
        /// An encoded `EtcdCommand`.
        case etcd(needsNoRoom: Bool, UnsafeRawBufferPointer)
        /// Internal: advances the logged time.
        case advanceTime
        /// Internal: removes the key if it has expired and still has this version.
        case sweep(version: UInt64)
        /// Removes the key if it still has this version, or any version if this is 0.
        case evict(version: UInt64, needsExpiry: Bool)
        /// Internal: removes an expired session or idempotency token.
        case sweepRecord
        /// Internal: one step in moving the shard to another group.
        case shardOrder(ShardOrder)
        /// Internal: an encoded `Collector.Orphan`, whose pages are to be removed.
        case collect(UnsafeRawBufferPointer)
        /// Internal: rows computed by the leader executor, encoded as `LoggedRows`.
        case rows(UnsafeRawBufferPointer)
        /// Internal: an encoded `HistoryOrder`.
        case history(UnsafeRawBufferPointer)
        /// Internal: runs a large write that was logged in parts; the buffer holds an encoded `LoggedParts`.
        case runParts(UnsafeRawBufferPointer)
        /// Internal: the leader's `limits.atomic_bytes` and `limits.atomic_read_bytes`.
        case allowance(bytes: UInt64, readBytes: UInt64)
    }

    /// The source of the bytes, which decides how strictly they are validated.
    package enum Origin: Sendable {
        /// From a protocol server or a peer: internal operations are refused, and the slot must match the key.
        case submitted
        /// The bytes come from a log entry.
        ///
        /// The entry's checksum has been verified, and its requests were validated when they were submitted.
        case logged
        /// The inner request of an `.across` request.
        ///
        /// It is validated like the case `.submitted`, except that its keys may be in different slots.
        case spanning
        /// A request inside a multi-slot transaction.
        ///
        /// It is validated like the case `.spanning`, but may not contain further requests.
        case nested
    }

    package let operation: Operation
    package let flags: RequestFlags
    /// The slot that the sender computed from the key.
    package let slot: Slot
    /// The stored key, including any database prefix; empty for a keyless operation.
    package let key: UnsafeRawBufferPointer
    package let body: Body
    /// How the write may store its string; nil if the string stays in its key's row, unless it has pages already.
    package let strings: StringRules?

    /// The key of an encoded request, which is not checked otherwise; nil if the header is incomplete.
    @inline(__always)
    package static func key(of bytes: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
        var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes.dropFirst(RequestHeader.byteCount)))
        return try? reader.readLengthPrefixed()
    }

    /// The slot of an encoded request, which is not checked otherwise; nil if the header is incomplete or invalid.
    @inline(__always)
    package static func slot(of bytes: UnsafeRawBufferPointer) -> Slot? {
        guard bytes.count >= RequestHeader.byteCount else { return nil }
        let number = UInt16(littleEndian: bytes.loadUnaligned(fromByteOffset: 2, as: UInt16.self))
        return number < Slot.count ? Slot(rawValue: number) : nil
    }

    /// Decodes all of `bytes`.
    ///
    /// - Throws: `truncated`, `badVarint` or `invalid`. A request is invalid if it has an unknown operation, flag,
    ///   condition, expiry or rule, an oversized key or value, or trailing bytes. Unless `origin` is `logged`, a wrong
    ///   slot or an internal operation is also invalid.
    @export(interface)
    package init(_ bytes: UnsafeRawBufferPointer, from origin: Origin = .submitted) throws(DecodingError) {
        var reader = ByteReader(bytes)
        let number = try reader.readByte()
        guard let operation = Operation(rawValue: number), origin == .logged || !operation.isInternal else {
            throw .invalid(offset: 0, what: "operation \(number)")
        }
        self.operation = operation
        flags = RequestFlags(rawValue: try reader.readByte())
        var valueBytesMax = Limits.valueBytesMax
        if flags.isSubset(of: .plain) {
            strings = nil
        } else {
            (strings, valueBytesMax) = (try Self.readStringRules(bytes, operation, flags), Limits.stringBytesMax)
            reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes.dropLast(StringRules.byteCount)))
            _ = try reader.readBytes(2)
        }
        let slot: UInt16 = try reader.readLittleEndian()
        key = try reader.readLengthPrefixed()
        guard key.count <= Limits.keyBytesMax else {
            throw .invalid(offset: 4, what: "a key of \(key.count) bytes, over \(Limits.keyBytesMax)")
        }
        // Check that the slot matches the key. For a keyless operation, only check that the key is empty: the slot
        // comes from the inner requests, or merely selects a shard.
        guard slot < Slot.count,
            origin == .logged || (operation.isKeyless ? key.isEmpty : Slot(key: key).rawValue == slot)
        else { throw .invalid(offset: 2, what: "slot \(slot)") }
        self.slot = Slot(rawValue: slot)
        switch operation {
        case .get: body = .get
        case .head: body = .head
        case .put:
            let condition = try Self.readCondition(&reader)
            let expiry = try Self.readExpiry(&reader)
            body = .put(
                value: try Self.readValue(&reader, bytesMax: valueBytesMax),
                condition: condition,
                expiry: expiry
            )
        case .delete: body = .delete(condition: try Self.readCondition(&reader))
        case .expire:
            let expiry = try Self.readExpiry(&reader)
            let number = try reader.readByte()
            guard let rule = ExpireRule(rawValue: number) else {
                throw .invalid(offset: reader.offset - 1, what: "expire rule \(number)")
            }
            body = .expire(expiry, rule: rule)
        case .increment: body = .increment(try reader.readLittleEndian())
        case .append: body = .append(try Self.readValue(&reader, bytesMax: valueBytesMax))
        case .setRange: body = try Self.readSetRange(&reader, endMax: valueBytesMax)
        case .advanceTime: body = .advanceTime
        case .evict: body = .evict(version: try reader.readVarint(), needsExpiry: try reader.readByte() != 0)
        case .sweep: body = .sweep(version: try reader.readVarint())
        case .collectionRead, .collectionWrite:
            let request = try CollectionRequest(&reader, flags)
            guard origin == .logged || request.agrees(with: operation, key, self.slot, spans: origin != .submitted)
            else {
                throw .invalid(offset: 0, what: "a header that contradicts \(request.command.name)")
            }
            body = .collection(request)
        default: body = try Self.readFurther(operation, &reader, self.slot, origin)
        }
        guard reader.isAtEnd else { throw .invalid(offset: reader.offset, what: "\(reader.remaining) bytes left over") }
        if flags.contains(.uploaded) { try checkUpload() }
    }

    static func readValue(
        _ reader: inout ByteReader,
        bytesMax: Int = Limits.valueBytesMax
    ) throws(DecodingError) -> UnsafeRawBufferPointer {
        let start = reader.offset
        let value = try reader.readLengthPrefixed()
        guard value.count <= bytesMax else {
            throw .invalid(offset: start, what: "a value of \(value.count) bytes, over \(bytesMax)")
        }
        return value
    }

    static func readCondition(_ reader: inout ByteReader) throws(DecodingError) -> Condition {
        let kind = try reader.readByte()
        switch kind {
        case 0: return .none
        case 1: return .absent
        case 2: return .present
        case 3: return .version(try reader.readVarint())
        default: throw .invalid(offset: reader.offset - 1, what: "condition \(kind)")
        }
    }

    private static func readExpiry(_ reader: inout ByteReader) throws(DecodingError) -> Expiry {
        let kind = try reader.readByte()
        switch kind {
        case 0: return .none
        case 1: return .keep
        case 2: return .after(milliseconds: try reader.readVarint())
        case 3: return .at(milliseconds: try reader.readVarint())
        default: throw .invalid(offset: reader.offset - 1, what: "expiry \(kind)")
        }
    }
}
