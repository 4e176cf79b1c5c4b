package import KVBase
package import KVRequests

// The fields of the operation `round`. docs/formats/entry.md
//
//   u8 step · varint generation · varint counter · fields
//   step   0 begin     –
//          1 lock      slots · query
//          2 fetch     slots · query
//          3 part      varint number · varint length · bytes
//          4 decide    list of: varint shard · varint group · varint index · u8 has writes [· write set]
//          5 finish    u8 has writes [· write set]
//          6 resolve   varint shard

/// One step of a round of transactions across groups, addressed to one shard.
///
/// The reply is `done` if the step took effect, and `conditionFailed` if it should be repeated later. It is `absent`
/// if the round is over; its version is then the newest generation that the shard knows.
package struct RoundCommand: Sendable, Equatable {
    package enum Step: Sendable, Equatable {
        /// To shard 0: closes all rounds. The reply's version is a new generation, higher than the command's.
        case begin
        /// Locks slots, and is answered with a `Grant`. The leader logs the command with an empty query.
        ///
        /// If the group's disks are full, the reply's integer is a `SpaceUse.Room`.
        case lock([Slot], RowQuery)
        /// Like `lock`, for slots that the round already holds; never logged.
        case fetch([Slot], RowQuery)
        /// Stores a piece of a write set that is too large for the decision.
        case part(number: UInt32, [UInt8])
        /// To shard 0: commits the round, unless it is closed.
        case decide([Share])
        /// Applies the round's writes, and unlocks the shard.
        case finish(WriteSet?)
        /// To shard 0: closes the round. If it has committed writes for the shard, the reply's value holds them.
        case resolve(ShardID)
    }

    /// One shard's part in a decision.
    package struct Share: Sendable, Equatable {
        package var shard: ShardID
        package var group: GroupID
        /// An index in the group's log at which the shard held all of the round's locks and parts.
        package var index: LogIndex
        package var writes: WriteSet?

        package init(shard: ShardID, group: GroupID, index: LogIndex, writes: WriteSet?) {
            (self.shard, self.group, self.index, self.writes) = (shard, group, index, writes)
        }
    }

    /// The integer of a `conditionFailed` reply from a leader that is busy with a slow script.
    package static let busyMark: Int64 = 1

    package var round: RoundID
    package var step: Step

    package init(_ round: RoundID, _ step: Step) { (self.round, self.step) = (round, step) }

    package init(_ fields: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(fields)
        let number = try reader.readByte()
        round = try RoundID(&reader)
        switch number {
        case 0: step = .begin
        case 1: step = .lock(try reader.readSlots(), try RowQuery(&reader))
        case 2: step = .fetch(try reader.readSlots(), try RowQuery(&reader))
        case 3: step = .part(number: try reader.readVarint32(), try reader.readCopy())
        case 4: step = .decide(try reader.readList(Self.readShare))
        case 5: step = .finish(try WriteSet.read(&reader))
        case 6: step = .resolve(ShardID(try reader.readVarint32()))
        default: throw .invalid(offset: 0, what: "step \(number) of a round")
        }
        try reader.expectEnd()
    }

    /// Decodes a whole request; nil if it has another operation or is malformed.
    package init?(request bytes: UnsafeRawBufferPointer) {
        guard bytes.first == Operation.round.rawValue, case .round(let fields) = try? Request(bytes, from: .logged).body
        else { return nil }
        try? self.init(fields)
    }

    private static func readShare(_ reader: inout ByteReader) throws(DecodingError) -> Share {
        Share(
            shard: ShardID(try reader.readVarint32()),
            group: GroupID(try reader.readVarint32()),
            index: try reader.readVarint(),
            writes: try WriteSet.read(&reader)
        )
    }

    /// A batch with this command alone, for the shard that owns `slot`.
    package func batch(in slot: Slot) -> RequestBatch {
        var batch = RequestBatch()
        batch.round(in: slot, append(to:))
        return batch
    }

    private var stepNumber: UInt8 {
        switch step {
        case .begin: 0
        case .lock: 1
        case .fetch: 2
        case .part: 3
        case .decide: 4
        case .finish: 5
        case .resolve: 6
        }
    }

    private func append(to bytes: inout [UInt8]) {
        bytes.reserveCapacity(256)
        bytes.append(stepNumber)
        round.append(to: &bytes)
        switch step {
        case .begin: break
        case .lock(let slots, let query), .fetch(let slots, let query):
            bytes.append(slots: slots)
            query.append(to: &bytes)
        case .part(let number, let part):
            bytes.append(varint: UInt64(number))
            bytes.append(lengthPrefixed: part)
        case .decide(let shares):
            bytes.append(list: shares) { bytes, share in
                bytes.append(varint: UInt64(share.shard.rawValue))
                bytes.append(varint: UInt64(share.group.rawValue))
                bytes.append(varint: share.index)
                WriteSet.append(share.writes, to: &bytes)
            }
        case .finish(let writes): WriteSet.append(writes, to: &bytes)
        case .resolve(let shard): bytes.append(varint: UInt64(shard.rawValue))
        }
    }
}
