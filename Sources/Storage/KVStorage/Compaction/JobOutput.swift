import KVBase

/// The result of a flush or compaction.
struct JobOutput {
    /// The new tables and value files.
    var files: [SSTableMetadata] = []
    /// The total length of the values that the dropped entries referred to, by the values' origin.
    private(set) var releasedBytes: [UInt64: UInt64] = [:]

    var size: UInt64 { files.reduce(0) { $0 + $1.size } }

    mutating func release(_ reference: ValueReference) {
        releasedBytes[reference.id.origin, default: 0] += UInt64(reference.length)
    }

    /// Releases all values of a table that is dropped without being merged.
    mutating func releaseAll(of table: SSTableFile) throws(StorageError) {
        guard table.metadata.valueBytes > 0 else { return }
        let reader = try table.openReader()
        for block in 0..<reader.blockCount {
            try reader.forEachEntry(inBlock: block, fillCache: false) { (_, tag, value) throws(StorageError) in
                if EntryTag.isSeparated(tag) { release(try ValueReference(value, in: table.path)) }
            }
        }
    }

    /// Builds the edit that replaces `inputs`, and that removes the value files without live values.
    ///
    /// - Throws: `corruption` if the dropped entries do not agree with the manifest.
    func edit(
        replacing inputs: [SSTableFile],
        at level: Int,
        _ values: ValueFiles,
        in directory: String
    ) throws(StorageError) -> VersionEdit {
        var edit = VersionEdit(added: added(at: level), removed: inputs.map(\.metadata.number))
        var mismatch = referencedBytes(inputs.map(\.metadata)) &- referencedBytes(files) &+ newValueBytes(inputs)
        for (origin, bytes) in releasedBytes.ordered(by: { $0.key < $1.key }) {
            let entry = values.entry(ofOrigin: origin)
            guard let entry, case let number = entry.file.metadata.number,
                case let released = (edit.released[number] ?? 0) + bytes, released <= entry.liveBytes,
                !edit.removed.contains(number)
            else {
                let what = "the tables refer to more values from file \(origin) than the manifest says"
                throw .corruption(file: entry?.file.path ?? directory, what: what)
            }
            edit.released[number] = released < entry.liveBytes ? released : nil
            if released == entry.liveBytes { edit.removed.append(number) }
            mismatch &-= bytes
        }
        guard mismatch == 0 else {
            throw .corruption(file: inputs[0].path, what: "its references to values do not agree with the manifest")
        }
        return edit
    }

    /// The new files as an edit lists them, if the tables go to `level`.
    func added(at level: Int) -> [VersionEdit.Added] {
        files.map { VersionEdit.Added(level: $0.isValueFile ? Version.valueLevel : level, table: $0) }
    }

    private func referencedBytes(_ files: [SSTableMetadata]) -> UInt64 {
        files.reduce(0) { $0 + ($1.isValueFile ? 0 : $1.valueBytes) }
    }

    /// The total length of the values that the job moved out of tables.
    private func newValueBytes(_ inputs: [SSTableFile]) -> UInt64 {
        inputs.contains(where: \.metadata.isValueFile)
            ? 0 : files.reduce(0) { $0 + ($1.isValueFile ? $1.valueBytes : 0) }
    }
}
