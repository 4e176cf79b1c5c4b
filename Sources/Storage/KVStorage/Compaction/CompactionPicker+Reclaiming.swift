// Space that deletions free is given back without anybody asking: where no level is over its target, tables with many
// deletions are compacted towards the last level, and there they are rewritten without them.

extension CompactionPicker {
    /// Deletions count from this share of the entries on, one in so many, while nothing is written.
    static let reclaimShare: UInt64 = 8
    /// The same while writes go on: they bring compactions of their own.
    static let reclaimShareWhileBusy: UInt64 = 2
    /// The same during a purge, which `GarbageLedger` starts.
    static let purgeShare: UInt64 = 64

    /// A compaction for the sake of space only.
    ///
    /// - Parameters:
    ///   - version: The tables.
    ///   - oldestSnapshot: What readers are pinned at: deletions that are newer stay anyway.
    ///   - isQuiet: Whether nothing was written for a while.
    /// - Returns: nil where there is little to gain.
    func planReclaiming(_ version: Version, oldestSnapshot: UInt64?, isQuiet: Bool) -> CompactionPlan? {
        let share = isQuiet ? Self.reclaimShare : Self.reclaimShareWhileBusy
        if isWorthReclaiming(version.levels[0].files, version, share) {
            return levelZero(version, targets(version).baseLevel, movesDeletions: false)
        }
        return planBelowZero(version, oldestSnapshot: oldestSnapshot) { isDense($0, share) }
    }

    /// The next compaction that moves the deletions through `sequence` down, or drops them.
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

    /// Merges level 0 with the tables below it into one table, if it has deletions.
    ///
    /// This is for a disk without inodes. The tables may be too small to be worth their bytes, but each one takes an inode.
    func planFewerTables(_ version: Version) -> CompactionPlan? {
        let files = version.levels[0].files
        guard files.contains(where: \.metadata.hasDeletions) else { return nil }
        let plan = make(version, 0, targets(version).baseLevel, files)
        return plan.bytesWrittenMax <= options.tableBytes ? plan : nil
    }

    /// Whether the deletions in level 0 remove a good part of what the tablet holds.
    private func isWorthReclaiming(_ files: [SSTableFile], _ version: Version, _ share: UInt64) -> Bool {
        guard files.contains(where: \.metadata.hasDeletions) else { return false }
        var entries: UInt64 = 0
        var bytes: UInt64 = 0
        for level in version.levels {
            for file in level.files { entries += file.metadata.entryCount }
            bytes += level.bytes
        }
        guard bytes >= options.reclaimBytesMin else { return false }
        if files.contains(where: { $0.metadata.rangeCount > 0 }) { return true }
        return files.reduce(0) { $0 + $1.metadata.tombstoneCount } * share >= entries
    }

    /// Whether a good part of a table are deletions.
    private func isDense(_ file: SSTableFile, _ share: UInt64) -> Bool {
        let metadata = file.metadata
        if metadata.rangeCount > 0 { return true }
        return metadata.tombstoneCount > 0 && metadata.tombstoneCount * share >= metadata.entryCount
    }
}
