extension Tablet {
    /// The bytes that wait for compaction; thread-safe.
    ///
    /// This is each level's excess over its target, plus all of level 0 once it reaches its compaction trigger.
    package var compactionBacklogBytes: UInt64 {
        let version = background.withLock { $0.version }
        let (sizes, targets) = (version.levels.map(\.bytes), picker.targets(version).targets)
        let isLevelZeroDue = version.levels[0].files.count >= options.levelZero.compactAt
        var backlog = isLevelZeroDue ? version.levels[0].bytes : 0
        for level in 1..<(sizes.count - 1) { backlog += sizes[level] - min(sizes[level], targets[level]) }
        return backlog
    }
}
