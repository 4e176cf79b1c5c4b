package import KVBase
package import KVRequests

// The payload of an entry of kind `commands` in a group that owns shards. docs/formats/entry.md
//
//   repeated:  varint shard · varint epoch · varint length · request (docs/formats/request.md)
//
// The requests of one entry take effect together: in memory in one step, and on disk entries are whole or absent.

package enum EntryFormat {
    /// The maximum size of a proposed entry's payload, in bytes.
    package static let payloadBytesMax = Limits.entryBytesMax
    /// The maximum size of the three varints that frame a request.
    package static let overheadBytesMax = 5 + 10 + 5
}

/// Builds the payload of one entry.
///
/// The builder can be reused after `take`.
package struct EntryBuilder: Sendable {
    package private(set) var payload: [UInt8] = []
    /// The number of commands, which is also the next command's ordinal.
    package private(set) var count = 0

    package init() {}

    package var isEmpty: Bool { count == 0 }
    /// The payload's size in bytes.
    package var size: Int { payload.count }

    package mutating func reserveCapacity(_ bytes: Int) { payload.reserveCapacity(bytes) }

    /// Adds an encoded request; returns its ordinal in the entry.
    @discardableResult
    package mutating func append(_ request: UnsafeRawBufferPointer, shard: ShardID, epoch: Epoch) -> Int {
        let (number, length) = (UInt64(shard.rawValue), UInt64(request.count))
        let headerCount: Int = varintSize(number) + varintSize(epoch.rawValue) + varintSize(length)
        payload.append(byteCount: headerCount + request.count) { memory in
            var offset = memory.store(varint: number)
            offset = memory.store(varint: epoch.rawValue, at: offset)
            _ = memory.store(lengthPrefixed: request, at: offset)
        }
        defer { count += 1 }
        return count
    }

    /// Adds an item of a batch; returns its ordinal in the entry.
    @discardableResult
    package mutating func append(
        _ item: RequestBatch.Item,
        of batch: borrowing RequestBatch,
        shard: ShardID,
        epoch: Epoch
    ) -> Int {
        batch.bytes.withUnsafeBytes { append(item.request(in: $0), shard: shard, epoch: epoch) }
    }

    /// Adds a command that only advances the shard's logged time to the entry's time.
    @discardableResult
    package mutating func appendAdvanceTime(shard: ShardID, epoch: Epoch) -> Int {
        // The operation is followed by empty flags, slot 0 and an empty key.
        let request: (UInt8, UInt8, UInt8, UInt8, UInt8) = (Operation.advanceTime.rawValue, 0, 0, 0, 0)
        return withUnsafeBytes(of: request) { append($0, shard: shard, epoch: epoch) }
    }

    /// Adds a command that removes `key` if it still has `version` and has expired by the entry's time.
    @discardableResult
    package mutating func appendSweep(_ key: [UInt8], version: UInt64, shard: ShardID, epoch: Epoch) -> Int {
        var request = [UInt8](request: .sweep, in: Slot(key: key), key: key)
        request.append(varint: version)
        return request.withUnsafeBytes { append($0, shard: shard, epoch: epoch) }
    }

    /// Adds a command that evicts `key` if it still has `version`; version 0 matches any version.
    package mutating func appendEviction(
        _ key: [UInt8],
        version: UInt64,
        needsExpiry: Bool,
        shard: ShardID,
        epoch: Epoch
    ) {
        var request = [UInt8](request: .evict, in: Slot(key: key), key: key)
        request.append(varint: version)
        request.append(needsExpiry ? 1 : 0)
        _ = request.withUnsafeBytes { append($0, shard: shard, epoch: epoch) }
    }

    /// Adds a command that removes a session or idempotency token if it has expired by the entry's time.
    @discardableResult
    package mutating func appendSweep(record rowKey: [UInt8], shard: ShardID, epoch: Epoch) -> Int {
        let request = [UInt8](request: .sweepRecord, key: Array(rowKey.dropFirst()))
        return request.withUnsafeBytes { append($0, shard: shard, epoch: epoch) }
    }

    /// Adds one step of a shard move or a split; `epoch` is the epoch of that `ShardOrder`.
    @discardableResult
    package mutating func append(_ order: ShardOrder, shard: ShardID, epoch: Epoch) -> Int {
        var request = [UInt8](request: .shardOrder)
        switch order {
        case .freeze: request.append(0)
        case .resume(let since):
            request.append(1)
            request.append(varint: since.rawValue)
        case .release(let group):
            request.append(2)
            request.append(varint: UInt64(group.rawValue))
        case .adopt(let group, let revision, let chainedHash):
            request.append(3)
            request.append(varint: UInt64(group.rawValue))
            request.append(varint: revision)
            request.append(littleEndian: chainedHash)
        case .split(let split, let isRepeat):
            request.append(4)
            request.append(varint: UInt64(split.shard.rawValue))
            request.append(slotRange: split.slots)
            request.append(varint: UInt64(split.cut))
            request.append(varint: UInt64(split.upper.rawValue))
            request.append(isRepeat ? 1 : 0)
        case .continueRevisions(let moment):
            request.append(5)
            request.append(varint: moment)
        }
        return request.withUnsafeBytes { append($0, shard: shard, epoch: epoch) }
    }

    /// Returns the payload and resets the builder.
    package mutating func take() -> [UInt8] {
        defer {
            payload = []
            count = 0
        }
        return payload
    }
}

