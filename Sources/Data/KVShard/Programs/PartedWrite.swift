import DequeModule
package import KVBase
import KVCollections
import KVStorage

/// A write that is too large for one entry: several entries store its parts, and a final entry runs them.
package struct PartedWrite {
    /// The maximum number of parts that are logged but not yet applied.
    ///
    /// Heartbeats queue behind the parts, so too many parts would delay them.
    private static let partsInFlightMax: LogIndex = 16

    private let term: Term
    private let partBytes: Int
    private var payloads: Deque<[UInt8]> = []
    private var shards: [(shard: ShardID, epoch: Epoch, parts: LoggedParts)] = []
    /// The log index at which this write's next entry must be appended.
    ///
    /// The write's entries must be consecutive, because an unrelated entry between them could change the state from
    /// which the write was computed.
    package private(set) var nextIndex: LogIndex

    init(_ stamp: EntryStamp, partBytes: Int) {
        (term, nextIndex, self.partBytes) = (stamp.term, stamp.index, partBytes)
    }

    package var hasParts: Bool { !payloads.isEmpty }

    /// Adds all requests for one shard; `slot` is any slot of that shard.
    mutating func add(
        _ requests: [UnsafeRawBufferPointer],
        in slot: Slot,
        of shard: ShardID,
        _ mark: TabletMark,
        stagedBytes: Int
    ) {
        var stream: [UInt8] = []
        stream.reserveCapacity(requests.reduce(0) { $0 + $1.count + varintSize(UInt64($1.count)) })
        for request in requests { stream.append(lengthPrefixed: request) }
        var id = ContentHash(mark.chainedHash)
        id.add(term)
        id.add(nextIndex)
        let parts = LoggedParts(
            head: PageKey(slot: slot, id: id.value | LoggedParts.idMark, part: .head),
            count: UInt64((stream.count + partBytes - 1) / partBytes),
            secret: mark.chainedHash,
            stagedBytes: UInt64(max(stagedBytes, stream.count))
        )
        var entry = EntryBuilder()
        func write(_ page: [UInt8], as key: PageKey) {
            _ = LoggedRows.request(writing: page, as: key).withUnsafeBytes {
                entry.append($0, shard: shard, epoch: mark.epoch)
            }
        }
        write(Database.system.stored("parts".utf8), as: parts.head)
        for number in 0..<parts.count {
            write(Array(stream[(Int(number) * partBytes)...].prefix(partBytes)), as: parts.page(number))
            payloads.append(entry.take())
        }
        shards.append((shard, mark.epoch, parts))
    }

    /// Returns the payload of the next part to propose; nil if no part is left, or if too many parts are in flight.
    package func nextPart(applied: LogIndex) -> [UInt8]? {
        nextIndex <= applied + Self.partsInFlightMax ? payloads.first : nil
    }

    package mutating func partProposed() {
        payloads.removeFirst()
        nextIndex += 1
    }

    /// Appends two commands per shard to the final entry: one runs the stored parts, and the other deletes them.
    package func finish(_ entry: inout EntryBuilder) {
        for (shard, epoch, parts) in shards {
            _ = parts.request.withUnsafeBytes { entry.append($0, shard: shard, epoch: epoch) }
            entry.append(
                Collector.Orphan(head: parts.head, pages: (0..<parts.count).map(parts.page)),
                shard: shard,
                epoch: epoch
            )
        }
    }
}
