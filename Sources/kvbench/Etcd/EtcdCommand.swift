import ArgumentParser

/// `kvbench etcd` sends the calls of kube-apiserver to kv or etcd.
struct EtcdCommand: Benchmark {
    enum Workload: String, CaseIterable, ExpressibleByArgument {
        case fill, update, get, list
    }

    static let configuration = CommandConfiguration(
        commandName: "etcd",
        abstract: "Send the calls of Kubernetes to kv's etcd listener or to etcd.",
        discussion: """
            fill writes every key once; run it before get and list. update replaces a key if its revision is \
            unchanged. get reads a key linearizably. list reads all keys in pages. The keys are under /kvbench/.
            """
    )

    @Option(help: "Connect to this listener of a node or of etcd: HOST:PORT.")
    var endpoint: String
    @Option(help: "Run this workload.")
    var workload = Workload.update
    @Option(help: "Open at most this many connections for the workload.")
    var connections = 8
    @Option(help: "Keep this many calls in flight over all connections; list always has one.")
    var inFlight = 64
    @Option(help: "Measure for this many seconds; fill runs until it is done.")
    var duration = 5.0
    @Option(help: "Use this many distinct keys.")
    var keys = 10_000
    @Option(help: "Set the value size in bytes.")
    var valueSize = 2_048
    @Option(help: "List this many keys in each page.")
    var pageSize = 500
    @Flag(help: "Watch the updates with their previous values, and measure the delay of the events.")
    var watch = false
    @Option(help: "Discard the history of ALL keys in the store at this interval, in seconds, during the updates.")
    var compactEvery: Double?
    @Flag(help: "Print the result as one JSON object.")
    var json = false

    func validate() throws {
        func check<Value>(_ flag: String, _ value: Value, _ range: ClosedRange<Value>) throws {
            if range.contains(value) { return }
            throw ValidationError("--\(flag) must be between \(range.lowerBound) and \(range.upperBound)")
        }
        try check("connections", connections, 1...4_096)
        try check("in-flight", inFlight, 1...65_536)
        try check("duration", duration, 0.01...86_400)
        try check("keys", keys, 1...1_000_000_000)
        try check("value-size", valueSize, EtcdRequests.digits...EtcdRequests.batchBytesMax)
        try check("page-size", pageSize, 1...20_000)
        try check("compact-every", compactEvery ?? 1, 0.01...86_400)
        guard workload == .update || (!watch && compactEvery == nil) else {
            throw ValidationError("--watch and --compact-every need --workload update")
        }
    }

    func measureAndReport() throws {
        try show(EtcdLoad(self).run(), json: json)
    }
}

struct EtcdReport: BenchmarkReport {
    struct Kind: Encodable {
        var kind: String
        var count: UInt64
        var latencyMicroseconds: LoadReport.Latency
    }

    var workload: String
    var seconds: Double
    /// The keys that were written or read.
    var operations: Int
    /// The updates that failed because the key had another revision; they do not count as operations.
    var conflicts: Int
    var opsPerSecond: Double
    var kinds: [Kind]
    /// The generator's own CPU utilization.
    var clientBusy: Double

    var text: String {
        let head = """
            \(workload): \(operations) keys in \(fixed(seconds, 2)) s: \(fixed(opsPerSecond, 0)) a second; \
            \(conflicts) conflicts; the generator was busy \(fixed(clientBusy * 100, 0)) % of the time
            """
        return kinds.reduce(head) { text, one in
            let (p50, p99) = (one.latencyMicroseconds.p50 / 1_000, one.latencyMicroseconds.p99 / 1_000)
            return "\(text)\n  \(one.kind): \(one.count) times, p50 \(fixed(p50, 3)) ms, p99 \(fixed(p99, 3)) ms"
        }
    }
}
