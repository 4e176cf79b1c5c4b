import ArgumentParser
import FoundationEssentials
import Glibc
import KVBase
import KVClient
import KVEnvironment
import SystemPackage

struct CheckCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Check whether a cluster or a disk is fast enough, or whether collections are damaged.",
        subcommands: [CheckPerf.self, CheckDisk.self, CheckCollections.self]
    )
}

struct Latencies: Encodable {
    let count: Int
    let meanMs: Double
    let p50Ms: Double
    let p99Ms: Double
    let maxMs: Double

    init(_ durations: [Duration]) {
        let sorted = durations.map { $0 / .milliseconds(1) }.ordered()
        count = sorted.count
        meanMs = Self.round(sorted.isEmpty ? 0 : sorted.reduce(0, +) / Double(sorted.count))
        let at = { (share: Double) -> Double in
            sorted.isEmpty ? 0 : sorted[min(sorted.count - 1, Int(share * Double(sorted.count)))]
        }
        p50Ms = Self.round(at(0.5))
        p99Ms = Self.round(at(0.99))
        maxMs = Self.round(sorted.last ?? 0)
    }

    static func round(_ milliseconds: Double) -> Double { (milliseconds * 1_000).rounded() / 1_000 }

    var text: String { "mean \(meanMs) ms, half below \(p50Ms) ms, 99% below \(p99Ms) ms, longest \(maxMs) ms" }
}

struct CheckFinding: Encodable {
    let name: String
    let pass: Bool
    let text: String

    init(_ name: String, _ pass: Bool, _ text: String) {
        (self.name, self.pass, self.text) = (name, pass, text)
    }

    var line: String { "\(pass ? "PASS" : "FAIL")  \(name): \(text)\n" }
}

private struct CheckPerf: AsyncParsableCommand {
    /// The intensity of the test load.
    enum Load: String, ExpressibleByArgument, CaseIterable {
        case s
        case m
        case l
        case xl

        /// The required number of writes per second.
        var rate: Int {
            switch self {
            case .s: 150
            case .m: 1_000
            case .l: 8_000
            case .xl: 15_000
            }
        }
        var clients: Int {
            switch self {
            case .s: 16
            case .m: 64
            case .l: 256
            case .xl: 512
            }
        }
    }

    static let configuration = CommandConfiguration(
        commandName: "perf",
        abstract: "Check whether the cluster sustains a write rate. Exit with 6 if it does not.",
        discussion: """
            The loads s, m, l and xl send 150, 1000, 8000 and 15000 writes per second, each of 256 bytes. To pass, the \
            cluster must reach 90% of the rate without errors. Also, 99% of the writes must finish within 50 ms, and \
            all within 500 ms. The check writes only keys under --prefix and deletes them afterwards.
            """
    )
    @OptionGroup var global: GlobalOptions
    @Option(help: "Choose the write rate.") var load = Load.s
    @Option(help: ArgumentHelp("Run the load for this long.", valueName: "duration")) var duration = TimeSpan(
        .seconds(10)
    )
    @Option(help: "Write the test keys under this prefix.") var prefix = "kvctl-check-perf/"

    private struct Payload: Encodable {
        let findings: [CheckFinding]
        let ratePerSecond: Double
        let latency: Latencies
        let failures: [String: Int]
    }

    /// One client's latencies and errors.
    private struct Part: Sendable {
        var times: [Duration] = []
        var failures: [String: Int] = [:]
    }

    func validate() throws {
        guard !prefix.isEmpty else {
            throw ValidationError("--prefix must not be empty: the check overwrites and deletes keys under it")
        }
        guard duration.duration <= .seconds(600) else { throw ValidationError("--duration must be at most 10m") }
    }

