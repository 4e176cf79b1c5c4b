import Histogram
import KVPosix

/// Runs a load test against a cluster, and waits until it finishes.
enum LoadRun {
    typealias Outcome = (tally: LoadTally, cpuSeconds: Double, wallSeconds: Double)

    /// Runs the mix of puts, gets, deletes and scripts.
    static func run(_ settings: LoadSettings) throws -> Outcome {
        try run(settings) { LoadSource(settings, thread: $0, begin: $1) }
    }

    /// Runs a YCSB workload.
    ///
    /// Without a workload, it only inserts records.
    static func run(_ settings: LoadSettings, workload: YCSBWorkload?, records: RecordCounter) throws -> Outcome {
        try run(settings) { YCSBSource(settings, workload: workload, records: records, thread: $0, begin: $1) }
    }

    /// Runs one source on each thread, and adds up what they counted.
    private static func run<Source: MeteredSource & SendableMetatype>(
        _ settings: LoadSettings,
        makeSource: (_ thread: Int, _ begin: UInt64) -> Source
    ) throws -> Outcome {
        // Start 20 ms from now, which leaves time to connect and to start the threads.
        let begin = nowNanoseconds() + 20_000_000
        let before = (ProcessUsage(), nowNanoseconds())
        let sources = (0..<settings.threads).map { makeSource($0, begin) }
        var loops: [RequestLoop<Source>] = []
        for (index, source) in sources.enumerated() {
            let share =
                settings.connections / settings.threads + (index < settings.connections % settings.threads ? 1 : 0)
            loops.append(
                try RequestLoop(
                    source,
                    endpoints: settings.endpoints,
                    offset: index * (settings.connections / settings.threads),
                    connections: max(share, 1),
                    depth: settings.pipeline,
                    timeoutNanoseconds: UInt64(settings.timeoutSeconds * 1e9)
                )
            )
        }
        // With a fixed request count, fail if no server is reachable, because the run would never end. A timed run
        // always ends, and may be meant to span an outage.
        let needsServer = settings.requests != nil
        runThreads(loops.map { loop in { loop.run(needsServer: needsServer) } })
        if let failure = loops.compactMap(\.failure).first { throw failure }
        var total = LoadTally(kindCount: settings.kindNames.count)
        for source in sources { total.add(source.meter.tally) }
        let after = (ProcessUsage(), nowNanoseconds())
        return (total, after.0.cpuSeconds - before.0.cpuSeconds, Double(after.1 - before.1) / 1e9)
    }
}

/// Runs each closure on its own thread, and waits for all of them.
func runThreads(_ bodies: [@Sendable () -> Void]) {
    let pool = ThreadWorkerPool(name: "load", count: bodies.count)
    for body in bodies { pool.submit(body) }
    pool.stop()
}
