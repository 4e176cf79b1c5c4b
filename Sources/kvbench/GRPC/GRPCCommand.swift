import ArgumentParser
import Histogram

/// `kvbench grpc` generates gRPC load on kv or etcd.
struct GRPCCommand: Benchmark {
    static let configuration = CommandConfiguration(
        commandName: "grpc",
        abstract: "Generate gRPC load on a kv node or on etcd.",
        discussion: """
            Runs a closed loop that keeps --in-flight calls outstanding, spread over --connections. The client is a \
            minimal HTTP/2 implementation that takes a few microseconds per call, so the result reflects the server.
            """
    )

    @Option(help: "Connect to this gRPC listener of a node or of etcd: HOST:PORT.")
    var endpoint = "127.0.0.1:9081"
    @Option(help: "Send this kind of call: \(CallKind.allCases.map(\.rawValue).joined(separator: ", ")).")
    var call = "put"
    @Option(help: "Open this many connections.")
    var connections = 8
    @Option(help: "Keep this many calls in flight over all connections.")
    var inFlight = 64
    @Option(help: "Measure for this many seconds.")
    var duration = 5.0
    @Option(help: "Run the load for this many seconds before measuring.")
    var warmup = 1.0
    @Option(help: "Use this many distinct keys.")
    var keys: UInt64 = 10_000
    @Option(help: "Set the key size in bytes.")
    var keySize = 16
    @Option(help: "Set the value size in bytes.")
    var valueSize = 256
    @Flag(help: "Print the result as one JSON object.")
    var json = false

    func validate() throws {
        guard CallKind(rawValue: call) != nil else {
            throw ValidationError("unknown call '\(call)'; see --help for the list")
        }
        guard connections > 0, connections <= 4_096, inFlight >= connections, inFlight <= 65_536, duration > 0,
            warmup >= 0,
            keys > 0, (8...65_536).contains(keySize), (0...12_000).contains(valueSize), duration + warmup <= 86_400
        else {
            throw ValidationError(
                "counts and times must be positive, --in-flight at least --connections, and --value-size at most 12,000"
            )
        }
    }

    func measureAndReport() throws {
        guard let kind = CallKind(rawValue: call) else { return }
        let load = try GRPCLoad(self, kind)
        let report = try load.run()
        try show(report, json: json)
        guard report.failed == 0, report.operations > 0 else {
            throw BenchmarkError("\(report.failed) of \(report.operations + report.failed) calls failed")
        }
    }
}

struct GRPCReport: BenchmarkReport {
    var call: String
    var connections: Int
    var inFlight: Int
    var seconds: Double
    var operations: UInt64
    var failed: UInt64
    var opsPerSecond: Double
    var latencyMicroseconds: LoadReport.Latency
    /// The generator's own CPU utilization.
    var clientBusy: Double

    var text: String {
        let latency = latencyMicroseconds
        return
            "\(call): \(operations) calls in \(fixed(seconds, 2)) s over \(connections) connections, \(inFlight) in flight: "
            + "\(fixed(opsPerSecond, 0)) a second; \(failed) failed; p50 \(fixed(latency.p50 / 1_000, 3)) ms, "
            + "p99 \(fixed(latency.p99 / 1_000, 3)) ms; the generator was busy \(fixed(clientBusy * 100, 0)) % of the time"
    }
}