    func run() async throws {
        try await global.perform(changing: .keys) { session in
            let client = session.client
            // Probe first, so that an unreachable cluster is reported as such and not as slow.
            _ = try await client.get(prefix)
            let start = ContinuousClock.now
            let parts = try await parts(client, from: start)
            let elapsed = ContinuousClock.now - start
            try await clean(client)

            let latency = Latencies(parts.flatMap(\.times))
            let failures = parts.reduce(into: [String: Int]()) { $0.merge($1.failures, uniquingKeysWith: +) }
            let rate = (Double(latency.count) / (elapsed / .seconds(1))).rounded()
            let failed = failures.values.reduce(0, +)
            let findings = [
                CheckFinding(
                    "throughput",
                    rate >= Double(load.rate) * 0.9,
                    "\(Int(rate)) of \(load.rate) writes a second"
                ),
                CheckFinding("99% of writes", latency.p99Ms < 50, "\(latency.p99Ms) ms; must be below 50 ms"),
                CheckFinding("longest write", latency.maxMs < 500, "\(latency.maxMs) ms; must be below 500 ms"),
                CheckFinding(
                    "failures",
                    failed == 0,
                    "\(failed)" + (failures.keys.ordered().first.map { ": \($0)" } ?? "")
                ),
            ]
            let problems = findings.filter { !$0.pass }.map(\.text)
            let payload = Payload(findings: findings, ratePerSecond: rate, latency: latency, failures: failures)
            let failure = CtlFailure(.unhealthy, "too_slow", problems.joined(separator: "; "))
            try present(payload, failure: problems.isEmpty ? nil : failure) {
                for finding in findings { write(finding.line) }
                write("\(latency.count) writes: \(latency.text)\n")
            }
        }
    }

    /// Runs the clients.
    ///
    /// Each sends its share of the rate on schedule, with one request in flight.
    private func parts(_ client: KVClient, from start: ContinuousClock.Instant) async throws -> [Part] {
        let (clients, length) = (load.clients, duration.duration)
        let interval = Duration.seconds(1) * clients / load.rate
        let value = [UInt8](repeating: 0x76, count: 256)
        return try await (0..<clients).map(inParallel: .max) { [prefix] number in
            var part = Part()
            // Stagger the clients over the interval to avoid bursts.
            var next = start + interval * number / clients
            while next < start + length, !Task.isCancelled {
                if next > .now { try? await Task.sleep(until: next, tolerance: .zero, clock: .continuous) }
                let sent = ContinuousClock.now
                do throws(ClientError) {
                    try await client.put(Array("\(prefix)\(number)/\(part.times.count % 16)".utf8), value)
                    part.times.append(.now - sent)
                } catch {
                    part.failures["\(error)", default: 0] += 1
                }
                next += interval
                // If the cluster falls behind, skip the missed requests instead of sending a burst.
                if .now - next > .seconds(1) { next = .now }
            }
            return part
        }
    }

    private func clean(_ client: KVClient) async throws {
        try await (0..<load.clients).forEach(inParallel: .max) { [prefix] number in
            for index in 0..<16 {
                // Ignore failures; the next check overwrites leftover keys.
                _ = try? await client.delete(Array("\(prefix)\(number)/\(index)".utf8))
            }
        }
    }
}

private struct CheckDisk: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "disk",
        abstract:
            "Check the sync latency and free space of the nodes' disks. Exit with 6 if a check fails.",
        discussion: """
            A node passes if 10% of its disk is free and 99% of its log syncs since startup took less than 10 ms. With \
            --dir, kvctl tests a local disk instead: it writes and syncs 1,000 blocks of 4 KiB in a temporary file.
            """
    )
    @OptionGroup var global: GlobalOptions
    @Option(
        help: ArgumentHelp("Test the local disk that holds this directory.", valueName: "folder"),
        completion: .directory
    ) var dir: String?

    private struct Node: Encodable {
        let endpoint: String
        let error: String?
        let findings: [CheckFinding]
    }

    private struct Local: Encodable {
        let findings: [CheckFinding]
        let sync: Latencies
    }

    func run() async throws {
        if let dir { return try runHere(dir) }
        try await global.performOverHTTP { session in
            let nodes = await session.client.pages("/metrics").map { answer in
                let findings = answer.value.map { DiskMetrics(String(decoding: $0, as: UTF8.self)).findings }
                return Node(
                    endpoint: answer.endpoint.description,
                    error: answer.failure?.description,
                    findings: findings ?? []
                )
            }
            let problems = nodes.flatMap { node in
                ([node.error].compactMap { $0 } + node.findings.filter { !$0.pass }.map(\.text)).map {
                    "\(node.endpoint): \($0)"
                }
            }
            let passes = nodes.allSatisfy { $0.findings.allSatisfy(\.pass) }
            try present(
                nodes,
                failure: passes ? .partial(ifAny: problems) : .unhealthy(problems.joined(separator: "; "))
            ) {
                for node in nodes {
                    if let error = node.error { write("\(node.endpoint): \(error)\n") }
                    for finding in node.findings { write("\(node.endpoint): \(finding.line)") }
                }
            }
        }
    }

    private func runHere(_ folder: String) throws {
        try global.local.perform {
            let sync = Latencies(try Self.syncs(in: folder))
            let finding = CheckFinding("99% of syncs", sync.p99Ms < 10, "\(sync.p99Ms) ms; must be below 10 ms")
            try present(
                Local(findings: [finding], sync: sync),
                failure: finding.pass ? nil : .unhealthy(finding.text),
                text: finding.line + "\(sync.count) syncs of 4 KiB: \(sync.text)\n"
            )
        }
    }

    /// Writes and syncs blocks in a preallocated file, as a node's log does.
    private static func syncs(in folder: String) throws -> [Duration] {
        let path = "\(folder)/.kvctl-check-\(getpid())"
        let descriptor = open(path, O_RDWR | O_CREAT | O_EXCL, 0o600)
        guard descriptor >= 0 else { throw failure(path) }
        defer {
            close(descriptor)
            unlink(path)
        }
        let (block, count) = ([UInt8](repeating: 0, count: 4_096), 1_000)
        for index in 0..<count {
            guard pwrite(descriptor, block, block.count, off_t(index * block.count)) == block.count else {
                throw failure(path)
            }
        }
        guard fsync(descriptor) == 0 else { throw failure(path) }
        return try (0..<count).map { index in
            let start = ContinuousClock.now
            guard pwrite(descriptor, block, block.count, off_t(index * block.count)) == block.count,
                fdatasync(descriptor) == 0
            else { throw failure(path) }
            return .now - start
        }
    }

    private static func failure(_ path: String) -> CtlFailure {
        CtlFailure.file("\(path): \(String(cString: strerror(errno)))")
    }
}

