import ArgumentParser

/// `kvbench engine`: the storage engine by itself, with the workloads and flags of RocksDB's db_bench.
struct EngineCommand: Benchmark {
    static let configuration = CommandConfiguration(
        commandName: "engine",
        abstract: "Benchmark the storage engine alone, with the workloads of RocksDB's db_bench.",
        discussion: """
            The defaults match the db_bench flags in docs/operations/performance.md, which explains how to compare \
            the two. Flags in db_bench's form also work, such as --benchmarks=fillseq --key_size=16.

            The crash workload kills the process without closing the tablet. Run the reopen workload next to measure \
            the recovery time.
            """
    )

    @Option(
        help:
            "Run these comma-separated workloads in order: \(Workload.allCases.map(\.rawValue).joined(separator: ", "))."
    )
    var workloads = "fillseq,fillrandom,overwrite,readrandom,readmissing,seekrandom,readseq,readreverse"
    @Option(help: "Store the tablet in this directory. Fill workloads empty it first.")
    var db: String
    @Option(help: "Set the number of keys, which is also the number of operations per thread.")
    var num: UInt64 = 1_000_000
    @Option(help: "Do this many reads per thread. (default: --num)")
    var reads: UInt64?
    @Option(help: "Do this many writes per thread. (default: --num)")
    var writes: UInt64?
    @Option(help: "Set the key size in bytes.")
    var keySize = 32
    @Option(help: "Set the value size in bytes.")
    var valueSize = 256
    @Option(help: "Run each workload on this many threads.")
    var threads = 1
    @Option(help: "Set the random seed. Each thread adds its number to it.")
    var seed: UInt64 = 1
    @Flag(help: "Sync the log after each put.")
    var sync = false
    @Flag(help: "Disable the tablet's write-ahead log, as in the server, which uses the Raft log instead.")
    var disableLog = false
    @Flag(help: "Do not empty the directory for fill workloads.")
    var useExisting = false
    @Option(help: "Set the block cache size in bytes.")
    var cacheSize = 1 << 30
    @Option(help: "Set the uncompressed size of a data block in bytes.")
    var blockSize = 4096
    @Option(help: "Set the memtable size in bytes.")
    var memtableSize = 64 << 20
    @Option(help: "Allow this many memtables, including those waiting to be flushed.")
    var memtables = 4
    @Option(
        help:
            "Make writers wait for a flush while all memtables together exceed this many bytes. (default: --memtable-size)"
    )
    var memtablesSize: Int?
    @Option(help: "Set the table size in bytes.")
    var tableSize: UInt64 = 64 << 20
    @Option(help: "Set the size of the base level in bytes.")
    var baseLevelSize: UInt64 = 256 << 20
    @Option(help: "Set the log segment size in bytes. One segment is preallocated.")
    var logSegmentSize: UInt64 = 64 << 20
    @Option(help: "Set the Zstandard level, or 'none' for no compression.")
    var compression = "3"
    @Option(help: "Use this many threads for flushes and compactions. One of them only flushes.")
    var backgroundThreads = 2
    @Flag(help: "Print one line of JSON per workload.")
    var json = false

    func validate() throws {
        guard keySize > 0, valueSize >= 0, threads > 0, num > 0, memtables > 1, backgroundThreads > 0,
            memtableSize > 4096, logSegmentSize >= 1 << 16
        else { throw ValidationError("sizes and counts must be positive, and --memtables must be at least 2") }
        guard compression == "none" || Int(compression) != nil else {
            throw ValidationError("invalid --compression '\(compression)'; expected a Zstandard level or 'none'")
        }
        _ = try chosen()
    }

    func measureAndReport() throws {
        let session = EngineSession(settings)
        defer { session.close() }
        for workload in try chosen() { try show(try session.run(workload), json: json) }
    }

    private func chosen() throws -> [Workload] {
        try workloads.split(separator: ",").map { name in
            guard let workload = Workload(rawValue: String(name)) else {
                throw ValidationError("unknown workload '\(name)'; see --help for the list")
            }
            return workload
        }
    }

    private var settings: EngineSettings {
        EngineSettings(
            directory: db,
            count: num,
            reads: reads ?? num,
            writes: writes ?? num,
            keyBytes: keySize,
            valueBytes: valueSize,
            threads: threads,
            seed: seed,
            synchronizes: sync,
            disablesLog: disableLog,
            cacheBytes: cacheSize,
            blockBytes: blockSize,
            memtableBytes: memtableSize,
            memtablesMax: memtables,
            memtablesBytesMax: memtablesSize ?? memtableSize,
            tableBytes: tableSize,
            baseLevelBytes: baseLevelSize,
            logSegmentBytes: logSegmentSize,
            compressionLevel: Int(compression),
            usesExistingTablet: useExisting,
            backgroundThreads: backgroundThreads
        )
    }
}
