import KVBase
import KVEnvironment
import KVLog
import KVStorage

/// Recovered records, joined into one batch.
///
/// The memtable looks up the keys of a batch together, so their cache misses overlap. This halves the time of a replay.
private struct GatheredBatches {
    static let recordsMax = 64
    static let bytesMax = 256 << 10

    private(set) var bytes: [UInt8] = []
    private(set) var count = 0
    private(set) var payloadBytes = 0
    private(set) var records = 0
    private(set) var mark: TabletMark

    init(after mark: TabletMark) { self.mark = mark }

    var isFull: Bool { records >= Self.recordsMax || bytes.count >= Self.bytesMax }

    mutating func add(_ batch: StagedBatch, _ mark: TabletMark) {
        bytes.append(contentsOf: batch.buffer)
        count += batch.count
        payloadBytes += batch.payloadBytes
        records += 1
        self.mark = mark
    }

    mutating func drain(into tablet: Tablet) throws(StorageError) {
        guard records > 0 else { return }
        try bytes.withUnsafeBufferPointer { [count, payloadBytes, mark] (buffer) throws(StorageError) in
            let batch = StagedBatch(UnsafeRawBufferPointer(buffer), count: count, payloadBytes: payloadBytes)
            try tablet.replay(batch, mark: mark)
        }
        bytes.removeAll(keepingCapacity: true)
        count = 0
        payloadBytes = 0
        records = 0
    }
}

extension TabletJournal {
    /// Applies the journal's batches that are not in the tablet's tables.
    static func replay(into tablet: Tablet, firstSegment: UInt64) throws(StorageError) -> LogContents {
        let options = tablet.options
        // Check before deleting: if `firstSegment` is missing, the older segments may be the only copy of the data.
        try checkStart(options.fileSystem, tablet: options.directory, from: firstSegment)
        removeSegments(options.fileSystem, in: directory(options), before: firstSegment)
        var gathered = GatheredBatches(after: tablet.mark)
        let contents = try read(options, identity: tablet.identity, durableSequence: tablet.lastSequence) {
            (batch, mark) throws(StorageError) in
            // Skip an empty batch from before the last flush, because the manifest already covers its applied index.
            if batch.isEmpty, mark.appliedIndex <= gathered.mark.appliedIndex { return }
            guard mark.appliedIndex >= gathered.mark.appliedIndex else {
                throw .corruption(
                    file: directory(options),
                    offset: 0,
                    length: 0,
                    what: "applied index \(mark.appliedIndex) after \(gathered.mark.appliedIndex)"
                )
            }
            gathered.add(batch, mark)
            if gathered.isFull { try gathered.drain(into: tablet) }
        }
        try gathered.drain(into: tablet)
        return contents
    }

    /// Reads the log, and passes each batch that is newer than `durableSequence` to `body`, in order.
    ///
    /// - Throws: `corruption` if durable bytes are damaged or records are missing; any error of `body`.
    private static func read(
        _ options: TabletOptions,
        identity: UInt64,
        durableSequence: UInt64,
        _ body: (StagedBatch, TabletMark) throws(StorageError) -> Void
    ) throws(StorageError) -> LogContents {
        let directory = directory(options)
        do throws(FileError) {
            try options.fileSystem.createDirectory(directory)
            try options.fileSystem.synchronizeDirectory(options.directory)
            for name in try options.fileSystem.list(directory) where name.hasSuffix(LogFormat.temporarySuffix) {
                try options.fileSystem.remove(directory + "/" + name)
            }
        } catch { throw .file(error) }
        var last = durableSequence
        var failure: StorageError?
        let contents: LogContents
        do throws(LogError) {
            contents = try LogReader.readSegments(
                options.fileSystem,
                directory: directory,
                identity: identityBytes(identity)
            ) { record in
                guard record.kind == .batch, failure == nil else { return }
                do throws(StorageError) {
                    let (batch, first, mark) = try decode(record, directory)
                    guard first + UInt64(batch.count) > last + 1 || (batch.isEmpty && first == last + 1) else { return }
                    guard first == last + 1 else {
                        throw .corruption(
                            file: directory,
                            offset: record.location.position,
                            length: UInt64(record.payload.count),
                            what: "batch starts at sequence \(first), expected \(last + 1): records are missing"
                        )
                    }
                    try body(batch, mark)
                    last = first + UInt64(batch.count) - 1
                } catch { failure = error }
            }
        } catch { throw StorageError(error, directory) }
        if let failure { throw failure }
        guard contents.verdict.isUsable else { throw StorageError(.damaged(contents.verdict), directory) }
        return contents
    }

    private static func decode(
        _ record: LogRecord,
        _ directory: String
    ) throws(StorageError) -> (StagedBatch, UInt64, TabletMark) {
        do throws(DecodingError) {
            var reader = ByteReader(record.payload)
            let first = try reader.readVarint()
            let count = try reader.readVarint()
            let mark = try TabletMark(decoding: try reader.readLengthPrefixed())
            let batch = try StagedBatch(validating: try reader.readBytes(reader.remaining))
            guard UInt64(batch.count) == count, first > 0, first <= EntryTag.sequenceMax else {
                throw DecodingError.invalid(offset: 0, what: "\(batch.count) operations, expected \(count)")
            }
            return (batch, first, mark)
        } catch {
            throw .corruption(
                file: directory,
                offset: record.location.position,
                length: UInt64(record.payload.count),
                what: "batch record: \(error)"
            )
        }
    }
}
