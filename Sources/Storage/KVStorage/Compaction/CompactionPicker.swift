/// What to compact next.
struct CompactionPlan {
    let inputLevel: Int
    let outputLevel: Int
    /// Tables of the input level; newest first for level 0.
    let inputs: [SSTableFile]
    /// Tables of the output level that overlap them.
    let overlapped: [SSTableFile]
    /// Tables one level further down, which bound how far an output may reach.
    let grandparents: [SSTableFile]
    /// Whether the inputs can change their level without being rewritten.
    let isTrivialMove: Bool
    /// Newer tables, which stay as they are: the one input is written again in its place without what they delete or replace.
    ///
    /// Empty for every other compaction.
    var shadowing: [SSTableFile] = []

    /// How much it writes, at most, about.
    var bytesWrittenMax: UInt64 {
        isTrivialMove ? 0 : (inputs + overlapped).reduce(0) { $0 + $1.metadata.size }
    }
}

extension CompactionPlan {
    /// Replaces one table in its level.
    init(inPlace file: SSTableFile, level: Int, isTrivialMove: Bool = false) {
        self.init(
            inputLevel: level,
            outputLevel: level,
            inputs: [file],
            overlapped: [],
            grandparents: [],
            isTrivialMove: isTrivialMove
        )
    }
}

/// Chooses compactions: pure, from a version and the options; one at a time for each tablet.
///
/// 1. A score for each level: level 0 by number of tables, the others by bytes against their target. The greatest
///    score of at least 1 wins.
/// 2. Level 0: tables that overlap nothing move to the base level as they are; where there are none, every table of it
///    is rewritten into that level at once. Deeper: the table with the least overlap below for its size.
/// 3. Where no level is over its target: tables with many deletions, for the space these free.
/// 4. The output level's overlapping tables join; so all versions of a key that lie at or above the output level and
///    are older than an input are either inputs or still above it.
struct CompactionPicker {
    let options: CompactionOptions

    func plan(_ version: Version, oldestSnapshot: UInt64? = nil, isQuiet: Bool = false) -> CompactionPlan? {
        let targets = targets(version)
        var best: (score: Double, level: Int)?
        for level in 0..<(Version.levelCount - 1) {
            let score = self.score(version, level, targets)
            if score >= 1, score > best?.score ?? 0 { best = (score, level) }
        }
        guard let best else { return planReclaiming(version, oldestSnapshot: oldestSnapshot, isQuiet: isQuiet) }
        return best.level == 0 ? levelZero(version, targets.baseLevel) : deeper(version, best.level)
    }

    /// A compaction of everything above the last level that holds data, one level; nil where only one level holds
    /// any.
    func planForced(_ version: Version) -> CompactionPlan? {
        guard let deepest = version.levels.lastIndex(where: { !$0.files.isEmpty }) else { return nil }
        guard let level = version.levels.firstIndex(where: { !$0.files.isEmpty }), level < deepest || level == 0 else {
            return nil
        }
        if level == 0 {
            return levelZero(version, targets(version).baseLevel, movesDeletions: false)
        }
        return deeper(version, level)
    }

    private func score(_ version: Version, _ level: Int, _ targets: LevelTargets) -> Double {
        if level == 0 { return Double(version.levels[0].files.count) / Double(options.levelZeroCompactAt) }
        guard targets.targets[level] > 0 else { return version.levels[level].bytes > 0 ? 1 : 0 }
        return Double(version.levels[level].bytes) / Double(targets.targets[level])
    }

    func targets(_ version: Version) -> LevelTargets {
        LevelTargets(
            sizes: version.levels.enumerated().map { $0 == 0 ? 0 : $1.bytes },
            base: options.baseLevelBytes,
            multiplier: options.levelMultiplier
        )
    }

