// Reclaims the space of deleted rows automatically. If no level exceeds its target, tables with many deletions are
// compacted towards the last level, where the deletions are dropped.

extension CompactionPicker {
    /// An idle tablet reclaims space once `1 / reclaimShare` of the entries are deletions.
    static let reclaimShare: UInt64 = 8
    /// A tablet that is receiving writes reclaims space once `1 / reclaimShareWhileBusy` of the entries are deletions.
    ///
    /// This requires more deletions than `reclaimShare`, because writes trigger compactions anyway.
    static let reclaimShareWhileBusy: UInt64 = 2
    /// During a purge (see `GarbageLedger`), a table is compacted if at least `1 / purgeShare` of its entries are
    /// deletions.
    static let purgeShare: UInt64 = 64

    /// Plans a compaction whose only purpose is to free space; nil if there is little to gain.
    ///
    /// Deletions newer than `oldestSnapshot` cannot be dropped. `isQuiet` means that nothing was written recently.
    func planReclaiming(_ version: Version, oldestSnapshot: UInt64?, isQuiet: Bool) -> CompactionPlan? {
        let share = isQuiet ? Self.reclaimShare : Self.reclaimShareWhileBusy
        if isWorthReclaiming(version.levels[0].files, version, share) {
            return levelZero(version, targets(version).baseLevel, movesDeletions: false)
        }
        return planBelowZero(version, oldestSnapshot: oldestSnapshot) { isDense($0, share) }
    }

    /// Whether level 0 has deletions, and is at least a third as large as the levels below it.
    func wastesSpace(_ version: Version) -> Bool {
        let top = version.levels[0]
        return top.weight >= max(options.reclaimBytesMin, version.weightBelowLevelZero / 3)
            && top.files.contains(where: \.metadata.hasDeletions)
    }

    /// Plans to compact level 0 early, if it `wastesSpace`.
    func planSavingSpace(_ version: Version) -> CompactionPlan? {
        wastesSpace(version) ? levelZero(version, targets(version).baseLevel, movesDeletions: false) : nil
    }

    /// Plans a compaction that drops deletions, or moves them to a deeper level.
    ///
    /// It considers deletions with sequence numbers up to `sequence`.
    func planPurge(_ version: Version, through sequence: UInt64, oldestSnapshot: UInt64?) -> CompactionPlan? {
        if version.levels[0].files.contains(where: { $0.metadata.hasDeletions && $0.metadata.sequenceMin <= sequence })
        {
            return levelZero(version, targets(version).baseLevel, movesDeletions: false)
        }
        return planBelowZero(version, oldestSnapshot: oldestSnapshot) {
            $0.metadata.sequenceMin <= sequence && isDense($0, Self.purgeShare)
        }
    }

    private func planBelowZero(
        _ version: Version,
        oldestSnapshot: UInt64?,
        isDue: (SSTableFile) -> Bool
    ) -> CompactionPlan? {
        let last = Version.levelCount - 1
        for level in 1..<last {
            for file in version.levels[level].files where isDue(file) { return make(version, level, level + 1, [file]) }
        }
        let file = version.levels[last].files.first { isDue($0) && $0.metadata.sequenceMax <= oldestSnapshot ?? .max }
        return file.map { CompactionPlan(inPlace: $0, level: last) }
    }

    /// If level 0 has deletions, plans to merge it and the overlapping tables below into a single table.
    ///
    /// This is for a disk that is out of inodes, where even merging tiny tables helps.
    func planFewerTables(_ version: Version) -> CompactionPlan? {
        let files = version.levels[0].files
        guard files.contains(where: \.metadata.hasDeletions) else { return nil }
        let plan = make(version, 0, targets(version).baseLevel, files)
        return plan.bytesWrittenMax <= options.tableBytes ? plan : nil
    }

    /// Whether the deletions in level 0 remove a significant part of the tablet's data.
    private func isWorthReclaiming(_ files: [SSTableFile], _ version: Version, _ share: UInt64) -> Bool {
        guard files.contains(where: \.metadata.hasDeletions) else { return false }
        guard version.weight >= options.reclaimBytesMin else { return false }
        if files.contains(where: { $0.metadata.rangeCount > 0 }) { return true }
        return files.reduce(0) { $0 + $1.metadata.tombstoneCount } * share >= version.entryCount
    }

    /// Whether deletions make up a significant part of the table.
    private func isDense(_ file: SSTableFile, _ share: UInt64) -> Bool {
        let metadata = file.metadata
        if metadata.rangeCount > 0 { return true }
        return metadata.tombstoneCount > 0 && metadata.tombstoneCount * share >= metadata.entryCount
    }
}
