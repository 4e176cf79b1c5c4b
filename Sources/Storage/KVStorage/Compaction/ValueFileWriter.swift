/// Writes the value files of one job.
///
/// A value file is a table whose keys start with a `ValueID`. Each record keeps its row's key and sequence, so that
/// `ValueFileRewrite` can ask the tables whether the value is still live.
final class ValueFileWriter {
    /// The pieces of one long value share blocks that are this many times the usual size.
    private static let pieceBlockFactor = 8

    private let files: JobFiles
    private let options: CompactionOptions
    private var builder: SSTableBuilder?
    private var finished: [SSTableMetadata] = []
    /// The number of values that `separate` has added to the current file.
    private var count = 0
    private let lastKey = GrowBuffer(capacity: 0)
    private let encoded = GrowBuffer(capacity: 0)

    init(_ files: JobFiles, _ options: CompactionOptions) { (self.files, self.options) = (files, options) }

    /// Writes the value of a put, and returns the encoded reference that replaces it; nil if the value must stay.
    ///
    /// The result is valid until the next call.
    func separate(_ key: ByteView, _ tag: UInt64, _ value: ByteView) throws(StorageError) -> ByteView? {
        guard let headLength = options.values?.headLength(key, value) else { return nil }
        if count == ValueID.ordinalCount || builder?.estimatedSize ?? 0 >= options.tableBytes { try finishFile() }
        let id = ValueID(origin: try currentBuilder().number, ordinal: count)
        try id.withRecordKey(key) { (recordKey) throws(StorageError) in try add(recordKey, tag, value) }
        count += 1
        encoded.removeAll()
        ValueReference(id: id, length: value.count, head: ByteView(value.base, headLength)).append(to: encoded)
        return encoded.view
    }

    /// Appends a record to the current file; the ids must ascend.
    func add(_ recordKey: ByteView, _ tag: UInt64, _ value: ByteView) throws(StorageError) {
        let (builder, key) = (try currentBuilder(), ValueID.rowKey(in: recordKey))
        let isPiece = options.values?.arePieces(key, lastKey.view) == true
        builder.blockBytes = options.blockBytes * (isPiece ? Self.pieceBlockFactor : 1)
        // A long value gets a block of its own, so that reading its predecessor does not read it too.
        if !isPiece, value.count >= options.blockBytes { builder.blockBytes = 0 }
        try builder.add(recordKey, tag, value)
        lastKey.removeAll()
        lastKey.append(key)
    }

    /// Syncs the last file, and returns all files.
    func finish() throws(StorageError) -> [SSTableMetadata] {
        try finishFile()
        return finished
    }

    private func currentBuilder() throws(StorageError) -> SSTableBuilder {
        let current: SSTableBuilder
        if let builder { current = builder } else { current = try files.makeValueFile() }
        builder = current
        return current
    }

    private func finishFile() throws(StorageError) {
        if let builder = builder.take() { finished.append(try builder.finish()) }
        count = 0
    }
}
