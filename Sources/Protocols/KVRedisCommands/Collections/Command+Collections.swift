import KVBase
import KVRequests

// Commands on collections share one handler, which passes their arguments unchanged to `KVCollections`.

/// The commands whose `@fast` category in Redis differs from `isQuick`.
///
/// An ACL rule must cover the same commands here as in Redis.
private let ratedOtherwiseByRedis: Set<CollectionCommand> = [
    .lpop, .rpop, .spop, .zpopmin, .zpopmax, .xautoclaim, .lindex, .lset, .lmove, .rpoplpush, .pfcount, .geoadd,
    .geodist, .geohash, .geopos,
]

extension Command {
    /// Creates the table entry for a collection command; `shape` sets the format of expiry times in its reply.
    init(_ command: CollectionCommand, named name: String? = nil, shape: ReplyShape = .result, _ summary: String? = nil)
    {
        let summary = summary ?? command.row.summary ?? ""
        var flags: Flags = command.isWrite ? .write : .readOnly
        if command.isQuick != ratedOtherwiseByRedis.contains(command) { flags.insert(.fast) }
        if !command.isQuick, !command.isWrite { flags.insert(.mayBeLong) }
        if command.keyLayout == .radius { flags.insert(.mayBeLong) }
        self.init(name ?? command.name, command.arity, flags, keys: CommandKeys(of: command), summary) {
            (session, arguments) throws(RESPError) in
            try CollectionCommands(session: session).send(
                command.variant(count: arguments.count - 1) { arguments[$0 + 1] },
                arguments,
                shape
            )
        }
        if shape == .result { collectionCommand = command }
    }
}

extension CommandKeys {
    fileprivate init(of command: CollectionCommand) {
        let use: Use = !command.isWrite ? .read : command.revealsContent ? .readAndUpdate : .update
        let uses: [Use] =
            if command.storesInFirstKey {
                [.overwrite, .read]
            } else if command.mergesIntoFirstKey {
                [.readAndUpdate, .read]
            } else {
                command.isWrite && command.keyLayout == .firstTwo ? [.readAndDelete, .insert] : [use]
            }
        switch command.keyLayout {
        case .first: self = .first(use, onlyReads: .ofCollection(command))
        case .firstTwo: self.init(first: 1, last: 2, step: 1, uses: uses)
        case .all: self.init(first: 1, last: -1, step: 1, uses: uses)
        case .allButFirst: self.init(first: 2, last: -1, step: 1, uses: uses)
        case .counted: self.init(first: 0, last: 0, step: 0, uses: uses, movable: command)
        case .streams: self.init(first: 0, last: 0, step: 0, uses: uses, movable: command)
        case .firstAndCounted: self.init(first: 1, last: 1, step: 1, uses: uses, movable: command)
        case .sort, .radius: self.init(first: 1, last: 1, step: 1, uses: [.read, .overwrite], movable: command)
        }
    }
}

struct CollectionCommands: CommandHandlers {
    let session: RedisSession

    func send(_ command: CollectionCommand, _ arguments: Arguments, _ shape: ReplyShape) throws(RESPError) {
        let spannedSlots = try checkKeys(of: command, arguments)
        if command == .hincrbyfloat { try checkIncrement(arguments[3]) }
        let tag = expect(shape, command.isWrite ? .write : .read)
        batch.collection(
            command,
            count: arguments.count - 1,
            tag: tag,
            consistency: command.isWrite ? .linearizable : consistency,
            seed: command.needsSeed ? session.destination.nextSeed() : 0,
            packedElementsMax: shared.packing.elementsMax(for: command)
        ) { arguments[$0 + 1] }
        let changesNothing = command.changesNothing(count: arguments.count - 1) { arguments[$0 + 1] }
        if changesNothing { session.destination.markLoggedRead(tag) }
        if let spannedSlots {
            session.destination.spanSlots(spannedSlots)
        } else if command == .spop, mayEmptyDamagedSet(arguments) {
            session.destination.spanSlots([Slot(key: arguments[1])])
        } else if command == .xreadgroup, mayExceedLoggedRead(arguments) {
            session.destination.spanSlots([batch.items[batch.items.count - 1].slot])
        } else if session.destination.sendLastIfLong() {
            return
        } else if command.isWrite {
            // Later writes must not run before this read has succeeded.
            if changesNothing, !session.destination.isCapturing { session.pipeline.sendLastAlone() }
        } else if !command.isQuick {
            session.destination.allowLongReply(tag)
        }
    }

    /// Whether an SPOP should first be tried in the leader executor, which refuses it on a damaged set.
    ///
    /// Once logged, an SPOP of all members deletes the set, including the members that it could not find. Only a
    /// cluster with large writes can have damaged sets, and such a set has grown beyond a packed one.
    private func mayEmptyDamagedSet(_ arguments: Arguments) -> Bool {
        arguments.count == 3 && !session.destination.isCapturing
            && ((try? arguments.integer(2)) ?? 0) >= CollectionLimits.packedElementsMax
    }

    /// The logged command would take a number past kv's limits for bad input, which stops no later write.
    @inline(never)
    private func checkIncrement(_ text: UnsafeRawBufferPointer) throws(RESPError) {
        if DecimalNumber.isPastLimits(text) { throw RESPError(ServiceError.decimalPastLimits) }
    }

    /// Whether an XREADGROUP must run in the leader executor, where a transaction or a script runs anyway.
    @inline(never)
    private func mayExceedLoggedRead(_ arguments: Arguments) -> Bool {
        guard !session.destination.isCapturing,
            let options = try? StreamReadOptions(.xreadgroup, count: arguments.count - 1, { arguments[$0 + 1] })
        else { return false }
        return StreamRead.mayExceedLoggedRead(options, arguments)
    }

    /// Throws if an argument or a key is too long; returns the keys' slots if the command may use more than one.
    private func checkKeys(of command: CollectionCommand, _ arguments: Arguments) throws(RESPError) -> [Slot]? {
        let sizes = arguments.ranges.dropFirst().lazy.map(\.count)
        if command == .xadd || command == .xaddWithPolicy {
            // All fields of a stream's entry are stored as one value.
            try requireFit(sizes.dropFirst())
        } else if Self.encodedSize(sizes) > shared.settings.argumentBytesMax.withRoomForElement {
            throw .overAtomicBytes("the command", shared.settings.argumentBytesMax)
        }
        guard command.keyLayout != .first else {
            _ = try key(arguments, 1)
            return nil
        }
        let indices = command.keyIndices(count: arguments.count - 1) { arguments[$0 + 1] }
        let slots = try indices.map { index throws(RESPError) in Slot(key: try key(arguments, index + 1)) }
        guard slots.contains(where: { $0 != slots[0] }) else {
            // A SORT pattern may refer to keys in other slots. The Redis Cluster listener skips this check, because the
            // engine refuses such patterns for its clients.
            guard let slot = slots.first, !shared.settings.isRedirecting else { return nil }
            return command.hasPattern(outside: slot, count: arguments.count - 1) { arguments[$0 + 1] } ? slots : nil
        }
        try requireSpanning()
        return slots
    }
}
