// A compaction leaves values in their files, and only counts those that it no longer refers to. Rewriting a value file
// frees their space. See docs/design/value-files.md.

extension CompactionPicker {
    /// How much garbage the value files may have, as `1 / rawValue` of their size.
    enum ValueGarbage: UInt64 {
        /// With this much, freeing space comes even before merging level 0.
        case urgent = 2
        case usual = 3
        /// For a cache, which should stay near the size of its live data.
        case little = 8
        /// For a disk that is nearly full, and for a full compaction.
        case least = 32
        /// For a full disk, if nothing else frees space; one such file is enough, whatever the others have.
        case lastResort = 1_024
    }

    /// This many adjacent value files are merged if they are small.
    private static let mergedCount = 8

    /// The circumstances of a rewrite.
    struct ValueLimits {
        /// The most that it may write.
        var bytesMax = UInt64.max
        /// A running flush writes values of this and later origins, so no new file may span them.
        var flushedOriginMin = UInt64.max
        var isDiskFull = false
    }

    /// Plans to rewrite the value files with the most garbage; nil if there is no more than `allowed`.
    func planValues(_ values: ValueFiles, allowing allowed: ValueGarbage, _ limits: ValueLimits) -> CompactionPlan? {
        guard allowed == .lastResort || values.deadSizeMax > values.size / allowed.rawValue else { return nil }
        guard allowed == .least || allowed == .lastResort || values.deadSizeMax >= options.reclaimBytesMin / 4 else {
            return nil
        }
        let (entries, shareMin) = (values.entries, 1 / Double(allowed.rawValue))
        let possible = entries.indices.filter { position in
            let entry = entries[position]
            // The copy of a shared file takes further space, until the other tablet has rewritten that file too.
            return entry.deadShareMax >= shareMin && entry.liveSize <= limits.bytesMax
                && (!limits.isDiskFull || entry.deadShare >= 0.75 || !entry.file.isShared)
        }
        let fitting = possible.filter { entries[$0].liveSizeMax <= limits.bytesMax }
        let due = fitting.isEmpty ? possible : fitting
        // After a split, a file is freed only once both halves have rewritten it. Both therefore start with the files
        // that the other has left, and then take the shared files in the same order.
        let own = due.filter { !entries[$0].file.isShared }
        guard let first = own.max(by: { entries[$0].deadShareMax < entries[$1].deadShareMax }) ?? due.first else {
            return nil
        }
        // Take in the next files if they are nearly as wasteful, so that the files do not get ever smaller.
        var (end, size) = (first + 1, entries[first].liveSizeMax)
        while end < entries.count, entries[end].deadShareMax >= max(shareMin, entries[first].deadShareMax * 0.9),
            size + entries[end].liveSizeMax <= min(limits.bytesMax, options.tableBytes / 2),
            entries[end].origins.upperBound < limits.flushedOriginMin, !entries[end].file.isShared
        {
            (end, size) = (end + 1, size + entries[end].liveSizeMax)
        }
        return plan(rewriting: entries[first..<end])
    }

    /// Plans to merge small value files, so that their number follows the data and not the number of flushes.
    func planMerging(_ values: ValueFiles, _ limits: ValueLimits) -> CompactionPlan? {
        let entries = values.entries.prefix { $0.origins.upperBound < limits.flushedOriginMin }
        // A thousand files are no burden, so a smaller tablet merges only files that are tiny.
        let sizeMax = min(limits.bytesMax, options.tableBytes, max(options.tableBytes / 16, values.size / 128))
        guard entries.count >= Self.mergedCount else { return nil }
        let sizes = entries.map { $0.liveSizeMax }
        var size = sizes[..<(Self.mergedCount - 1)].reduce(0, +)
        for end in Self.mergedCount...sizes.count {
            let window = end - Self.mergedCount..<end
            size += sizes[end - 1]
            // Each merge at least doubles the size of a value's file, which bounds how often the value is copied.
            if size <= sizeMax, sizes[window].allSatisfy({ $0 <= size / 2 }) { return plan(rewriting: entries[window]) }
            size -= sizes[window.lowerBound]
        }
        return nil
    }

    private func plan(rewriting entries: ArraySlice<ValueFiles.Entry>) -> CompactionPlan {
        CompactionPlan(
            inputLevel: Version.valueLevel,
            outputLevel: Version.valueLevel,
            inputs: entries.map(\.file),
            liveSize: entries.reduce(0) { $0 + $1.liveSizeMax }
        )
    }
}
