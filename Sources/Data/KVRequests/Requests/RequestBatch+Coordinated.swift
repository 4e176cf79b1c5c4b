package import KVBase

// Requests whose keys are in several groups. docs/design/transactions.md

extension Slot {
    /// The slot whose leader coordinates the requests that span groups; it is always in shard 0.
    package static var ofCoordinator: Slot { Slot(rawValue: 0) }
}

extension RequestBatch {
    /// Sends the batch's last request straight to the coordinator.
    ///
    /// This is only an optimization. A group's leader forwards a request to the coordinator anyway when it finds a key
    /// of another group.
    ///
    /// - Precondition: `Request.isForExecutor` holds for the request.
    package mutating func coordinateLast() {
        let last = takeLast()
        last.bytes.withUnsafeBytes { coordinate($0, like: last.items[0], tag: last.items[0].tag) }
    }

    /// Adds a request that asks the coordinator to run an encoded request.
    package mutating func coordinate(_ request: UnsafeRawBufferPointer, like item: Item, tag: UInt64) {
        add(.coordinated, [], .empty, .ofCoordinator, tag: tag) { $0 += request }
        items[items.count - 1].usesCollections = item.usesCollections
    }

    /// Adds a step of a round for the shard that owns `slot`; `fields` appends the encoded `RoundCommand`.
    package mutating func round(in slot: Slot, _ fields: (inout [UInt8]) -> Void) {
        add(.round, [], .empty, slot, tag: 0, fields)
    }
}

extension Request {
    static func readCoordinated(
        _ reader: inout ByteReader,
        _ slot: Slot,
        _ origin: Origin
    ) throws(DecodingError) -> Body {
        let start = reader.offset
        let bytes = try reader.readBytes(reader.remaining)
        guard origin != .logged else { return .coordinated(bytes) }
        guard slot == .ofCoordinator, let operation = bytes.first.flatMap(Operation.init),
            isForExecutor(bytes, operation)
        else { throw .invalid(offset: start, what: "a request that cannot span groups") }
        _ = try Request(bytes)
        return .coordinated(bytes)
    }
}

/// The part of a shard that must be unlocked for a write to take effect.
package enum LockScope {
    case nothing, slot, shard
}

extension Operation {
    package var lockScope: LockScope {
        switch self {
        case .clear, .clearDatabases, .shardOrder: .shard
        case .readOn, .openSession, .keepSession, .endSession, .coordinated, .round, .advanceTime, .sweepRecord,
            .history, .runParts, .allowance, .etcdRead, .etcdWrite:
            .nothing
        default: .slot
        }
    }
}

extension ServiceError {
    /// The error for a request that has waited too long for a lock.
    package static func locked(_ shard: ShardID) -> ServiceError {
        ServiceError(
            .overloaded,
            "a transaction across groups still locks keys of shard \(shard), so nothing was done;"
                + " try again, and check 'kvctl status' if this lasts"
        )
    }
}
