package import KVEnvironment

/// Appends records to a log, which is either a series of segments or a single file.
///
/// 1. `append` frames a record into a buffer, `flush` writes the buffer, and `sync` makes it durable.
/// 2. Each chunk carries the log's durable position at the time of framing. Readers use it to distinguish a torn tail
/// from corruption.
/// 3. When a segment is full, `roll` syncs it and starts the next, whose header records the previous segment's end. A
/// record never spans segments; an oversized record extends its segment.
/// 4. `close` writes an end-of-file chunk.
///
/// A failed write or sync poisons the writer: the disk's content is unknown, and every call throws until the log is
/// reopened. With `waitsForRoom`, a write that finds the disk full can be retried instead. Not thread-safe.
package final class LogWriter {
    /// The number of the current segment, or of the single file.
    package private(set) var number: UInt32
    package private(set) var path: String
    /// The end of the appended data, as an offset from the start of the whole log.
    package var position: UInt64 { start + fileOffset }
    /// The position before which everything is durable.
    package private(set) var durablePosition: UInt64
    /// The file offset after the last appended byte, including buffered bytes.
    package var fileOffset: UInt64 { writtenOffset + UInt64(frames.count) }
    /// How many records (excluding headers) the log holds.
    package private(set) var lastSequence: UInt64
    /// The position of the current file's first byte within the whole log.
    package private(set) var start: UInt64
    /// Whether appending to a full segment starts a new one; if false, the owner uses `wouldRoll` and `roll`.
    package var rollsByItself = true
    /// Whether a write to a full disk throws `segmentUnavailable` instead of poisoning the writer.
    ///
    /// The data then stays buffered for the next `flush`.
    package var waitsForRoom = false
    /// How many bytes the segment has room for.
    package private(set) var segmentBytes: UInt64 = 0
    /// The number of times that the current file has been synced.
    private var syncsInFile: UInt64 = 0
    /// The number of long writes to this segment.
    ///
    /// Direct I/O is turned off when this count reaches `longBatchesMax`.
    private var longBatches = 0
    private static let longBatchesMax = 16
    /// A batch of at least this size counts as long.
    ///
    /// If the average sync covers at least this many bytes, the next segment uses buffered I/O and is not zero-filled.
    private static let longBatchBytes: UInt64 = 32 * 1024
    /// The error that poisoned the writer.
    package private(set) var failure: FileError?

    let fileSystem: any FileSystem
    private let identity: [UInt8]
    /// The settings for the log's segments; nil if the log is a single file.
    let segments: SegmentPlan?
    private let frames: LogFrames
    private var file: any File
    /// How much of the file is written.
    private var writtenOffset: UInt64
    /// The durable position recorded in the most recently appended chunk.
    private var claimedPosition: UInt64
    private var hasUnsyncedRecords = false
    private var recordsInFile: UInt64 = 0
    private(set) var isClosed = false
    /// The offset up to which the file holds records or written zeros.
    private var filledThrough: UInt64 = 0
    /// The offset up to which writeback has been started.
    private var hastenedThrough: UInt64 = 0
    /// Syncs the segment early in the background; nil if there is no worker pool.
    private let earlySync: EarlySync?
    /// The offset up to which an early sync has been requested.
    private var earlySyncThrough: UInt64 = 0
    /// Whether this single-file log is padded, so that its size reveals truncation.
    private let isPadded: Bool

    struct SegmentPlan {
        let directory: String
        let segmentBytes: UInt64
        let preparer: SegmentPreparer?
        let bypassesCache: Bool
    }

    private init(
        fileSystem: any FileSystem,
        identity: [UInt8],
        segments: SegmentPlan?,
        number: UInt32,
        path: String,
        file: any File,
        start: UInt64,
        lastSequence: UInt64,
        isPadded: Bool = false
    ) {
        self.fileSystem = fileSystem
        self.identity = identity
        self.segments = segments
        self.number = number
        self.path = path
        self.file = file
        self.start = start
        self.lastSequence = lastSequence
        self.isPadded = isPadded
        earlySync = segments?.preparer?.pool.map { EarlySync(fileSystem, pool: $0) }
        durablePosition = start
        claimedPosition = start
        writtenOffset = 0
        frames = LogFrames(fileOffset: 0)
    }

    // MARK: Opening

    /// Creates an unbounded single-file log, such as a MANIFEST.
    ///
    /// The header is only buffered, so the caller must call `sync` and then sync the directory.
    ///
    /// If `isPadded` is true, the open file is always padded with zeros to a size that satisfies `LogFormat.isPadded`.
    /// A reader that finds an unclosed file of any other size then knows that the file was truncated.
    /// - Precondition: `number > 0`.
    /// - Throws: `file`.
    package static func create(
        _ fileSystem: any FileSystem,
        path: String,
        number: UInt32 = 1,
        identity: [UInt8] = [],
        isPadded: Bool = false
    ) throws(LogError) -> LogWriter {
        precondition(number > 0, "file numbers start at 1")
        let file: any File
        do { file = try fileSystem.open(path, .createNew) } catch { throw .file(error) }
        let writer = LogWriter(
            fileSystem: fileSystem,
            identity: identity,
            segments: nil,
            number: number,
            path: path,
            file: file,
            start: 0,
            lastSequence: 0,
            isPadded: isPadded
        )
        let header = LogHeader(
            start: 0,
            predecessorNumber: 0,
            predecessorLength: 0,
            lastSequence: 0,
            identity: identity
        )
        header.frame(into: writer.frames, number: number)
        writer.hasUnsyncedRecords = true
        return writer
    }

    /// Reopens the segmented log that `contents` describes, and starts a new segment.
    ///
    /// The new segment's header is durable when this method returns. Before that, any bytes of the last segment that
    /// are not known to be durable are rewritten in place and synced. This is necessary because, after a failed sync,
    /// the page cache may hold bytes that never reached the disk.
    ///
    /// If `fillsSecond` is true, the segment after the new one is zero-filled in the background, not just preallocated.
    /// Set `bypassesCache` to use direct I/O, which suits logs that sync after every write. An empty log starts at
    /// segment `firstNumber`.
    /// - Precondition: `firstNumber > 0`.
    /// - Throws: `file` or `segmentUnavailable`; `damaged` if `contents.verdict` is not usable.
    package static func open(
        _ fileSystem: any FileSystem,
        directory: String,
        identity: [UInt8],
        segmentBytes: UInt64,
        after contents: LogContents,
        firstNumber: UInt32 = 1,
        preparer: SegmentPreparer? = nil,
        fillsSecond: Bool = true,
        bypassesCache: Bool = false
    ) throws(LogError) -> LogWriter {
        precondition(firstNumber > 0, "file numbers start at 1")
        guard contents.verdict.isUsable else { throw .damaged(contents.verdict) }
        let plan = SegmentPlan(
            directory: directory,
            segmentBytes: segmentBytes,
            preparer: preparer,
            bypassesCache: bypassesCache
        )
        let last = contents.segments.last
        if let last { try Self.settle(fileSystem, last, contents) }
        let header = LogHeader(
            start: contents.end,
            predecessorNumber: last?.number ?? 0,
            predecessorLength: last?.length ?? 0,
            lastSequence: contents.lastSequence,
            identity: identity
        )
        let number = last.map { $0.number + 1 } ?? firstNumber
        let made = try makeSegment(fileSystem, plan, number: number, header: header, bypassesCache: bypassesCache)
        if let error = made.failure { throw .file(error) }
        try trimSlack(fileSystem, contents.segments)
        let writer = LogWriter(
            fileSystem: fileSystem,
            identity: identity,
            segments: plan,
            number: number,
            path: made.path,
            file: made.file,
            start: contents.end,
            lastSequence: contents.lastSequence
        )
        writer.enter(made)
        preparer?.prepare(filled: fillsSecond)
        return writer
    }

    // MARK: Appending

    /// Appends a record to the buffer.
    ///
    /// If the segment is full, it rolls first, which writes and syncs. A long record may be written early, but is not
    /// durable before `sync`.
    /// - Returns: the record's location.
    /// - Throws: `file`, `poisoned`, `closed`, `recordTooLong`, `segmentUnavailable`.
    @discardableResult
    package func append(_ kind: LogRecordKind, _ payload: UnsafeRawBufferPointer) throws(LogError) -> LogRecordLocation
    {
        let location = try begin(kind, count: payload.count)
        frames.put(payload)
        try end()
        return location
    }

    @discardableResult
    package func append(_ kind: LogRecordKind, _ payload: [UInt8]) throws(LogError) -> LogRecordLocation {
        try payload.withUnsafeBufferPointer { (bytes) throws(LogError) in
            try append(kind, UnsafeRawBufferPointer(bytes))
        }
    }

    /// Begins a record with `count` bytes of payload.
    ///
    /// Call `put(_:)` to add the payload, and then `end()` to finish the record. This method throws the same errors as
    /// `append`.
    package func begin(_ kind: LogRecordKind, count: Int) throws(LogError) -> LogRecordLocation {
        try checkUsable()
        guard count < LogFormat.recordBytesMax else { throw .recordTooLong(count) }
        if rollsByItself && wouldRoll(count) { try roll() }
        let location = LogRecordLocation(number: number, offset: fileOffset, position: position)
        frames.begin(count + 1, number: number, synced: durablePosition)
        frames.put(byte: kind.rawValue)
        claimedPosition = durablePosition
        return location
    }

    /// Adds bytes to the current record; call `begin` first.
    package func put(_ bytes: UnsafeRawBufferPointer) {
        frames.put(bytes)
    }

    /// Ends the current record.
    ///
    /// - Precondition: `put` received exactly the number of bytes passed to `begin`.
    /// - Throws: `file` if a full buffer could not be written.
    package func end() throws(LogError) {
        frames.end()
        lastSequence += 1
        recordsInFile += 1
        hasUnsyncedRecords = true
        guard frames.count >= Self.bufferBytesMax else { return }
        do throws(LogError) { try flush() } catch .segmentUnavailable(_) where waitsForRoom {
            // The record stays buffered; the next flush retries and reports the error.
        }
    }

    /// Whether a record of `count` bytes needs a new segment.
    ///
    /// If the caller needs to write a special first record in each segment, it checks this and calls `roll` itself.
    package func wouldRoll(_ count: Int) -> Bool {
        guard segments != nil, recordsInFile > 0 else { return false }
        return fileOffset + UInt64(LogFrames.sizeMax(count + 1) + LogFormat.chunkHeaderBytes) > segmentBytes
    }

    // MARK: Durability

    /// Writes the buffered records to the file in a single write.
    ///
    /// - Throws: `file`, `poisoned` or `closed`. If `waitsForRoom` is set, a full disk causes `segmentUnavailable`.
    package func flush() throws(LogError) {
        try checkUsable()
        guard frames.count > 0 else { return }
        if frames.count >= Self.longBatchBytes { longBatches += 1 }
        if longBatches == Self.longBatchesMax { file.useCache() }
        do {
            try pad()
            try fillAhead()
            try file.write(frames.bytes, at: writtenOffset)
        } catch {
            // Retrying is safe: no sync has failed, and the same bytes will be written at the same offset.
            if waitsForRoom, error.reason == .noSpace { throw .segmentUnavailable(error) }
            throw poison(error)
        }
        writtenOffset += UInt64(frames.count)
        frames.removeAll()
        startWriteback()
    }

    /// Returns after every appended record is on stable storage.
    /// - Throws: `file`, `poisoned`, `closed`.
    package func sync() throws(LogError) {
        try flush()
        guard durablePosition < position else { return }
        try synchronize()
        hasUnsyncedRecords = false
        syncsInFile += 1
    }

    /// Writes an empty chunk with the durable position, without syncing.
    ///
    /// Call it when the log is idle, so that readers can tell that the last batch was durable. It does nothing if the
    /// position is already recorded, or if records are unsynced.
    /// - Returns: whether a chunk was written.
    /// - Throws: `file`, `poisoned`, `closed`.
    @discardableResult
    package func markSynced() throws(LogError) -> Bool {
        try checkUsable()
        guard !hasUnsyncedRecords, claimedPosition < durablePosition else { return false }
        frames.putEmptyChunk(.full, number: number, synced: durablePosition)
        claimedPosition = durablePosition
        try flush()
        return true
    }

    /// Syncs the current segment and starts a new one.
    ///
    /// - Throws: `file`, `poisoned` or `closed`. If the new segment cannot be created, the error is
    ///   `segmentUnavailable` and the log is unchanged.
    /// - Precondition: the log has segments.
    package func roll() throws(LogError) {
        guard let segments else { preconditionFailure("a log of one file does not roll") }
        try sync()
        let header = LogHeader(
            start: position,
            predecessorNumber: number,
            predecessorLength: fileOffset,
            lastSequence: lastSequence,
            identity: identity
        )
        // Direct I/O waits for the disk twice, in the write and in the sync, which slows down long batches.
        let hasLongBatches = fileOffset / max(1, syncsInFile) >= Self.longBatchBytes
        let made = try Self.makeSegment(
            fileSystem,
            segments,
            number: number + 1,
            header: header,
            bypassesCache: segments.bypassesCache && !hasLongBatches
        )
        if let error = made.failure { throw poison(error) }
        file.close()
        // Zero-filling speeds up only small syncs. With long batches it would waste half of the disk's bandwidth.
        let isFilled = !hasLongBatches
        syncsInFile = 0
        start = header.start
        number += 1
        enter(made)
        segments.preparer?.prepare(filled: isFilled)
    }

    /// Writes an end-of-file chunk, truncates the zero-filled rest, syncs and closes the file.
    ///
    /// A second end-of-file chunk follows once the first is durable, so that damage to any byte of a closed log is
    /// detectable. Idempotent.
    /// - Throws: `file`, `poisoned`.
    package func close() throws(LogError) {
        if isClosed { return }
        try sync()
        frames.putEmptyChunk(.endOfFile, number: number, synced: durablePosition)
        try flush()
        do {
            // Make the end-of-file chunk durable before truncating the padding. Otherwise, a crash could leave an
            // unclosed file without padding, which readers would report as damaged.
            if isPadded { try file.synchronize() }
            // Leave room for the second end-of-file chunk, so that writing that chunk cannot fail on a full disk.
            try file.truncate(to: writtenOffset + UInt64(frames.emptyChunkBytes))
            filledThrough = .max
            try file.synchronize()
        } catch {
            throw poison(error)
        }
        durablePosition = position
        frames.putEmptyChunk(.endOfFile, number: number, synced: durablePosition)
        try flush()
        try synchronize()
        isClosed = true
        file.close()
    }

    // MARK: Padding and writeback

    /// Grows the file to the next valid padded size if the buffer does not fit.
    private func pad() throws(FileError) {
        let end = writtenOffset + UInt64(frames.count)
        guard isPadded, end > filledThrough else { return }
        var size = max(filledThrough, LogFormat.paddedBytesMin)
        while size < end { size *= 2 }
        try file.truncate(to: size)
        // Make the new file size durable before writing records. Otherwise, a crash could leave a size that is not
        // valid for a padded file. A newly created file skips this sync, because nothing refers to that file yet.
        if filledThrough > 0 { try file.synchronize() }
        filledThrough = size
    }

    /// Writes zeros ahead of the records in a preallocated segment, if the batches are small.
    ///
    /// Later syncs then change no file metadata, which makes them a third cheaper.
    private func fillAhead() throws(FileError) {
        guard segments != nil, syncsInFile >= Self.fillAheadAfterSyncs,
            fileOffset / syncsInFile < Self.fillAheadBatchBytesMax
        else { return }
        let end = writtenOffset + UInt64(frames.count)
        guard end > filledThrough, end < segmentBytes else { return }
        let count = min(Self.fillAheadBytes, segmentBytes - end)
        let zeros = [UInt8](repeating: 0, count: Int(count))
        try zeros.withUnsafeBufferPointer { (bytes) throws(FileError) in
            try file.write(UnsafeRawBufferPointer(bytes), at: end)
        }
        filledThrough = end + count
    }

    /// Starts incremental writeback of a segment that was never synced, to shorten its eventual sync.
    ///
    /// The most recently written range is skipped, because appending the next record would block on its pages.
    private func startWriteback() {
        guard segments != nil, syncsInFile == 0, writtenOffset - hastenedThrough >= 2 * Self.writebackBytes else {
            return
        }
        // One flush may write several multiples of `writebackBytes`. Write back every complete range except the newest.
        let end = (writtenOffset / Self.writebackBytes - 1) * Self.writebackBytes
        file.startWriteback(hastenedThrough..<end)
        hastenedThrough = end
        // After writeback, data may still be in the drive's cache, which only a sync flushes.
        guard let earlySync, let segments, end - earlySyncThrough >= segments.segmentBytes / 8 else { return }
        earlySync.start(path)
        earlySyncThrough = end
    }

    // MARK: Internals

    /// The number of bytes that `fillAhead` zero-fills at a time.
    private static let fillAheadBytes: UInt64 = 1 << 20
    /// The largest mean batch size for which zero-filling is worth its extra writes.
    private static let fillAheadBatchBytesMax: UInt64 = 2 << 10
    /// The number of syncs that `fillAhead` waits for, so that it has a reliable average batch size.
    private static let fillAheadAfterSyncs: UInt64 = 8
    /// Writeback is started in pieces of this size.
    private static let writebackBytes: UInt64 = 1 << 20

    /// A buffer that exceeds this size is flushed early.
    private static let bufferBytesMax = 4 << 20

    private func synchronize() throws(LogError) {
        do { try file.synchronize() } catch { throw poison(error) }
        durablePosition = position
    }

    private func checkUsable() throws(LogError) {
        if let failure { throw .poisoned(failure) }
        if isClosed { throw .closed }
        if let error = earlySync?.failure { throw poison(error) }
    }

    private func poison(_ error: FileError) -> LogError {
        failure = error
        return .file(error)
    }

    /// Switches to a segment whose header is durable.
    private func enter(_ made: MadeSegment) {
        file = made.file
        path = made.path
        frames.restart()
        frames.skip(made.headerBytes)
        writtenOffset = UInt64(made.headerBytes)
        durablePosition = start + writtenOffset
        claimedPosition = start
        recordsInFile = 0
        longBatches = 0
        hasUnsyncedRecords = false
        segmentBytes = made.bytes
        filledThrough = made.isFilled ? made.bytes : writtenOffset
        hastenedThrough = 0
        earlySyncThrough = 0
    }

    private struct MadeSegment {
        let file: any File
        let path: String
        let headerBytes: Int
        /// Whether the file has been zero-filled after its header.
        let isFilled: Bool
        /// The segment's capacity in bytes.
        let bytes: UInt64
        /// An error that occurred after the header was written; if set, the file's directory entry may not be durable.
        var failure: FileError?
    }

    /// Creates a segment file with a durable header.
    ///
    /// The file keeps a temporary name until its header is synced, so a crash cannot leave a segment without a header.
    private static func makeSegment(
        _ fileSystem: any FileSystem,
        _ plan: SegmentPlan,
        number: UInt32,
        header: LogHeader,
        bypassesCache: Bool
    ) throws(LogError) -> MadeSegment {
        let path = plan.directory + "/" + LogFormat.segmentName(number)
        let frames = LogFrames(fileOffset: 0)
        header.frame(into: frames, number: number)

        let room: (file: any File, bytes: UInt64, isFilled: Bool)
        do throws(FileError) {
            room = try SegmentRoom(fileSystem, plan).find(path + LogFormat.temporarySuffix)
            if bypassesCache { room.file.bypassCache() }
        } catch {
            throw .segmentUnavailable(error)
        }
        let (file, temporary) = (room.file, room.file.path)
        do {
            try file.write(frames.bytes, at: 0)
            try file.synchronize()
        } catch {
            file.close()
            // A leftover file is removed when the log is next opened.
            try? fileSystem.remove(temporary)
            throw .segmentUnavailable(error)
        }
        var made = MadeSegment(
            file: file,
            path: path,
            headerBytes: frames.count,
            isFilled: room.isFilled,
            bytes: room.bytes
        )
        do {
            try fileSystem.rename(temporary, to: path)
            try fileSystem.synchronizeDirectory(plan.directory)
        } catch {
            made.failure = error
        }
        return made
    }

    /// Truncates trailing zeros and torn tails from older segments, so that checksums cover every remaining byte.
    ///
    /// This runs after the new segment's header has recorded where the log ends.
    private static func trimSlack(_ fileSystem: any FileSystem, _ segments: [LogSegment]) throws(LogError) {
        do throws(FileError) {
            for segment in segments where try fileSystem.size(segment.path) > segment.length {
                let file = try fileSystem.open(segment.path, .readWrite)
                defer { file.close() }
                try file.truncate(to: segment.length)
                try file.synchronize()
            }
        } catch {
            throw .file(error)
        }
    }

    private static func settle(
        _ fileSystem: any FileSystem,
        _ last: LogSegment,
        _ contents: LogContents
    ) throws(LogError) {
        do throws(FileError) {
            let file = try fileSystem.open(last.path, .readWrite)
            defer { file.close() }
            let from = contents.provenThrough > last.start ? min(contents.provenThrough - last.start, last.length) : 0
            var buffer = [UInt8](repeating: 0, count: Int(min(last.length - from, 1 << 20)))
            var offset = from
            while offset < last.length {
                let wanted = Int(min(UInt64(buffer.count), last.length - offset))
                let count = try buffer.withUnsafeMutableBufferPointer { (bytes) throws(FileError) -> Int in
                    let part = UnsafeMutableRawBufferPointer(UnsafeMutableBufferPointer(rebasing: bytes[..<wanted]))
                    let count = try file.read(into: part, at: offset)
                    try file.write(UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(part)[..<count]), at: offset)
                    return count
                }
                guard count > 0 else { throw FileError(.read, path: last.path, reason: .inputOutput) }
                offset += UInt64(count)
            }
            try file.synchronize()
        } catch {
            throw .file(error)
        }
    }
}
