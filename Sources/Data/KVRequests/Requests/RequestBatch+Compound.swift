package import KVBase

// Compound requests are built by wrapping the last requests of the batch.

extension RequestBatch {
    /// Adds a write at an offset within a value; any gap is filled with zeros.
    ///
    /// - Precondition: offset plus length is within the limit of `strings`, or else of `Limits.valueBytesMax`.
    package mutating func setRange(
        _ key: UnsafeRawBufferPointer,
        at offset: UInt64,
        _ bytes: UnsafeRawBufferPointer,
        tag: UInt64
    ) {
        add(.setRange, key, tag: tag) {
            $0.append(varint: offset)
            $0.append(lengthPrefixed: bytes)
        }
        addStringRules(forValue: bytes)
    }

    /// Adds an increment by a fractional amount; an absent key counts as 0.
    ///
    /// - Precondition: `amount` is text that parses as a `DecimalNumber`. Otherwise, the request is refused.
    package mutating func addDecimal(_ key: UnsafeRawBufferPointer, _ amount: UnsafeRawBufferPointer, tag: UInt64) {
        add(.addDecimal, key, tag: tag) { $0.append(lengthPrefixed: amount) }
    }

    /// Adds a request that moves a value and its expiry to another key.
    ///
    /// - Precondition: both keys are in the same slot, or `makeLastSpanSlots` is called next.
    package mutating func rename(
        _ key: UnsafeRawBufferPointer,
        to destination: UnsafeRawBufferPointer,
        options: RenameOptions = [],
        tag: UInt64
    ) {
        add(.rename, key, tag: tag) {
            $0.append(options.rawValue)
            $0.append(lengthPrefixed: destination)
        }
    }

    /// Adds a precondition for the transaction that this request is later joined into.
    package mutating func check(_ key: UnsafeRawBufferPointer, _ condition: Condition, tag: UInt64) {
        add(.check, key, tag: tag) { Self.append(condition, to: &$0) }
    }

    /// Adds a request that removes all keys from the shard that owns `slot`.
    package mutating func clear(_ slot: Slot, tag: UInt64) { add(.clear, [], .empty, slot, tag: tag) { _ in } }

    /// Adds a request that opens a session in the shard that owns `slot`.
    package mutating func openSession(_ session: UInt64, lifeMilliseconds: UInt64, _ slot: Slot, tag: UInt64) {
        add(.openSession, [], .empty, slot, tag: tag) {
            $0.append(littleEndian: session)
            $0.append(varint: lifeMilliseconds)
        }
    }

    /// Adds a keep-alive for a session in the shard that has `slot`.
    package mutating func keepSession(_ session: UInt64, _ slot: Slot, tag: UInt64) {
        add(.keepSession, [], .empty, slot, tag: tag) { $0.append(littleEndian: session) }
    }

    /// Adds a request that ends a session in the shard that owns `slot`.
    package mutating func endSession(_ session: UInt64, _ slot: Slot, tag: UInt64) {
        add(.endSession, [], .empty, slot, tag: tag) { $0.append(littleEndian: session) }
    }

    /// Whether all of `items[first...]` are read-only.
    package func onlyReads(from first: Int) -> Bool {
        items[first...].allSatisfy(\.operation.mayBeInUnloggedTransaction)
    }

    /// Joins `items[first...]` into one transaction.
    ///
    /// With the `.allOrNothing` flag, a read-only transaction is served as a read without a log
    /// entry. Omit the flag if the transaction must be ordered after writes in flight.
    ///
    /// - Returns: false, without changing the batch, if the keys have different slots.
    /// - Precondition: `first` is a valid index.
    package mutating func joinAsTransaction(from first: Int, flags: RequestFlags = [], tag: UInt64) -> Bool {
        precondition(first < items.count, "no item \(first) of \(items.count)")
        let slot = items[first].slot
        guard items[first...].allSatisfy({ $0.slot == slot }) else { return false }
        join(from: first, in: slot, flags: flags, tag: tag)
        return true
    }

    mutating func join(from first: Int, in slot: Slot, flags: RequestFlags, tag: UInt64) {
        let isUnloggedTransaction = flags.contains(.allOrNothing) && onlyReads(from: first)
        let usesCollections = items[first...].contains(where: \.usesCollections)
        prefixWithLengths(from: first)
        enclose(from: first, in: .transaction, flags, slot, tag: tag) { _ in }
        items[items.count - 1].isWrite = !isUnloggedTransaction
        items[items.count - 1].usesCollections = usesCollections
    }

    /// Encodes the requests as the body of a transaction.
    func transactionBody(_ items: ArraySlice<Item>) -> [UInt8] {
        var body: [UInt8] = []
        body.reserveCapacity(items.reduce(0) { $0 + Int($1.length) + 3 })
        bytes.withUnsafeBytes { bytes in
            for item in items { body.append(lengthPrefixed: item.request(in: bytes)) }
        }
        return body
    }

    /// Wraps the last request in a session.
    ///
    /// - Precondition: the request is a key write or a transaction.
    package mutating func putLastInSession(_ stamp: SessionStamp, flags: RequestFlags = [], tag: UInt64? = nil) {
        wrapLast(.inSession, flags: flags, tag: tag) {
            $0.append(littleEndian: stamp.session)
            $0.append(varint: stamp.sequence)
            $0.append(varint: stamp.lowestOutstanding)
        }
    }

    /// Wraps the last request in an idempotency token.
    ///
    /// - Precondition: the request is a key write or a transaction; the token has 1 … `SessionLimits.tokenBytesMax`
    ///   bytes.
    package mutating func doLastOnce(token: [UInt8], keepMilliseconds: UInt64, tag: UInt64? = nil) {
        wrapLast(.once, tag: tag) {
            $0.append(lengthPrefixed: token)
            $0.append(varint: keepMilliseconds)
        }
    }

    mutating func wrapLast(
        _ operation: Operation,
        flags: RequestFlags = [],
        tag: UInt64?,
        _ header: (inout [UInt8]) -> Void
    ) {
        guard let last = items.last else { preconditionFailure("the batch is empty") }
        precondition(
            last.operation.mayBeOnce || operation == .across || operation == .claim,
            "\(last.operation) cannot be in a session"
        )
        enclose(from: items.count - 1, in: operation, flags, last.slot, tag: tag ?? last.tag, header)
        items[items.count - 1].usesCollections = last.usesCollections
    }

    private mutating func add(
        _ operation: Operation,
        _ key: UnsafeRawBufferPointer,
        tag: UInt64,
        _ fields: (inout [UInt8]) -> Void
    ) {
        add(operation, [], key, Slot(key: key), tag: tag, fields)
    }
}
