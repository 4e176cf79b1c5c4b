// A disk that is nearly full has no room for a usual compaction, which writes everything that overlaps before it removes anything. One table
// at a time needs little: it is written again in its place without what newer tables delete of it, and the newer tables stay as they are.

extension CompactionPicker {
    /// Plans a compaction that frees more than it takes, or one that keeps level 0 short.
    ///
    /// Tables with the most to free come first; those that a range deletion covers take no room at all.
    ///
    /// - Parameters:
    ///   - version: The tables.
    ///   - bytesMax: How much may be written.
    ///   - judged: Through which sequence newer tables were held against a table already, by its number.
    ///   - oldestSnapshot: What readers are pinned at: what was deleted later is still read.
    ///   - countsOverwrites: Whether newer tables without deletions count, too, since they may have newer values.
    /// - Returns: nil where there is none.
    func planFrugal(
        _ version: Version,
        bytesMax: UInt64,
        judged: [UInt64: UInt64],
        oldestSnapshot: UInt64?,
        countsOverwrites: Bool = false
    ) -> CompactionPlan? {
        var newer: [SSTableFile] = []
        var best: (gain: Double, file: SSTableFile, level: Int, shadowing: [SSTableFile])?
        for (number, level) in version.levels.enumerated() {
            // Tables of level 0 overlap each other, newest first; those of a deeper level do not.
            var before = newer
            for file in level.files {
                let shadowing = before.filter { other in
                    other.metadata.sequenceMin <= oldestSnapshot ?? .max && overlap(other, file)
                }
                if let gain = gain(file, shadowing, judged, bytesMax), gain > best?.gain ?? 0 {
                    best = (gain, file, number, shadowing)
                }
                if number == 0, countsOverwrites || file.metadata.hasDeletions { before.append(file) }
            }
            newer = number == 0 ? before : newer + level.files.filter { countsOverwrites || $0.metadata.hasDeletions }
        }
        guard let best else { return planMerge(ofLevelZero: version.levels[0].files, bytesMax) }
        return CompactionPlan(
            inputLevel: best.level,
            outputLevel: best.level,
            inputs: [best.file],
            overlapped: [],
            grandparents: [],
            isTrivialMove: false,
            shadowing: best.shadowing
        )
    }

    private func overlap(_ a: SSTableFile, _ b: SSTableFile) -> Bool {
        a.metadata.overlaps(smallest: b.metadata.smallest, largest: b.metadata.largest)
    }

    /// What a table may lose by what is newer, as a share of its entries; nil where nothing is new, or there is no room to write it again.
    private func gain(
        _ file: SSTableFile,
        _ shadowing: [SSTableFile],
        _ judged: [UInt64: UInt64],
        _ bytesMax: UInt64
    ) -> Double? {
        guard let newest = shadowing.map(\.metadata.sequenceMax).max(), newest > judged[file.metadata.number] ?? 0
        else { return nil }
        if shadowing.contains(where: { $0.metadata.rangeCount > 0 }) { return .infinity }
        guard file.metadata.size <= bytesMax else { return nil }
        let deletions = shadowing.reduce(0) { $0 + $1.metadata.tombstoneCount }
        // Something, so that newer values count where nothing is deleted.
        return (Double(deletions) + 0.5) / Double(max(1, file.metadata.entryCount))
    }

    /// Makes one table of the newest ones of level 0: deletions on a full disk bring many small ones, for which writers would have to wait.
    private func planMerge(ofLevelZero files: [SSTableFile], _ bytesMax: UInt64) -> CompactionPlan? {
        guard files.count >= options.levelZeroCompactAt else { return nil }
        var bytes: UInt64 = 0
        // A large one is not written again and again for the sake of small ones.
        let inputs = files.prefix { file in
            let fits = bytes + file.metadata.size <= bytesMax && (bytes == 0 || file.metadata.size <= 4 * bytes)
            bytes += file.metadata.size
            return fits
        }
        guard inputs.count > 1 else { return nil }
        return CompactionPlan(
            inputLevel: 0,
            outputLevel: 0,
            inputs: Array(inputs),
            overlapped: [],
            grandparents: [],
            isTrivialMove: false
        )
    }
}

extension SSTableMetadata {
    /// Whether anything in the table deletes what is in older ones.
    var hasDeletions: Bool { tombstoneCount > 0 || rangeCount > 0 }
}
