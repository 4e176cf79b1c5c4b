struct CompactionPlan {
    let inputLevel: Int
    let outputLevel: Int
    /// Tables of the input level; newest first for level 0.
    let inputs: [SSTableFile]
    /// The tables of the output level that overlap `inputs`.
    var overlapped: [SSTableFile] = []
    /// The overlapping tables one level below the output level.
    ///
    /// The output is split so that no new table overlaps too many of these tables.
    var grandparents: [SSTableFile] = []
    /// Whether the inputs can change their level without being rewritten.
    var isTrivialMove = false
    /// For an in-place rewrite, the newer tables that delete or replace entries of the input; otherwise empty.
    ///
    /// These tables are only read.
    var shadowing: [SSTableFile] = []
    /// If the inputs are value files, the most that their live values take.
    var liveSize: UInt64?

    /// An approximate upper bound on the output's size.
    var bytesWrittenMax: UInt64 {
        isTrivialMove ? 0 : liveSize ?? (inputs + overlapped).reduce(0) { $0 + $1.metadata.size }
    }
}

extension CompactionPlan {
    /// Creates a plan that replaces one table without moving it to another level.
    init(inPlace file: SSTableFile, level: Int, isTrivialMove: Bool = false) {
        self.init(inputLevel: level, outputLevel: level, inputs: [file], isTrivialMove: isTrivialMove)
    }
}

/// Chooses a tablet's next compaction, as a pure function of its version and options.
///
/// 1. Each level gets a score: level 0 by its table count, the others by their weight relative to their target.
/// The highest score of at least 1 wins.
/// 2. In level 0, tables that overlap nothing move to the base level. If there are none, level 0 is merged into the base
/// level, or first within itself while it is small. In deeper levels, the table with the least overlap below, relative
/// to its weight, is chosen.
/// 3. If no level exceeds its target, tables with many deletions are chosen, to free space.
/// 4. Overlapping tables of the output level are added, so that no older version of a key ends up above a newer one.
struct CompactionPicker {
    /// Level 0 is merged into the base level once it has `1 / levelZeroShare` of the bytes that it overlaps there.
    private static let levelZeroShare: UInt64 = 4
    /// One compaction takes at most this many tables of level 0, because it keeps them all open.
    private static let levelZeroInputsMax = 128

    let options: CompactionOptions

    func plan(_ version: Version, oldestSnapshot: UInt64? = nil, isQuiet: Bool = false) -> CompactionPlan? {
        let targets = targets(version)
        var best: (score: Double, level: Int)?
        for level in 1..<(Version.levelCount - 1) {
            let score = self.score(version, level, targets)
            if score >= 1, score > best?.score ?? 0 { best = (score, level) }
        }
        if score(version, 0, targets) >= best?.score ?? 1, let plan = dueLevelZero(version, targets.baseLevel) {
            return plan
        }
        guard let best else { return planReclaiming(version, oldestSnapshot: oldestSnapshot, isQuiet: isQuiet) }
        return deeper(version, best.level)
    }

    /// Plans the cheapest way to shorten level 0; nil if it is better to wait for more tables.
    ///
    /// Merging into the base level rewrites that whole level, so it waits until level 0 has enough bytes to pay for it.
    func dueLevelZero(_ version: Version, _ baseLevel: Int) -> CompactionPlan? {
        let (top, down) = (version.levels[0], levelZero(version, baseLevel))
        let size = down.overlapped.reduce(0) { $0 + $1.metadata.size }
        let weight = down.overlapped.reduce(0) { $0 + $1.metadata.weight }
        let isCheap = size <= max(Self.levelZeroShare * top.bytes, options.tableBytes / 8)
        // Reads search every table of level 0, so their number stays limited.
        let isLong = top.files.count >= min(2 * options.levelZeroCompactAt, options.levelZeroSlowAt) - 1
        if isCheap || isLong || weight <= Self.levelZeroShare * top.weight { return down }
        // Merge only tables of similar size, so that a large one is not rewritten for each few small ones.
        var bytes: UInt64 = 0
        let inputs = top.files.prefix { file in
            defer { bytes += file.metadata.size }
            return bytes == 0 || file.metadata.size <= bytes + bytes / 2
        }
        guard inputs.count >= max(2, options.levelZeroCompactAt) else { return nil }
        return CompactionPlan(inputLevel: 0, outputLevel: 0, inputs: Array(inputs))
    }

    /// Plans the next step of a full compaction, one level at a time; nil once all data is in one level.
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
        return Double(version.levels[level].weight) / Double(targets.targets[level])
    }

    func targets(_ version: Version) -> LevelTargets {
        LevelTargets(
            sizes: version.levels.enumerated().map { $0 == 0 ? 0 : $1.weight },
            base: options.baseLevelBytes,
            multiplier: options.levelMultiplier
        )
    }

    /// Plans a compaction of a non-empty level 0 into the base level: a trivial move if possible, otherwise a rewrite.
    ///
    /// A table can move if it overlaps no table in either level, as happens when keys arrive in order. Moving a table
    /// that overlaps only newer tables would also be safe, but the next rewrite would include it anyway.
    ///
    /// If `movesDeletions` is false, tables with deletions do not move, because a rewrite can drop the deletions.
    func levelZero(_ version: Version, _ baseLevel: Int, movesDeletions: Bool = true) -> CompactionPlan {
        // The oldest tables can go down without the newer ones.
        let files = Array(version.levels[0].files.suffix(Self.levelZeroInputsMax))
        let movable = files.filter { file in
            let metadata = file.metadata
            if !movesDeletions, metadata.hasDeletions { return false }
            func overlaps(_ other: SSTableFile) -> Bool {
                other.metadata.overlaps(smallest: metadata.smallest, largest: metadata.largest)
            }
            return !files.contains { $0.metadata.number != metadata.number && overlaps($0) }
                && !version.levels[baseLevel].files.contains(where: overlaps)
                && isLight(grandparents(version, baseLevel, metadata.smallest, metadata.largest))
        }
        if movable.isEmpty { return make(version, 0, baseLevel, files) }
        return CompactionPlan(inputLevel: 0, outputLevel: baseLevel, inputs: movable, isTrivialMove: true)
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

    /// Whether these grandparent tables are small enough that a table overlapping them will be cheap to compact later.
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
            let ratio = Double(overlap) / Double(max(metadata.weight, 1))
            if ratio < best?.ratio ?? .infinity { best = (ratio, file) }
        }
        return best.map { make(version, level, level + 1, [$0.file]) }
    }

    func make(_ version: Version, _ level: Int, _ outputLevel: Int, _ inputs: [SSTableFile]) -> CompactionPlan {
        var smallest = inputs[0].metadata.smallest
        var largest = inputs[0].metadata.largest
        func widen(to file: SSTableFile) {
            if compareKeys(file.metadata.smallest, smallest) < 0 { smallest = file.metadata.smallest }
            if compareKeys(file.metadata.largest, largest) > 0 { largest = file.metadata.largest }
        }
        inputs.forEach(widen)
        let overlapped = version.levels[outputLevel].overlapping(smallest: smallest, largest: largest)
        overlapped.forEach(widen)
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
