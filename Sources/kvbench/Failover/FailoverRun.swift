import Glibc
import KVPosix

/// Repeatedly breaks a cluster while writing to it.
///
/// Each round has four steps, and its result is `GapMeasurement.longest` over all of them.
///
/// 1. Waits until writes have succeeded for the settling time.
/// 2. Runs the command that causes the failure.
/// 3. Waits for ten consecutive successes, and then for the observation time.
/// 4. Runs the repair command.
struct FailoverRun {
    let settings: FailoverCommand
    let endpoints: [LoadEndpoint]

    func run() throws -> FailoverReport {
        let name = "failover:\(String(UInt64.random(in: 0 ... .max), radix: 36)):"
        let probes = ProbeSource(name: name, rate: settings.rate, begin: nowNanoseconds() + 50_000_000)
        let loop = try RequestLoop(
            probes,
            endpoints: endpoints,
            connections: settings.connections,
            depth: 65_536,
            timeoutNanoseconds: UInt64(settings.timeout * 1e9)
        )
        let thread = ThreadWorkerPool(name: "probes", count: 1)
        thread.submit { loop.run() }
        let measured = Result { try (1...settings.rounds).map { try round($0, probes) } }
        probes.stop()
        thread.stop()
        if let failure = loop.failure { throw failure }
        let results = try measured.get()
        let count = probes.outcomes.count
        let check = try pass(name, count, removes: false)
        if !settings.keep { _ = try pass(name, count, removes: true) }
        return FailoverReport(results, probes, check)
    }

    private func round(_ number: Int, _ probes: ProbeSource) throws -> FailoverReport.Trial {
        let start = try settle(probes, number)
        let before = probes.eventCount
        let code = try shell(settings.command, round: number)
        let after = probes.eventCount
        var isBack = wait(settings.recoveryMax) { GapMeasurement.recovered(probes.events(from: after), from: 0) != nil }
        if isBack {
            let until = nowNanoseconds() + UInt64(settings.observe * 1e9)
            _ = wait(settings.observe * 2) { nowNanoseconds() >= until }
            // Service may have failed again, and the round must end with a working cluster.
            isBack = wait(settings.recoveryMax) { Self.serves(probes.events(from: after)) }
        }
        let events = probes.events(from: start)
        let failed = probes.events(from: before).count { !$0.succeeded }
        if let restore = settings.restore { _ = try shell(restore, round: number) }
        let gap = isBack ? GapMeasurement.longest(events) : nil
        let result = FailoverReport.Trial(
            round: number,
            gapMilliseconds: gap.map { Double($0) / 1e6 },
            commandExit: code,
            failedRequests: failed
        )
        let shown = result.gapMilliseconds.map { "\(fixed($0, 1)) ms" } ?? "did not recover"
        complain("kvbench: round \(number): \(shown)")
        return result
    }

    private static func serves(_ events: [ProbeEvent]) -> Bool {
        events.count >= GapMeasurement.rowLength && events.suffix(GapMeasurement.rowLength).allSatisfy(\.succeeded)
    }

    /// Waits until no write has failed for `settings.settle`, and returns the index of the first event in that period.
    private func settle(_ probes: ProbeSource, _ number: Int) throws -> Int {
        var start = probes.eventCount
        var since = nowNanoseconds()
        let isCalm = wait(settings.recoveryMax + settings.settle) {
            let fresh = probes.events(from: start)
            if let last = fresh.lastIndex(where: { !$0.succeeded }) {
                start += last + 1
                since = nowNanoseconds()
            }
            let isLong = nowNanoseconds() > since + UInt64(settings.settle * 1e9)
            return isLong && probes.eventCount >= start + GapMeasurement.rowLength
        }
        guard isCalm else {
            throw BenchmarkError("cannot start round \(number), because writes keep failing: \(probes.failures)")
        }
        return start
    }

    private func shell(_ text: String, round: Int) throws -> Int32 {
        // Standard output is reserved for the report.
        let status = system("export KVBENCH_ROUND=\(round); exec </dev/null >&2\n\(text)")
        guard status == 0 else {
            let code = status & 0x7f == 0 ? status >> 8 : status & 0x7f
            throw BenchmarkError("'\(text)' failed in round \(round) (\(code))")
        }
        return 0
    }

    private func pass(_ name: String, _ count: Int, removes: Bool) throws -> CheckSource {
        let deadline = nowNanoseconds() + UInt64(settings.recoveryMax * 1e9)
        let source = CheckSource(name: name, count: count, removes: removes, deadline: deadline)
        let loop = try RequestLoop(
            source,
            endpoints: endpoints,
            connections: min(settings.connections, 8),
            depth: 16,
            timeoutNanoseconds: UInt64(settings.timeout * 1e9)
        )
        loop.run()
        if let failure = loop.failure { throw failure }
        return source
    }

    /// Polls `condition`, and returns false on timeout.
    private func wait(_ seconds: Double, _ condition: () -> Bool) -> Bool {
        let deadline = nowNanoseconds() + UInt64(seconds * 1e9)
        while true {
            if condition() { return true }
            guard nowNanoseconds() < deadline else { return false }
            usleep(5_000)
        }
    }
}
