import KVBase
import KVCollections
import KVService

// KEYS and SCAN inside a script.

extension GroupTrial {
    /// Passing a row counts as reading this many bytes, which limits a script to about a million rows.
    private static var rowWorkBytes: Int { 256 }

    /// Visits the keys in a range, with the running round's changes, in no particular order.
    func visitKeys(in range: KeyRange, _ body: (_ key: [UInt8], ValueType) -> Void) throws(ServiceError) {
        for slot in try firstSlotsOfShards() {
            let twin = try twin(for: slot, key: .empty)
            var changed: Set<[UInt8]> = []
            for (key, row) in twin.known where row.state == .present || row.state == .absent {
                let key = Array(key.bytes)
                changed.insert(key)
                if twin.isLive(row), range.contains(key) { body(key, row.kind.type) }
            }
            do throws(ApplyError) {
                let upper = range.end.map { [TabletRows.userPrefix] + $0 } ?? [TabletRows.userEnd]
                var walk = try ShardWalk(twin.reader, lower: [TabletRows.userPrefix] + range.start, upper: upper)
                while walk.isInside, failure == nil {
                    let (key, row) = (Array(walk.userKey), try walk.row())
                    if !changed.contains(key), !row.isExpired(at: twin.staged.loggedTime) { body(key, row.kind.type) }
                    spend(Self.rowWorkBytes + key.count)
                    try walk.step()
                }
            } catch {
                fail(ServiceError(.corruption, "the keys cannot be read: \(error)"))
            }
        }
        if let failure { throw failure }
    }

    /// One slot of each shard; all of them must belong to this group.
    private func firstSlotsOfShards() throws(ServiceError) -> [Slot] {
        var (slots, last) = ([Slot](), ShardID?.none)
        for slot in (0..<Slot.count).lazy.map({ Slot(rawValue: UInt16($0)) }) {
            let (shard, owner, _) = locate(slot)
            guard owner == group else {
                throw ServiceError(
                    .badRequest,
                    "a script cannot list keys that are in several groups: list them in the client"
                )
            }
            if exchange(&last, with: shard) != shard { slots.append(slot) }
        }
        spend(Slot.count * Self.rowWorkBytes / 16)
        return slots
    }
}