/// Reads a page of metrics in Prometheus's text format.
func metricSamples(_ text: String) -> [(series: Substring, value: Double)] {
    text.split(separator: "\n").compactMap { line in
        guard !line.hasPrefix("#"), let space = line.lastIndex(of: " "),
            let value = Double(line[line.index(after: space)...])
        else { return nil }
        return (line[..<space], value)
    }
}

/// The disk figures from a node's metrics.
struct DiskMetrics {
    private let samples: [(series: Substring, value: Double)]

    init(_ text: String) { samples = metricSamples(text) }

    var findings: [CheckFinding] {
        var found: [CheckFinding] = []
        if let bound = quantile("kv_log_sync_seconds", 0.99) {
            let text =
                bound.isFinite ? "below \(Latencies.round(bound * 1_000)) ms" : "above the largest histogram bucket"
            found.append(CheckFinding("99% of the log's syncs", bound <= 0.010, "\(text); the limit is 10 ms"))
        }
        for (series, free) in samples where series.hasPrefix("kv_disk_free_bytes{") {
            let labels = series.dropFirst("kv_disk_free_bytes".count)
            guard let size = samples.first(where: { $0.series == "kv_disk_size_bytes\(labels)" })?.value, size > 0,
                let (freeBytes, sizeBytes) = Self.whole(free, size)
            else { continue }
            let name = labels.split(separator: "\"").dropFirst().first.map(String.init) ?? "disk"
            let text = "\(sizeText(freeBytes)) of \(sizeText(sizeBytes)) are free; at least 10% must be free"
            found.append(CheckFinding("room for the \(name)", free >= size / 10, text))
        }
        if found.isEmpty {
            found.append(CheckFinding("figures", false, "the node reports no log or disk metrics"))
        }
        return found
    }

    /// Converts two samples to byte counts; nil if either is out of range.
    private static func whole(_ first: Double, _ second: Double) -> (UInt64, UInt64)? {
        guard let first = UInt64(exactly: first.rounded()), let second = UInt64(exactly: second.rounded()) else {
            return nil
        }
        return (first, second)
    }

    /// The upper bound of the histogram bucket that contains this quantile; nil if the histogram is empty.
    private func quantile(_ name: String, _ share: Double) -> Double? {
        var buckets: [Double: Double] = [:]
        for (series, value) in samples where series.hasPrefix("\(name)_bucket{") {
            guard let mark = series.firstRange(of: "le=\""), let end = series[mark.upperBound...].firstIndex(of: "\"")
            else {
                continue
            }
            let text = series[mark.upperBound..<end]
            buckets[text == "+Inf" ? .infinity : Double(text) ?? .infinity, default: 0] += value
        }
        guard let total = buckets[.infinity], total > 0 else { return nil }
        return buckets.ordered { $0.key < $1.key }.first { $0.value >= total * share }?.key
    }
}
