// A normal compaction writes all of its output before it removes any input, so it may not fit on a nearly full disk. A
// *frugal* compaction needs less space. It rewrites a single table within that table's level, and drops the entries
// that newer tables have deleted.

extension CompactionPicker {
    /// Plans a compaction that frees more space than it uses, or one that reduces the number of level-0 tables.
    ///
    /// Tables with the most garbage come first. A table covered by a range deletion needs no space at all.
    ///
    /// - Parameters:
    ///   - version: The tablet's current tables.
    ///   - bytesMax: The maximum number of bytes that the compaction may write.
    ///   - judged: Maps a table's number to the highest sequence number of the newer data that the table has already
    ///     been checked against.
    ///   - oldestSnapshot: Entries deleted after this sequence number must be kept.
    ///   - countsOverwrites: Whether to also consider newer tables that contain no deletions but may overwrite values.
    /// - Returns: nil if there is no such compaction.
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
            // Level-0 tables may overlap, so each can shadow the older tables after it. Tables within a deeper level
            // never overlap.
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
            shadowing: best.shadowing
        )
    }

    private func overlap(_ a: SSTableFile, _ b: SSTableFile) -> Bool {
        a.metadata.overlaps(smallest: b.metadata.smallest, largest: b.metadata.largest)
    }

    /// Estimates what fraction of a table is obsolete because of newer tables.
    ///
    /// Returns nil if the table has already been checked against all newer tables, or if there is no space to rewrite
    /// it.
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
        // Adding 0.5 keeps the score positive if the newer tables contain only overwrites.
        return (Double(deletions) + 0.5) / Double(max(1, file.metadata.entryCount))
    }

    /// Merges the newest level-0 tables into one.
    ///
    /// Deletions on a full disk create many small tables, which would stall writers.
    private func planMerge(ofLevelZero files: [SSTableFile], _ bytesMax: UInt64) -> CompactionPlan? {
        guard files.count >= options.levelZeroCompactAt else { return nil }
        var bytes: UInt64 = 0
        // Avoid rewriting a large table repeatedly just to absorb small ones.
        let inputs = files.prefix { file in
            let fits = bytes + file.metadata.size <= bytesMax && (bytes == 0 || file.metadata.size <= 4 * bytes)
            bytes += file.metadata.size
            return fits
        }
        guard inputs.count > 1 else { return nil }
        return CompactionPlan(inputLevel: 0, outputLevel: 0, inputs: Array(inputs))
    }
}

extension SSTableMetadata {
    /// Whether the table has point or range deletions.
    var hasDeletions: Bool { tombstoneCount > 0 || rangeCount > 0 }
}
