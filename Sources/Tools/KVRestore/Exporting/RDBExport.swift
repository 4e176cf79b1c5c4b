package import KVBackup
import KVBase
import KVCollections
import KVEnvironment
package import KVInspection
package import KVRedisFormat
import KVRequests
import KVShard
import KVStorage

/// Converts a backup into an RDB file, with bounded memory.
///
/// A key belongs to one shard, and a tablet holds one version of it, so no key is repeated and no value is torn.
package struct RDBExport {
    package struct Outcome: Equatable, Sendable {
        package var keys: UInt64 = 0
        package var libraries = 0
        /// The names of the function libraries that the target would refuse.
        package var skippedLibraries: [String] = []
        /// See `RDBWriter.firstAmbiguousStream`.
        package var firstAmbiguousStream: RedisKey?
    }

    /// Receives the share of the backup that is done, from 0 to 1, and the number of keys; it throws to stop the export.
    package typealias Progress = (_ share: Double, _ keys: UInt64) throws -> Void

    private let reader: BackupReader
    private let target: RDBTarget
    private let includes: (_ name: UnsafeRawBufferPointer) -> Bool

    /// Opens the backup in `path`.
    ///
    /// The folder `scratch` must be empty or absent. `includes` selects keys by their names, in every database.
    package init(
        _ environment: ToolEnvironment,
        from path: String,
        scratch: String,
        for target: RDBTarget,
        includes: @escaping (_ name: UnsafeRawBufferPointer) -> Bool
    ) throws(BackupError) {
        reader = try BackupReader(environment, from: path, scratch: scratch)
        (self.target, self.includes) = (target, includes)
    }

    package var manifest: BackupManifest { reader.manifest }

    /// Passes the file to `sink` in pieces.
    ///
    /// The checksum comes last, so servers refuse the output of a failed export.
    /// - Throws: `BackupError`, or an error of `sink` or `progress`.
    package func run(progress: @escaping Progress, _ sink: @escaping ([UInt8]) throws -> Void) throws -> Outcome {
        var writer = RDBWriter(for: target, createdAtMs: manifest.createdAtMs, sink)
        let meter = Meter(totalBytes: reader.totalBytes, progress)
        var outcome = Outcome()
        do {
            try reader.forEachShard { tablet, route in
                try export(tablet, meter, &writer, &outcome)
                meter.doneBytes += route.bytes
            }
            try writer.finish()
        } catch {
            throw Self.classified(error)
        }
        (outcome.keys, outcome.firstAmbiguousStream) = (meter.keys, writer.firstAmbiguousStream)
        return outcome
    }

    private func export(_ tablet: Tablet, _ meter: Meter, _ writer: inout RDBWriter, _ outcome: inout Outcome) throws {
        // Only the cluster's own time decides what has expired. The target drops whatever has expired since.
        let time = tablet.mark.loggedTime
        let pages = TabletPages(tablet: tablet, meter: meter)
        let rows = try tablet.makeIterator(prefix: [TabletRows.userPrefix], fillCache: false)
        try rows.seekToFirst()
        while rows.isValid {
            let key = UnsafeRawBufferPointer(rebasing: rows.key.dropFirst())
            let (value, database) = (try StoredValue(rows.value), Database(of: key))
            let name = UnsafeRawBufferPointer(rebasing: Database.name(of: key))
            if database == .system {
                if key.elementsEqual(StoredLibrary.catalogKey) { try addLibraries(value.bytes, &writer, &outcome) }
            } else if !value.isExpired(at: time), includes(name) {
                let named = RedisKey(Array(name), database: UInt64(database.number), expiresAt: value.expiresAt)
                if value.kind.type == .string {
                    try writer.add(named, string: value.bytes)
                } else {
                    try addCollection(named, storedAs: Array(key), value, pages, at: time, &writer)
                }
                meter.keys += 1
            }
            try meter.countRow()
            try rows.next()
        }
    }

    private func addLibraries(
        _ catalog: UnsafeRawBufferPointer,
        _ writer: inout RDBWriter,
        _ outcome: inout Outcome
    )
        throws
    {
        for library in try StoredLibrary.decodeCatalog(catalog) {
            guard library.loads(in: target) else {
                outcome.skippedLibraries.append(library.name)
                continue
            }
            try writer.add(library: library.source)
            outcome.libraries += 1
        }
    }

    private func addCollection(
        _ key: RedisKey,
        storedAs stored: [UInt8],
        _ value: StoredValue,
        _ pages: TabletPages,
        at time: UInt64,
        _ writer: inout RDBWriter
    ) throws {
        do {
            let row = KeyRow(kind: value.kind, expiresAt: value.expiresAt, bytes: Array(value.bytes))
            let contents = try CollectionContents(stored[...], row, on: pages, at: time)
            switch value.kind.type {
            case .hash: try writer.add(key, .hash, contents)
            case .list: try writer.add(key, .list, contents)
            case .set: try writer.add(key, .set, contents)
            case .sortedSet: try writer.add(key, .sortedSet, contents)
            case .stream: try writer.add(key, stream: StreamContents(contents))
            case .string: preconditionFailure("a string is not a collection")
            }
        } catch  where error is DecodingError || error is InconsistentSource || error is ServiceError {
            let name = "the \(value.kind.type.name) '\(ByteText.escaped(key.name))' in database \(key.database)"
            throw BackupError(.damage, "\(name) is damaged: \((error as? ServiceError)?.message ?? "\(error)")")
        }
    }

    /// Turns the errors of the storage layers into a `BackupError`.
    private static func classified(_ error: any Error) -> any Error {
        switch error {
        case StorageError.corruption, is DecodingError, is ApplyError: BackupError(.damage, "\(error)")
        case is StorageError, is FileError: BackupError(.file, "\(error)")
        default: error
        }
    }
}

/// Reports progress at regular steps, also inside a large collection.
private final class Meter {
    private static let rowsPerReport = 256

    var doneBytes: UInt64 = 0
    var keys: UInt64 = 0
    private var rows = 0
    private let totalBytes: UInt64
    private let progress: RDBExport.Progress

    init(totalBytes: UInt64, _ progress: @escaping RDBExport.Progress) {
        self.totalBytes = totalBytes
        self.progress = progress
    }

    func countRow() throws {
        if rows.isMultiple(of: Self.rowsPerReport) {
            try progress(Double(doneBytes) / Double(max(1, totalBytes)), keys)
        }
        rows += 1
    }
}

private struct TabletPages: CollectionRows {
    let tablet: Tablet
    let meter: Meter

    /// The export passes a key's row directly, so nothing is looked up.
    func row(of key: Bytes) -> KeyRow? { nil }

    func page(_ key: PageKey) throws -> [UInt8]? {
        try meter.countRow()
        return try tablet.get(key.rowKey)
    }
}

extension CollectionContents: CollectionSource {}

extension StreamContents: StreamSource {}
