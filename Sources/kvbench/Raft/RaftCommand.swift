import ArgumentParser

/// `kvbench raft`: the consensus core alone.
struct RaftCommand: Benchmark {
    static let configuration = CommandConfiguration(
        commandName: "raft",
        abstract: "Benchmark the Raft core alone: three replicas with in-memory disks and network.",
        discussion: """
            Runs a closed loop on one thread, with --in-flight requests outstanding and one entry per request. The \
            time includes the work of all three replicas, so one node can handle about three times the rate. At the \
            end, the replicas' applied entries are compared.
            """
    )

    @Option(help: "Commit this many requests.")
    var requests: UInt64 = 1_000_000
    @Option(help: "Keep this many requests in flight.")
    var inFlight = 64
    @Option(help: "Set the request size in bytes.")
    var valueSize = 256
    @Flag(help: "Print the result as one JSON object.")
    var json = false

    func validate() throws {
        guard requests > 0, (1...65_536).contains(inFlight), (0...65_536).contains(valueSize) else {
            throw ValidationError(
                "--requests must be positive, --in-flight between 1 and 65,536, and --value-size at most 65,536"
            )
        }
    }

    func measureAndReport() throws {
        try show(try measure(), json: json)
    }

    /// - Throws: `BenchmarkError` if commits stall or the replicas diverge.
    func measure() throws -> RaftReport {
        var trio = try RaftTrio()
        var proposed: UInt64 = 0
        var idleTurns = 0
        let before = ProcessUsage()
        let start = ContinuousClock.now
        while trio.committed < requests {
            let committed = trio.committed
            let room = min(UInt64(inFlight) - (proposed - committed), requests - proposed)
            if room > 0 {
                try trio.propose(Int(room), bytes: valueSize, from: proposed)
                proposed += room
            }
            try trio.turn()
            idleTurns = trio.committed == committed ? idleTurns + 1 : 0
            guard idleTurns < 1_000 else { throw BenchmarkError("commits stopped after \(committed) requests") }
        }
        let seconds = (ContinuousClock.now - start) / .seconds(1)
        let cpu = ProcessUsage().cpuSeconds - before.cpuSeconds
        try trio.settle()
        return RaftReport(
            requests: trio.committed,
            inFlight: inFlight,
            valueSize: valueSize,
            seconds: seconds,
            requestsPerSecond: Double(trio.committed) / seconds,
            cpuMicrosecondsPerRequest: cpu * 1e6 / Double(trio.committed)
        )
    }
}

struct RaftReport: BenchmarkReport {
    var requests: UInt64
    var inFlight: Int
    var valueSize: Int
    var seconds: Double
    var requestsPerSecond: Double
    var cpuMicrosecondsPerRequest: Double

    var text: String {
        "raft: \(requests) requests of \(valueSize) bytes in \(fixed(seconds, 2)) s, \(inFlight) in flight: "
            + "\(fixed(requestsPerSecond, 0)) a second, \(fixed(cpuMicrosecondsPerRequest, 2)) µs of CPU each; "
            + "all three replicas applied the same entries"
    }
}