/// One command of an entry: its target shard, and the position of its request.
package struct EntryCommand: Sendable, Equatable {
    /// The zero-based position among the entry's commands.
    package var ordinal: UInt32
    package var shard: ShardID
    /// The shard's epoch when the request was routed.
    package var epoch: Epoch
    /// Where the request starts in the payload.
    package var offset: Int
    package var length: Int

    /// - Precondition: the command was read from `payload`.
    package func request(in payload: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: payload[offset..<offset + length])
    }
}

/// Iterates over the commands in an entry's payload.
///
/// SAFETY: the reader points into the payload, so the caller must keep the payload alive.
package struct EntryReader {
    private var reader: ByteReader
    private var ordinal: UInt32 = 0

    package init(_ payload: UnsafeRawBufferPointer) { reader = ByteReader(payload) }

    /// The next command, without decoding its request; nil at the end.
    ///
    /// - Throws: `truncated`, `badVarint`, or `invalid` for a shard number that is out of range.
    package mutating func next() throws(DecodingError) -> EntryCommand? {
        guard !reader.isAtEnd else { return nil }
        let start = reader.offset
        let number = try reader.readVarint()
        guard let shard = UInt32(exactly: number) else { throw .invalid(offset: start, what: "shard \(number)") }
        let epoch = try reader.readVarint()
        let length = try reader.readLengthPrefixed().count
        defer { ordinal += 1 }
        return EntryCommand(
            ordinal: ordinal,
            shard: ShardID(shard),
            epoch: Epoch(epoch),
            offset: reader.offset - length,
            length: length
        )
    }
}

extension [UInt8] {
    /// Starts an internal request, whose fields the caller appends; `fieldBytes` estimates their size.
    init(request operation: Operation, in slot: Slot = Slot(rawValue: 0), key: [UInt8] = [], fieldBytes: Int = 16) {
        self.init()
        reserveCapacity(8 + key.count + fieldBytes)
        append(operation.rawValue)
        append(0)
        append(littleEndian: slot.rawValue)
        append(lengthPrefixed: key)
    }
}

extension [UInt8] {
    /// Calls `body` with each command of this entry payload, and with the command's request.
    ///
    /// It stops at a malformed command. Payloads that this node has built or applied have none.
    package func forEachCommand(_ body: (EntryCommand, UnsafeRawBufferPointer) -> Void) {
        withUnsafeBytes { payload in
            var reader = EntryReader(payload)
            while let command = try? reader.next() { body(command, command.request(in: payload)) }
        }
    }
}
