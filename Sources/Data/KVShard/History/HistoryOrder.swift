package import KVBase
import KVRequests

// The fields of the internal operation `history`. docs/formats/entry.md
//
//   u8 kind · varint generation · fields
//   kind   0 stop · 1 keep · 2 trim, then varint revision · varint trimmed bytes · varint oldest time

/// A leader's command to start, trim or stop a shard's history.
///
/// Late or duplicate orders have no effect.
package struct HistoryOrder: Sendable, Equatable {
    package enum Action: Sendable, Equatable {
        /// Removes the history and stops recording.
        case stop
        /// Starts the history, unless it is on already.
        case keep
        /// Removes the history rows up to and including the given revision, and stores `trimmedBytes` and `oldestTime`
        /// in the `HistoryMark`.
        case trim(through: UInt64, trimmedBytes: UInt64, oldestTime: UInt64)
    }

    package let action: Action
    /// The generation of the retention setting from which this `HistoryOrder` was derived.
    package let generation: UInt64

    package init(_ action: Action, generation: UInt64) { (self.action, self.generation) = (action, generation) }

    package init(_ fields: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(fields)
        let kind = try reader.readByte()
        generation = try reader.readVarint()
        switch kind {
        case 0: action = .stop
        case 1: action = .keep
        case 2:
            action = .trim(
                through: try reader.readVarint(),
                trimmedBytes: try reader.readVarint(),
                oldestTime: try reader.readVarint()
            )
        default: throw .invalid(offset: 0, what: "history order \(kind)")
        }
        try reader.expectEnd()
    }

    package var encoded: [UInt8] {
        let (kind, fields): (UInt8, [UInt64]) =
            switch action {
            case .stop: (0, [])
            case .keep: (1, [])
            case .trim(let through, let trimmedBytes, let oldestTime): (2, [through, trimmedBytes, oldestTime])
            }
        var bytes = [kind]
        for number in [generation] + fields { bytes.append(varint: number) }
        return bytes
    }
}

extension EntryBuilder {
    /// Appends a command that manages a shard's change history.
    ///
    /// The same log entry must not contain any client writes.
    package mutating func append(_ order: HistoryOrder, shard: ShardID, epoch: Epoch) {
        let request = [UInt8](request: .history) + order.encoded
        _ = request.withUnsafeBytes { append($0, shard: shard, epoch: epoch) }
    }
}
