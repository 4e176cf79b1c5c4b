/// Writes the output tables of a flush or compaction, and moves their large values into value files.
///
/// Outputs are split only between keys, so all versions of a key stay in one table. Range deletions are clipped to each
/// output, so the outputs are disjoint.
struct SSTableWriting {
    let files: JobFiles
    var options: CompactionOptions
    let level: Int
    let codec: BlockCodec
    /// The size at which a new table is started; nil for no limit.
    var tableBytesMax: UInt64?
    let grandparents: [SSTableFile]
    /// If this is not nil, only the merge's last input is rewritten, and this property holds that input's range
    /// deletions.
    ///
    /// The other inputs are read only to find out which entries are obsolete.
    var lastRunOnly: RangeTombstoneSet?
    /// The number of slots whose rows the new tables keep; nil for the shard's range before any split.
    var slotCount: Int?
    /// Recognizes the foreign rows, which are left out; nil if the inputs have no foreign rows.
    var foreign: ForeignRows?
    /// Throttles the writing; nil to write at full speed.
    var pace: WorkPace?
    /// Returns true if writing must stop early because the tablet is closing.
    let isCancelled: () -> Bool

    /// Writes and syncs each file, and then syncs the directory.
    ///
    /// On failure, the newly created files are removed.
    func run(_ merge: MergeCursor, _ rules: DropRules) throws(StorageError) -> JobOutput {
        try files.complete { () throws(StorageError) in
            var output = JobOutput()
            let values = ValueFileWriter(files, options)
            var tables = try write(merge, rules, values, &output)
            for index in tables.indices { tables[index].slotCount = slotCount }
            output.files = try tables + values.finish()
            return output
        }
    }

    private func write(
        _ merge: MergeCursor,
        _ rules: DropRules,
        _ values: ValueFileWriter,
        _ output: inout JobOutput
    ) throws(StorageError) -> [SSTableMetadata] {
        var rules = rules
        var ranges =
            lastRunOnly.map { DropRules(snapshots: rules.snapshots, ranges: $0, below: rules.below).keptRanges()[...] }
            ?? rules.keptRanges()[...]
        let separatedBytesMin = options.separatedBytesMin
        var tables: [SSTableMetadata] = []
        var builder: SSTableBuilder?
        var grandparent = 0
        var grandparentBytes: UInt64 = 0
        var sinceCheck = 0
        var lastKey: [UInt8]?
        try merge.seekToFirst()
        while merge.isValid {
            let key = merge.key
            var isNewKey = false
            var isKept = rules.keeps(key, merge.tag, isNewKey: &isNewKey)
            if let foreign, isKept, foreign.contains(key) { isKept = false }
            if lastRunOnly != nil {
                if !merge.isInLastRun { isKept = false }
                // Recompute `isNewKey`, because earlier entries of this key may have been left out of the output.
                if isKept {
                    isNewKey = lastKey.map { compareKeys($0, key.array) != 0 } ?? true
                    lastKey = key.array
                }
            }
            if isKept {
                if isNewKey || builder == nil {
                    while grandparent < grandparents.count, grandparents[grandparent].metadata.endsBefore(key) {
                        grandparentBytes += grandparents[grandparent].metadata.size
                        grandparent += 1
                    }
                    if let current = builder, let tableBytesMax,
                        isNewKey,
                        current.estimatedSize >= tableBytesMax || grandparentBytes > 10 * tableBytesMax
                    {
                        clip(&ranges, before: key.array, into: current)
                        tables.append(try current.finish())
                        builder = nil
                    }
                }
                if builder == nil {
                    builder = try files.makeTable(level: level, codec: codec)
                    grandparentBytes = 0
                }
                var (tag, value) = (merge.tag, merge.value)
                pace?.wrote(bytes: key.count + value.count)
                if value.count >= separatedBytesMin, EntryTag.kind(tag) == WriteKind.put,
                    let reference = try values.separate(key, tag, value)
                {
                    (tag, value) = (EntryTag.make(EntryTag.sequence(tag), WriteKind.separated), reference)
                }
                try builder?.add(key, tag, value)
            } else if EntryTag.isSeparated(merge.tag), lastRunOnly == nil || merge.isInLastRun {
                output.release(try ValueReference(merge.value, in: files.directory))
            }
            sinceCheck += 1
            if sinceCheck == 1024 {
                sinceCheck = 0
                if isCancelled() { throw .closed }
            }
            try merge.next()
        }
        if !ranges.isEmpty {
            if builder == nil { builder = try files.makeTable(level: level, codec: codec) }
            for range in ranges { builder?.addRange(range) }
        }
        if let builder { tables.append(try builder.finish()) }
        return tables
    }

    /// Adds the range deletions before `key` to `builder`.
    ///
    /// A range that spans `key` is split there.
    private func clip(_ ranges: inout ArraySlice<RangeTombstone>, before key: [UInt8], into builder: SSTableBuilder) {
        var rest: [RangeTombstone] = []
        for range in ranges {
            if compareKeys(range.end, key) <= 0 {
                builder.addRange(range)
            } else if compareKeys(range.start, key) < 0 {
                builder.addRange(RangeTombstone(start: range.start, end: key, sequence: range.sequence))
                rest.append(RangeTombstone(start: key, end: range.end, sequence: range.sequence))
            } else {
                rest.append(range)
            }
        }
        ranges = rest[...]
    }
}
