import KVPosix
import KVStandalone
import KVStorage

/// The engine's settings for a run; the defaults match the flags used for the comparison with db_bench.
struct EngineSettings {
    var directory: String
    var count: UInt64
    var reads: UInt64
    var writes: UInt64
    var keyBytes: Int
    var valueBytes: Int
    var threads: Int
    var seed: UInt64
    var synchronizes: Bool
    var disablesLog: Bool
    var cacheBytes: Int
    var blockBytes: Int
    var memtableBytes: Int
    var memtablesMax: Int
    var memtablesBytesMax: Int
    var tableBytes: UInt64
    var baseLevelBytes: UInt64
    var logSegmentBytes: UInt64
    /// The zstd level; nil turns compression off.
    var compressionLevel: Int?
    var usesExistingTablet: Bool
    var backgroundThreads: Int

    /// The tablet's options for a workload.
    func options(synchronizes: Bool, workers: ThreadWorkerPool) -> TabletOptions {
        var options = TabletOptions(
            fileSystem: PosixFileSystem(),
            directory: directory,
            workers: workers,
            clock: PosixClock(),
            randomness: SystemRandomness(),
            shared: SharedResources(
                blockCacheBytes: cacheBytes,
                tablesOpenMax: 4096,
                memtableBytesMax: memtableBytes * (memtablesMax + 2)
            )
        )
        options.journal = disablesLog ? nil : JournalOptions(synchronizes: synchronizes, segmentBytes: logSegmentBytes)
        options.memtableBytes = memtableBytes
        options.sealedMax = memtablesMax - 1
        options.sealedHardMax = memtablesMax - 1
        options.memtablesBytesMax = memtablesBytesMax
        options.blockBytes = blockBytes
        options.tableBytes = tableBytes
        options.baseLevelBytes = baseLevelBytes
        let codec = compressionLevel.map { BlockCodec.zstd(level: $0) } ?? .none
        options.upperCodec = codec
        options.bottomCodec = codec
        return options
    }
}