    /// A compaction of level 0 into the base level.
    ///
    /// Tables that overlap no other of level 0 and none of the base level only change their level: so it is with all of them where
    /// keys come in order. One that a newer table overlaps stays, though it could go first: the next rewrite would take it up again.
    ///
    /// - Parameters:
    ///   - version: The tables; level 0 has some.
    ///   - baseLevel: Where they go.
    ///   - movesDeletions: Whether tables with deletions may move; a rewrite can leave these out.
    /// - Returns: A move where any can, else the rewrite.
    func levelZero(_ version: Version, _ baseLevel: Int, movesDeletions: Bool = true) -> CompactionPlan {
        let files = version.levels[0].files
        let movable = files.filter { file in
            let metadata = file.metadata
            if !movesDeletions, metadata.tombstoneCount > 0 || metadata.rangeCount > 0 { return false }
            func overlaps(_ other: SSTableFile) -> Bool {
                other.metadata.overlaps(smallest: metadata.smallest, largest: metadata.largest)
            }
            return !files.contains { $0.metadata.number != metadata.number && overlaps($0) }
                && !version.levels[baseLevel].files.contains(where: overlaps)
                && isLight(grandparents(version, baseLevel, metadata.smallest, metadata.largest))
        }
        if movable.isEmpty { return make(version, 0, baseLevel, files) }
        return CompactionPlan(
            inputLevel: 0,
            outputLevel: baseLevel,
            inputs: movable,
            overlapped: [],
            grandparents: [],
            isTrivialMove: true
        )
    }

    private func grandparents(
        _ version: Version,
        _ outputLevel: Int,
        _ smallest: [UInt8],
        _ largest: [UInt8]
    ) -> [SSTableFile] {
        guard outputLevel + 1 < Version.levelCount else { return [] }
        return version.levels[outputLevel + 1].overlapping(smallest: smallest, largest: largest)
    }

    /// Whether a table over these can be compacted further down one day without too much work.
    private func isLight(_ grandparents: [SSTableFile]) -> Bool {
        grandparents.reduce(0) { $0 + $1.metadata.size } <= 10 * options.tableBytes
    }

    private func deeper(_ version: Version, _ level: Int) -> CompactionPlan? {
        let next = version.levels[level + 1]
        var best: (ratio: Double, file: SSTableFile)?
        for file in version.levels[level].files {
            let metadata = file.metadata
            var overlap: UInt64 = 0
            var position = metadata.smallest.withView { next.firstNotBefore($0) }
            while position < next.files.count {
                let other = next.files[position].metadata
                guard compareKeys(other.smallest, metadata.largest) <= 0 else { break }
                overlap += other.size
                position += 1
            }
            let ratio = Double(overlap) / Double(max(metadata.size, 1))
            if ratio < best?.ratio ?? .infinity { best = (ratio, file) }
        }
        return best.map { make(version, level, level + 1, [$0.file]) }
    }

    func make(_ version: Version, _ level: Int, _ outputLevel: Int, _ inputs: [SSTableFile]) -> CompactionPlan {
        var smallest = inputs[0].metadata.smallest
        var largest = inputs[0].metadata.largest
        for file in inputs.dropFirst() {
            if compareKeys(file.metadata.smallest, smallest) < 0 { smallest = file.metadata.smallest }
            if compareKeys(file.metadata.largest, largest) > 0 { largest = file.metadata.largest }
        }
        let overlapped = version.levels[outputLevel].overlapping(smallest: smallest, largest: largest)
        for file in overlapped {
            if compareKeys(file.metadata.smallest, smallest) < 0 { smallest = file.metadata.smallest }
            if compareKeys(file.metadata.largest, largest) > 0 { largest = file.metadata.largest }
        }
        let grandparents = grandparents(version, outputLevel, smallest, largest)
        return CompactionPlan(
            inputLevel: level,
            outputLevel: outputLevel,
            inputs: inputs,
            overlapped: overlapped,
            grandparents: grandparents,
            isTrivialMove: level > 0 && inputs.count == 1 && overlapped.isEmpty && isLight(grandparents)
        )
    }
}
