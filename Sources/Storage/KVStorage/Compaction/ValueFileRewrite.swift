/// Copies the live values of some adjacent value files into one new file.
///
/// The values keep their ids, so no table changes.
struct ValueFileRewrite {
    /// The tablet's files; no compaction may change them until the result is installed.
    let version: Version
    let options: CompactionOptions
    let files: JobFiles
    /// Returns true if writing must stop early because the tablet is closing.
    let isCancelled: () -> Bool

    func run(_ inputs: [SSTableFile]) throws(StorageError) -> JobOutput {
        try files.complete { () throws(StorageError) in
            let writer = ValueFileWriter(files, options)
            for entry in version.values.entries where inputs.contains(where: { $0 === entry.file }) {
                try copy(entry, to: writer)
            }
            var output = JobOutput()
            output.files = try writer.finish()
            return output
        }
    }

    private func copy(_ entry: ValueFiles.Entry, to writer: ValueFileWriter) throws(StorageError) {
        let reader = try entry.file.openReader()
        var liveBytes: UInt64 = 0
        for block in 0..<reader.blockCount {
            try reader.forEachEntry(inBlock: block, fillCache: false) { (recordKey, tag, value) throws(StorageError) in
                guard let id = ValueID(recordKey: recordKey) else {
                    throw .corruption(file: reader.path, what: "a record without an id")
                }
                if entry.deadBytes > 0 {
                    guard try isLive(id, ValueID.rowKey(in: recordKey), EntryTag.sequence(tag)) else { return }
                }
                try writer.add(recordKey, tag, value)
                liveBytes += UInt64(value.count)
            }
            if block.isMultiple(of: 64), isCancelled() { throw .closed }
        }
        // The lookups and the manifest tell independently what is live. A value is dropped only if both agree.
        guard liveBytes == entry.liveBytes else {
            let what = "the tables refer to \(liveBytes) of its bytes, the manifest says \(entry.liveBytes)"
            throw .corruption(file: reader.path, what: what)
        }
    }

    /// Whether any table still has the entry that refers to a value.
    private func isLive(_ id: ValueID, _ key: ByteView, _ sequence: UInt64) throws(StorageError) -> Bool {
        let hash = hashKey(key)
        // Start at the bottom, which has most of the entries.
        for (number, level) in version.levels.enumerated().reversed() where !level.files.isEmpty {
            let first = number == 0 ? 0 : level.firstNotBefore(key)
            let end = number == 0 ? level.files.count : min(first + 1, level.files.count)
            for position in first..<end where level.mayHold(position, key) {
                let table = level.files[position]
                guard table.metadata.valueBytes > 0, table.metadata.sequenceMin <= sequence,
                    sequence <= table.metadata.sequenceMax,
                    case .found(let tag, let stored, let pin) = try table.openReader()
                        .find(key, hash, EntryTag.seek(sequence), memoryOnly: false)
                else { continue }
                defer { withExtendedLifetime(pin) {} }
                if EntryTag.isSeparated(tag), ValueReference(stored)?.id == id { return true }
            }
        }
        return false
    }
}
