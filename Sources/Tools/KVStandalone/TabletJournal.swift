import KVBase
import KVEnvironment
import KVLog
package import KVStorage

/// The write-ahead log of a standalone tablet: a record log in `log/`, next to the tables.
///
/// 1. Every batch is appended before it is applied. A record holds its first sequence, its mark and its operations.
/// 2. Sealing a memtable starts a new segment. Once that memtable is flushed, the older segments are removed.
/// 3. Opening the tablet replays the records that are not in tables. A torn tail is cut off; damage to durable bytes is
///    an error.
///
/// After a failed write or sync, the tablet is read-only until it is reopened.
///
/// Writer only, except for `removeSegments`.
final class TabletJournal: TabletLog {
    static let directoryName = "log"

    private let writer: LogWriter
    private let preparer: SegmentPreparer?
    private let fileSystem: any FileSystem
    private let directory: String
    let synchronizes: Bool
    private var scratch: [UInt8] = []

    /// Opens the journal for appending, in a new segment after the recovered `contents`.
    init(
        _ options: TabletOptions,
        _ journal: JournalOptions,
        identity: UInt64,
        after contents: LogContents
    ) throws(StorageError) {
        fileSystem = options.fileSystem
        directory = Self.directory(options)
        synchronizes = journal.synchronizes
        preparer =
            journal.preparesSegments
            ? SegmentPreparer(
                options.fileSystem,
                directory: directory,
                segmentBytes: journal.segmentBytes,
                pool: options.workers
            ) : nil
        do throws(LogError) {
            writer = try LogWriter.open(
                options.fileSystem,
                directory: directory,
                identity: Self.identityBytes(identity),
                segmentBytes: journal.segmentBytes,
                after: contents,
                preparer: preparer,
                fillsSecond: false,
                bypassesCache: synchronizes
            )
        } catch { throw StorageError(error, directory) }
    }

    static func directory(_ options: TabletOptions) -> String { options.directory + "/" + directoryName }

    /// Checks that the oldest segment that the MANIFEST needs still exists.
    ///
    /// `logNumber` is that segment's number, or 0 if no segment is needed. A segment is durable before the MANIFEST
    /// refers to it, and is deleted only after the MANIFEST refers to a later one.
    /// - Throws: `corruption` if the segment is missing, or `file`.
    static func checkStart(
        _ fileSystem: any FileSystem,
        tablet: String,
        from logNumber: UInt64
    ) throws(StorageError) {
        guard logNumber > 0 else { return }
        let path = tablet + "/" + directoryName + "/" + LogFormat.segmentName(UInt32(clamping: logNumber))
        do throws(FileError) { _ = try fileSystem.size(path) } catch {
            guard error.reason == .notFound else { throw .file(error) }
            throw .corruption(
                file: path,
                offset: 0,
                length: 0,
                what: "the segment is missing, but the MANIFEST still needs it"
            )
        }
    }

    static func identityBytes(_ identity: UInt64) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: identity)
        return bytes
    }

    func write(_ batch: StagedBatch, firstSequence: UInt64, mark: TabletMark) throws(StorageError) {
        try append(batch, firstSequence: firstSequence, mark: mark)
        try commit()
    }

    /// Puts a batch into the buffer.
    ///
    /// If the segment is full, a new one is started first.
    func append(_ batch: StagedBatch, firstSequence: UInt64, mark: TabletMark) throws(StorageError) {
        scratch.removeAll(keepingCapacity: true)
        scratch.append(varint: firstSequence)
        scratch.append(varint: UInt64(batch.count))
        // A mark is shorter than 128 bytes, so its length fits in one byte.
        let lengthAt = scratch.count
        scratch.append(0)
        mark.encode(into: &scratch)
        scratch[lengthAt] = UInt8(scratch.count - lengthAt - 1)
        do throws(LogError) {
            _ = try writer.begin(.batch, count: scratch.count + batch.byteCount)
            scratch.withUnsafeBytes { writer.put($0) }
            writer.put(batch.buffer)
            try writer.end()
        } catch { throw StorageError(error, directory) }
    }

    /// Writes the buffer, and syncs it if the options say so.
    func commit() throws(StorageError) {
        do throws(LogError) {
            if synchronizes { try writer.sync() } else { try writer.flush() }
        } catch { throw StorageError(error, directory) }
    }

    /// Starts a new segment and returns its number; all earlier records are in lower-numbered segments.
    func roll() throws(StorageError) -> UInt64 {
        do throws(LogError) { try writer.roll() } catch { throw StorageError(error, directory) }
        return UInt64(writer.number)
    }

    /// Whether a write or sync failed.
    var isPoisoned: Bool { writer.failure != nil }

    /// Records the synced position in the log, unless it is already recorded.
    func prove() throws(StorageError) {
        do throws(LogError) { try writer.markSynced() } catch { throw StorageError(error, directory) }
    }

    /// Ends the log.
    ///
    /// Errors are ignored: synced records are safe, and the next open checks the rest.
    func close() {
        preparer?.stop()
        do throws(LogError) { try writer.close() } catch {}
    }

    func removeSegments(before number: UInt64) { Self.removeSegments(fileSystem, in: directory, before: number) }

    /// Removes the segments below `number`.
    ///
    /// Errors are ignored, because the next call tries again. Safe to call on any thread.
    static func removeSegments(_ fileSystem: any FileSystem, in directory: String, before number: UInt64) {
        guard let names = try? fileSystem.list(directory) else { return }
        for name in names {
            if let segment = LogFormat.segmentNumber(name), UInt64(segment) < number {
                try? fileSystem.remove(directory + "/" + name)
            }
        }
    }
}

extension Tablet {
    /// Marks the journal's last batch as durable, so that damage to it is never mistaken for a torn tail.
    ///
    /// Only the writer may call this, when the tablet is idle.
    package func proveLog() throws(StorageError) {
        do throws(StorageError) { try (log as? TabletJournal)?.prove() } catch { throw logFailed(error) }
    }
}
