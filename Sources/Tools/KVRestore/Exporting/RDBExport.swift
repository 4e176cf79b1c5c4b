package import KVBackup
import KVBase
import KVCollections
import KVEnvironment
package import KVInspection
package import KVRedisFormat
import KVRequests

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
        let backup = LocalBackup(BackupFolder(environment.fileSystem, path))
        reader = try BackupReader(environment, from: backup, scratch: scratch)
        (self.target, self.includes) = (target, includes)
    }

    package var manifest: BackupManifest { reader.manifest }

    /// Passes the file to `sink` in pieces.
    ///
    /// The checksum comes last, so servers refuse the output of a failed export.
    /// - Throws: `BackupError`, or an error of `sink` or `progress`.
    package func run(progress: @escaping Progress, _ sink: @escaping ([UInt8]) throws -> Void) throws -> Outcome {
        var writer = RDBWriter(for: target, createdAtMs: manifest.createdAtMs, sink)
        let meter = Meter(totalBytes: reader.shardSizes(for: nil).values.reduce(0, +), progress)
        var outcome = Outcome()
        try reader.forEachShard(for: nil) { shard in
            try export(shard, meter, &writer, &outcome)
            meter.doneBytes += shard.bytes
        }
        try writer.finish()
        (outcome.keys, outcome.firstAmbiguousStream) = (meter.keys, writer.firstAmbiguousStream)
        return outcome
    }

    private func export(
        _ shard: ShardContents,
        _ meter: Meter,
        _ writer: inout RDBWriter,
        _ outcome: inout Outcome
    ) throws {
        // Only the cluster's own time decides what has expired. The target drops whatever has expired since.
        let time = shard.loggedTimeMs
        try shard.forEachKey(in: nil) { key in
            if key.database == .system {
                if key.stored.elementsEqual(StoredLibrary.catalogKey) {
                    try key.wholeString().withUnsafeBytes { try addLibraries($0, &writer, &outcome) }
                }
            } else if !key.isExpired(at: time), includes(key.name) {
                try add(key, at: time, meter, &writer)
                meter.keys += 1
            }
            try meter.countRow()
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

    private func add(_ key: BackedUpKey, at time: UInt64, _ meter: Meter, _ writer: inout RDBWriter) throws {
        let named = RedisKey(Array(key.name), database: UInt64(key.database.number), expiresAt: key.expiresAt)
        guard key.type != .string else {
            guard key.value.kind.isSpread else { return try writer.add(named, string: key.value.bytes) }
            return try key.withString(onPage: meter.countRow) { try writer.add(named, pieces: $0) }
        }
        try key.withCollection(at: time, onPage: meter.countRow) { contents in
            guard key.type.traits.hasStreamItems else { return try writer.add(named, key.type, contents) }
            try writer.add(named, stream: StreamContents(contents))
        }
    }
}

/// Reports progress at regular steps, also inside a large value.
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

extension CollectionContents: CollectionSource {}

extension StringContents: StringSource {}

extension StreamContents: StreamSource {}
