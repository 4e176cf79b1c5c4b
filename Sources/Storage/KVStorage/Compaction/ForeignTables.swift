/// The tables of a version that may hold foreign rows, because they were written for more slots than the tablet has.
///
/// A tablet's range only shrinks, so comparing the numbers of slots is enough.
struct ForeignTables {
    private let tables: [(level: Int, file: SSTableFile)]
    private let slotCount: Int
    private let rule: RowSlots

    init(_ version: Version, _ rule: RowSlots, slots: Range<Int>) {
        tables = version.allFiles.filter { $0.file.metadata.mayHoldRows(outside: slots, rule) }
        (slotCount, self.rule) = (slots.count, rule)
    }

    var isEmpty: Bool { tables.isEmpty }

    /// Estimates the size of the foreign rows, assuming that all slots are equally large; positive unless `isEmpty`.
    func bytes(initialSlotCount: Int) -> UInt64 {
        let initial = initialSlotCount > slotCount ? initialSlotCount : 2 * slotCount
        return tables.reduce(0) { sum, table in
            let metadata = table.file.metadata
            if rule.isInLastPrefix(metadata.smallest) { return sum + metadata.size }
            let own = Double(metadata.size) * Double(slotCount) / Double(metadata.slotCount ?? initial)
            return sum + metadata.size - UInt64(own)
        }
    }

    /// Plans to rewrite one table in its level; nil if there is no table that `fits` on the disk.
    ///
    /// Tables that the other half has already replaced come first, because rewriting them frees their files. Deep
    /// levels come next, because ordinary compactions soon rewrite the upper ones.
    func plan(fits: (SSTableFile) -> Bool) -> CompactionPlan? {
        let table = tables.last { !$0.file.isShared && fits($0.file) } ?? tables.last { fits($0.file) }
        return table.map { CompactionPlan(inPlace: $0.file, level: $0.level) }
    }
}
