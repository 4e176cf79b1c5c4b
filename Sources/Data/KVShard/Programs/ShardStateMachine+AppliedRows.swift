import KVBase
import KVCollections
import KVStorage

// Keeps an overlay small during a long series of rounds.

extension ShardStateMachine {
    /// Whether `dropAppliedRows` may be called; an overlay does not record which entry has cleared a database.
    var canDropAppliedRows: Bool { entry.collections.cleared == .none }

    /// Drops all rows and pages of an overlay, except those that the entries in `computed` write.
    ///
    /// Call it at the start of a round. The keys of the remaining rows move to `copies`.
    func dropAppliedRows(copyingKeysTo copies: inout RequestArena) {
        roundStart = nil
        let known = exchange(&entry.known, with: KnownRows())
        let (arena, records) = (exchange(&entry.arena, with: []), exchange(&entry.records, with: [:]))
        entry.collections.earlierPages = PageChanges()
        (entry.collections.arenaFloor, entry.faults) = (0, [])
        for unapplied in computed {
            entry.collections.earlierPages.merge(unapplied.changes.pages)
            unapplied.changes.batch.forEachMutation { mutation in
                guard case .row(let rowKey, _) = mutation else { return }
                if !records.isEmpty, let record = records[Array(rowKey)] {
                    entry.records.updateValue(record, forKey: Array(rowKey))
                }
                let key = UnsafeRawBufferPointer(rebasing: rowKey.dropFirst())
                guard rowKey.first == TabletRows.userPrefix, entry.known.position(of: key) == nil, var row = known[key]
                else { return }
                let start = entry.arena.count
                entry.arena += arena[row.bytes]
                row.bytes = start..<entry.arena.count
                entry.known.set(copies.keep(key), to: row)
            }
        }
        roundStart = RoundStart(of: &entry)
    }
}
