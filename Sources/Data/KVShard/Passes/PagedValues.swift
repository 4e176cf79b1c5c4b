import KVBase
import KVCollections
import KVRequests

/// The long strings and spread collections that one command names.
///
/// A command stops at its first missing page, so a dry run reveals nothing about its further keys. Reading ahead in all
/// its values together keeps each key from costing passes of its own.
struct PagedValues {
    private struct Value {
        let head: PageKey
        let isStream: Bool
        let participant: Participant
    }

    /// With fewer values, reading ahead would save few passes, and often fetch a destination that is only replaced.
    private static let countMin = 4
    private static let readAheadBytesMin = 64 << 10

    private let values: [Value]
    private let work: RoundWork

    /// Finds the values whose key rows the round has fetched; their slots are locked.
    init(of request: Request, in work: RoundWork) {
        var keys: [UnsafeRawBufferPointer] = []
        if case .collection(let collection) = request.body {
            collection.forEachKey(first: request.key) { keys.append($0) }
        }
        self.work = work
        values = keys.count < Self.countMin ? [] : keys.compactMap { Self.value(of: $0, in: work) }
    }

    private static func value(of key: UnsafeRawBufferPointer, in work: RoundWork) -> Value? {
        let slot = Slot(key: key)
        let participant = work.participant(work.inputs.locate(slot).shard)
        let fetched: [UInt8]?? = TabletRows.withRowKey(of: key) { participant.rows[$0] }
        guard case .some(.some(let bytes)) = fetched,
            let row = try? bytes.withUnsafeBytes({ KeyRow(try StoredValue($0)) }), let id = row.collectionID
        else { return nil }
        let head = PageKey(slot: slot, id: id, part: .head)
        return Value(head: head, isStream: row.kind.type.traits.hasStreamItems, participant: participant)
    }

    /// After a miss of `page`, reads ahead in the other values, as far as in the value that has missed most often.
    func readAhead(after page: PageKey) {
        guard values.count >= Self.countMin else { return }
        let misses: [Int] = values.map { $0.participant.missCount(in: $0.head) }.filter { $0 > 0 }
        // Wait for a second value to miss, because a command such as LMPOP uses only one.
        guard misses.count > 1, let most = misses.max(), work.speculation.begin() else { return }
        let bytes = max(Self.readAheadBytesMin, Participant.readAhead(most - 1))
        for value in values where value.head.slot != page.slot || value.head.id != page.id {
            // A long stream is usually read near its end, so more of its first pages would be of no use.
            value.participant.want(
                nextPagesOf: value.head,
                bytes: value.isStream ? Self.readAheadBytesMin : bytes,
                onlyAtStart: value.isStream
            )
        }
    }
}
