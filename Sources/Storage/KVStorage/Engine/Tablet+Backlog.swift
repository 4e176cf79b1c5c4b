extension Tablet {
    /// The bytes that wait for compaction; thread-safe.
    ///
    /// This is each level's excess over its target, plus all of level 0 once it is due.
    package var compactionBacklogBytes: UInt64 {
        let version = background.withLock { $0.version }
        let targets = picker.targets(version)
        let isLevelZeroDue =
            version.levels[0].files.count >= options.levelZero.compactAt
            && picker.dueLevelZero(version, targets.baseLevel) != nil
        var backlog = isLevelZeroDue ? version.levels[0].bytes : 0
        for (level, target) in zip(version.levels, targets.targets).dropFirst().dropLast() where level.weight > target {
            backlog += UInt64(
                (Double(level.weight - target) * (Double(level.bytes) / Double(level.weight))).rounded(.up)
            )
        }
        return backlog
    }
}
