package import KVBase

extension RequestBatch {
    /// Adds a collection command; `count` is the number of arguments after its name.
    ///
    /// The reply has the outcome `result`. It also carries the first key's type, version and expiry after the command.
    ///
    /// - Precondition: the command accepts `count` arguments. Its keys are in one slot, unless `makeLastSpanSlots` is
    ///   called next. Otherwise the request is refused. `argument` returns the same bytes each time it gets an index.
    package mutating func collection(
        _ command: CollectionCommand,
        count: Int,
        tag: UInt64,
        consistency: Consistency = .linearizable,
        seed: UInt64 = 0,
        packedElementsMax: Int = CollectionLimits.packedElementsMax,
        _ argument: (Int) -> UnsafeRawBufferPointer
    ) {
        // If the command's key-count argument is invalid, no key can be found, so route by the second argument. The
        // shard will reject the command anyway.
        let traits = command.traits
        let first = traits.keys == .first ? 0 : command.keyIndices(count: count, argument).first ?? 1
        var key = argument(first)
        if key.count > Limits.keyBytesMax { key = UnsafeRawBufferPointer(rebasing: key[..<Limits.keyBytesMax]) }
        let header = CollectionHeader(command, packedElementsMax: packedElementsMax, seed: seed)
        var size = header.byteCount
        for index in 0..<count {
            let length = argument(index).count
            size += varintSize(UInt64(length)) + length
        }
        // The options of XADD start with a letter, and its id does not.
        let mayTrim = command.mayTrim && (command != .xadd || argument(1).first ?? 0 >= UInt8(ascii: "A"))
        let operation: Operation = traits.effect == .read ? .collectionRead : .collectionWrite
        add(operation, mayTrim ? .trimsInPlace : [], key, Slot(key: key), tag: tag) { bytes in
            bytes.append(byteCount: size) { fields in
                var offset = header.store(in: fields, at: 0)
                for index in 0..<count { offset = fields.store(lengthPrefixed: argument(index), at: offset) }
            }
        }
        let last = items.count - 1
        items[last].usesCollections = true
        if consistency != .linearizable { items[last].consistency = consistency }
        if strings != nil, command.storesString { addStringRules(for: command, count: count, argument) }
    }

    /// Adds a command on collections from owned arguments.
    package mutating func collection(
        _ command: CollectionCommand,
        _ arguments: [[UInt8]],
        tag: UInt64,
        consistency: Consistency = .linearizable,
        seed: UInt64 = 0,
        packedElementsMax: Int = CollectionLimits.packedElementsMax
    ) {
        let ends = arguments.reduce(into: [0]) { $0.append($0[$0.count - 1] + $1.count) }
        var joined: [UInt8] = []
        joined.reserveCapacity(ends[arguments.count])
        for argument in arguments { joined += argument }
        joined.withUnsafeBytes { bytes in
            collection(
                command,
                count: arguments.count,
                tag: tag,
                consistency: consistency,
                seed: seed,
                packedElementsMax: packedElementsMax
            ) { UnsafeRawBufferPointer(rebasing: bytes[ends[$0]..<ends[$0 + 1]]) }
        }
    }

    /// Adds a request for the next part of a long reply.
    ///
    /// Pass the previous part's `Reply.integer` as `number`.
    package mutating func readOn(_ number: Int64, _ slot: Slot, tag: UInt64, consistency: Consistency) {
        add(.readOn, [], .empty, slot, tag: tag) { $0.append(littleEndian: number) }
        items[items.count - 1].consistency = consistency
    }

    /// Adds a request that runs a program on the leader.
    ///
    /// The request is routed by `key`, which can be any key that the program uses.
    package mutating func program(_ program: [UInt8], key: UnsafeRawBufferPointer, tag: UInt64) {
        self.program(key: key, tag: tag) { $0.append(contentsOf: program) }
    }

    /// Adds a program whose bytes `encode` appends.
    package mutating func program(key: UnsafeRawBufferPointer, tag: UInt64, _ encode: (inout [UInt8]) -> Void) {
        add(.program, [], key, Slot(key: key), tag: tag, encode)
    }
}

extension Request {
    /// Whether the request contains a command on collections.
    var usesCollections: Bool {
        switch body {
        case .collection: true
        case .transaction(let inner):
            (try? Self.requests(ofTransaction: inner))?.contains(where: \.usesCollections) == true
        case .inSession(_, let inner), .once(_, _, let inner):
            (try? Request(inner, from: .logged))?.usesCollections == true
        default: false
        }
    }
}

extension CollectionCommand {
    /// Whether the command can remove a range of a list or a stream, and so heeds `RequestFlags.trimsInPlace`.
    package var mayTrim: Bool {
        switch self {
        case .ltrim, .xadd, .xaddWithPolicy, .xtrim, .xtrimWithPolicy: true
        default: false
        }
    }
}
