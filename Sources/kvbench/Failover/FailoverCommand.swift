import ArgumentParser

/// `kvbench failover` measures a cluster's downtime and data loss during failures.
struct FailoverCommand: Benchmark {
    static let configuration = CommandConfiguration(
        commandName: "failover",
        abstract: "Measure how long a cluster is unavailable after a failure, and count lost and duplicated writes.",
        discussion: """
            COMMAND causes the failure, for example by killing, pausing or isolating a node. It runs in sh, with \
            KVBENCH_ROUND set. The gap starts at the last successful write before the failure. It ends at the first \
            of ten consecutive successful writes.
            """
    )

    @Option(help: "Connect to these nodes: HOST:PORT,HOST:PORT,...")
    var endpoints = "127.0.0.1:6401,127.0.0.1:6402,127.0.0.1:6403"
    @Option(help: "Run this shell command to cause the failure.")
    var command: String
    @Option(help: "Run this shell command to repair the cluster after each round.")
    var restore: String?
    @Option(help: "Repeat the failure this many times.")
    var rounds = 20
    @Option(help: "Send this many writes per second, evenly spaced.")
    var rate = 1_000.0
    @Option(help: "Open this many connections, spread over the endpoints.")
    var connections = 6
    @Option(help: "Wait before each round until all writes have succeeded for this many seconds.")
    var settle = 2.0
    @Option(help: "Keep writing for this many seconds after the cluster recovers.")
    var observe = 2.0
    @Option(help: "Fail a round if the cluster does not recover within this many seconds.")
    var recoveryMax = 30.0
    @Option(
        help: "Fail a write and switch to the next endpoint after this many seconds without a reply."
    )
    var timeout = 1.0
    @Flag(help: "Leave the written keys in the cluster.")
    var keep = false
    @Flag(help: "Print the result as one JSON object.")
    var json = false
    @Option(help: "Exit 1 if the median gap exceeds this many milliseconds.")
    var medianMax: Double?
    @Option(help: "Exit 1 if the longest gap exceeds this many milliseconds.")
    var worstMax: Double?

    func validate() throws {
        guard rounds > 0, rate >= 10, rate <= 100_000, (1...1_024).contains(connections), settle >= 0.1, observe >= 0,
            recoveryMax > 0, timeout > 0, max(settle, observe, recoveryMax, timeout) <= 3_600
        else { throw ValidationError("counts and times must be positive, and --rate must be between 10 and 100000") }
    }

    func measureAndReport() throws {
        let report = try FailoverRun(settings: self, endpoints: LoadEndpoint.list(endpoints)).run()
        try show(report, json: json)
        try judge(report)
    }

    private func judge(_ report: FailoverReport) throws {
        guard report.lost == 0, report.duplicated == 0, report.refusedButThere == 0 else {
            throw BenchmarkError("\(report.lost) writes lost, \(report.duplicated) duplicated")
        }
        guard report.unread == 0 else { throw BenchmarkError("\(report.unread) keys could not be read at the end") }
        guard let median = report.medianMilliseconds, let worst = report.worstMilliseconds else {
            throw BenchmarkError("the cluster did not recover in at least one round")
        }
        if let medianMax, median > medianMax {
            throw BenchmarkError("median gap \(fixed(median, 1)) ms exceeds --median-max \(fixed(medianMax, 1))")
        }
        if let worstMax, worst > worstMax {
            throw BenchmarkError("longest gap \(fixed(worst, 1)) ms exceeds --worst-max \(fixed(worstMax, 1))")
        }
    }
}
