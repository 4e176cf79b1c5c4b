import ArgumentParser
import FoundationEssentials

/// `kvbench cluster` generates load on a cluster over the Redis protocol.
struct ClusterCommand: Benchmark {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "Generate load on a cluster over the Redis protocol and measure latency.",
        discussion: """
            Without --rate, each connection sends whenever its pipeline has room (closed loop). With --rate, \
            requests are scheduled at fixed intervals (open loop). Latency then counts from the scheduled time, so \
            it includes stalls. docs/operations/kvbench.md explains the results.
            """
    )

    /// Default values for the options that do not apply to a YCSB workload.
    private static let defaults = (mix: "put=50,get=50", keySize: 16, distribution: "uniform", valueSize: "256")

    @Option(help: "Spread the connections over these nodes: HOST:PORT,HOST:PORT,...")
    var endpoints = "127.0.0.1:6401,127.0.0.1:6402,127.0.0.1:6403"
    @Option(help: "Open this many connections in total.")
    var connections = 64
    @Option(help: "Keep up to this many requests in flight per connection.")
    var pipeline: Int?
    @Option(help: "Use this many threads.")
    var threads = 1
    @Option(help: "Send this many requests per second, instead of running a closed loop.")
    var rate: Double?
    @Option(help: "Measure for this many seconds.")
    var duration = 10.0
    @Option(help: "Stop after this many requests, instead of after --duration.")
    var requests: UInt64?
    @Option(help: "Run the load for this many seconds before measuring.")
    var warmup = 1.0
    @Option(help: "Mix operations with these weights: put=N,get=N,delete=N,script=N.")
    var mix = Self.defaults.mix
    @Option(help: "Run this YCSB core workload, a to f, on --keys records of 1,000 bytes. Load them with --fill.")
    var workload: String?
    @Option(help: "Use this many distinct keys.")
    var keys: UInt64 = 100_000
    @Option(help: "Set the key size in bytes.")
    var keySize = Self.defaults.keySize
    @Option(
        help:
            "Choose keys with this distribution: \(KeyChooser.Order.allCases.map(\.rawValue).joined(separator: ", "))."
    )
    var distribution = Self.defaults.distribution
    @Option(help: "Set the value size in bytes: N, or MIN-MAX for uniformly random sizes.")
    var valueSize = Self.defaults.valueSize
    @Option(help: "Set the random seed.")
    var seed: UInt64 = 1
    @Option(help: "Fail a request and close its connection after this many seconds without a reply.")
    var timeout = 10.0
    @Flag(help: "Write every key once before measuring.")
    var fill = false
    @Flag(help: "Print one JSON object, which includes a per-second timeline.")
    var json = false
    @Option(
        help:
            "Write the latency percentiles of each operation to FOLDER/KIND.hgrm (HdrHistogram text, in milliseconds)."
    )
    var histograms: String?
    @Option(help: "Exit 1 if more requests than this fail.")
    var failedMax: UInt64?

    func validate() throws {
        func require<Value>(_ option: String, _ value: Value?, in range: ClosedRange<Value>) throws {
            guard let value, !range.contains(value) else { return }
            throw ValidationError("\(option) must be from \(range.lowerBound) to \(range.upperBound), not \(value)")
        }
        try require("--connections", connections, in: 1...65_536)
        try require("--threads", threads, in: 1...connections)
        try require("--pipeline", pipeline, in: 1...65_536)
        try require("--keys", keys, in: 1...UInt64.max)
        try require("--key-size", keySize, in: 5...65_536)
        try require("--duration", duration, in: 0.001...86_400)
        try require("--warmup", warmup, in: 0...86_400)
        try require("--timeout", timeout, in: 0.001...3_600)
        try require("--rate", rate, in: 0.001...1e8)
        guard KeyChooser.Order(rawValue: distribution) != nil else {
            throw ValidationError("unknown distribution '\(distribution)'; see --help for the list")
        }
        if let workload {
            guard YCSBWorkload(name: workload) != nil else {
                throw ValidationError("unknown workload '\(workload)'; expected a letter from a to f")
            }
            guard (mix, keySize, distribution, valueSize) == Self.defaults else {
                throw ValidationError(
                    "--workload defines the operations and records; remove --mix, --distribution, --key-size and --value-size"
                )
            }
        }
        do {
            _ = try OperationMix(mix)
            _ = try sizes()
        } catch {
            throw ValidationError("\(error)")
        }
    }

    func measureAndReport() throws {
        let settings = try settings()
        if fill { try fillKeys(settings) }
        let records = settings.workload.map { _ in RecordCounter(count: keys) }
        let (tally, cpu, wall) =
            try records.map { try LoadRun.run(settings, workload: settings.workload, records: $0) }
            ?? LoadRun.run(settings)
        var report = LoadReport(settings, tally, cpuSeconds: cpu, wallSeconds: wall)
        report.records = records?.count
        try show(report, json: json)
        if let histograms { try write(tally, names: settings.kindNames, to: histograms) }
        guard report.operations > 0 else { throw BenchmarkError("no request succeeded") }
        if let failedMax, report.failed > failedMax {
            throw BenchmarkError("\(report.failed) requests failed; --failed-max allows \(failedMax)")
        }
    }

    private func fillKeys(_ settings: LoadSettings) throws {
        var filling = settings
        filling.rate = nil
        filling.requests = settings.keys.count
        filling.mix = try OperationMix("put=1")
        filling.keys.order = .sequential
        filling.pipeline = max(settings.pipeline, 16)
        let (tally, _, _) =
            try settings.workload == nil
            ? LoadRun.run(filling) : LoadRun.run(filling, workload: nil, records: RecordCounter(count: 0))
        guard tally.failures.isEmpty else { throw BenchmarkError("--fill could not write the keys: \(tally.failures)") }
    }

    func settings() throws -> LoadSettings {
        LoadSettings(
            endpoints: try LoadEndpoint.list(endpoints),
            threads: threads,
            connections: connections,
            // An open loop needs a deep pipeline to keep sending during a stall.
            pipeline: pipeline ?? (rate == nil ? 1 : 1_024),
            rate: rate,
            seconds: duration,
            requests: requests,
            warmupSeconds: warmup,
            mix: try OperationMix(mix),
            keys: KeyChooser.Settings(
                order: KeyChooser.Order(rawValue: distribution) ?? .uniform,
                count: keys,
                bytes: keySize
            ),
            valueBytes: try sizes(),
            seed: seed,
            timeoutSeconds: timeout,
            workload: workload.flatMap { YCSBWorkload(name: $0) }
        )
    }

    private func sizes() throws -> ClosedRange<Int> {
        let sides = valueSize.split(separator: "-").map { Int($0) ?? -1 }
        guard (1...2).contains(sides.count), let low = sides.first, let high = sides.last, low >= 0, low <= high,
            high <= 512 << 20
        else { throw BenchmarkError("invalid value size '\(valueSize)'; expected N or MIN-MAX") }
        return low...high
    }

    private func write(_ tally: LoadTally, names: [String], to folder: String) throws {
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        for (name, counted) in zip(names, tally.kinds) where counted.operations > 0 {
            var text = ""
            counted.latencies.outputPercentileDistribution(to: &text, outputValueUnitScalingRatio: 1_000_000)
            try Data(text.utf8).write(to: URL(filePath: "\(folder)/\(name).hgrm"))
        }
    }
}

extension LoadReport: BenchmarkReport {}
