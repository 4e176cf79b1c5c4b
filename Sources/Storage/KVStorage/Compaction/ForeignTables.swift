/// The tables that may hold foreign rows (see `RowSlots`), because they were written before a split.
///
/// Each table records the number of slots whose rows it keeps. A tablet's range of slots only shrinks, so comparing
/// that count with the current count is enough.
struct ForeignTables {
    private let tables: [(level: Int, file: SSTableFile)]
    private let version: Version
    private let slotCount: Int
    private let rule: RowSlots

    init(_ version: Version, _ rule: RowSlots, slots: Range<Int>) {
        tables = version.allTables.filter { $0.file.metadata.mayHoldRows(outside: slots, rule) }
        (self.version, slotCount, self.rule) = (version, slots.count, rule)
    }

    var isEmpty: Bool { tables.isEmpty }

    /// Estimates the size of the foreign rows, assuming that all slots are equally large; positive unless `isEmpty`.
    func bytes(initialSlotCount: Int) -> UInt64 {
        let initial = initialSlotCount > slotCount ? initialSlotCount : 2 * slotCount
        return tables.reduce(0) { sum, table in
            let metadata = table.file.metadata
            let space = version.space(of: metadata)
            if rule.isInLastPrefix(metadata.smallest) { return sum + space }
            let own = Double(space) * Double(slotCount) / Double(metadata.slotCount ?? initial)
            return sum + space - UInt64(own)
        }
    }

    /// Plans to rewrite one table within its level; nil if no table `fits` on the disk.
    ///
    /// Tables that are no longer shared with the split's other half come first, because rewriting them frees their
    /// files. After that, deeper levels come first, because ordinary compactions will soon rewrite the upper levels
    /// anyway.
    func plan(fits: (SSTableFile) -> Bool) -> CompactionPlan? {
        let table = tables.last { !$0.file.isShared && fits($0.file) } ?? tables.last { fits($0.file) }
        return table.map { CompactionPlan(inPlace: $0.file, level: $0.level) }
    }
}
