import Histogram

/// Runs a workload of `kvbench etcd` as a closed loop: each answer starts its caller's next call.
final class EtcdLoad {
    private enum Timing: String, CaseIterable {
        case call
        case callDuringCompaction = "call during compaction"
        case compaction
        /// From sending an update until its event arrives.
        case event
    }

    private static let revisionsPerPage = 20_000

    private let settings: EtcdCommand
    private let client: EtcdClient
    private let requests: EtcdRequests
    private let callers: Int
    private var random = SplitMix(seed: nowNanoseconds())
    private var timings: [Timing: Histogram<UInt64>] = [:]
    private var (operations, conflicts, events, filledKeys) = (0, 0, 0, 0)
    private var deadline: UInt64 = 0
    private var lastAnswer: UInt64 = 0
    /// The mod revision of each key; 0 if it does not exist.
    private var revisions: [UInt64] = []
    private var compactedRevision: UInt64 = 0
    /// The times of the latest compaction, which has no end while it runs.
    private var compaction: (start: UInt64, end: UInt64?) = (0, 0)

    init(_ settings: EtcdCommand) throws {
        self.settings = settings
        callers = settings.workload == .list ? 1 : min(settings.inFlight, settings.keys)
        requests = EtcdRequests(keyCount: settings.keys, valueBytes: settings.valueSize)
        let method: EtcdClient.Method = [.get, .list].contains(settings.workload) ? .range : .transaction
        var connections = Array(repeating: method, count: min(settings.connections, callers))
        if settings.workload == .update { connections.append(.range) }
        if settings.watch { connections.append(.watch) }
        if settings.compactEvery != nil { connections.append(.compact) }
        client = try EtcdClient(LoadEndpoint(settings.endpoint), connections: connections)
    }

    func run() throws -> EtcdReport {
        if settings.workload == .update { try readRevisions() }
        if settings.watch { try startWatch() }
        let (start, usage) = (nowNanoseconds(), ProcessUsage())
        deadline = settings.workload == .fill ? .max : start + UInt64(settings.duration * 1e9)
        (compaction.start, timings) = (start, [:])
        for caller in 0..<callers { startCall(caller, start) }
        try client.run { !settings.watch || events >= operations }
        let seconds = Double(lastAnswer - start) / 1e9
        return EtcdReport(
            workload: settings.workload.rawValue,
            seconds: seconds,
            operations: operations,
            conflicts: conflicts,
            opsPerSecond: Double(operations) / seconds,
            kinds: Timing.allCases.compactMap { kind in
                timings[kind].map { .init(kind: kind.rawValue, count: $0.totalCount, latencyMicroseconds: .init($0)) }
            },
            clientBusy: (ProcessUsage().cpuSeconds - usage.cpuSeconds) / seconds
        )
    }

    private func startCall(_ caller: Int, _ now: UInt64) {
        guard now < deadline else { return }
        switch settings.workload {
        case .fill: fill(caller, now)
        case .update: update(caller, now)
        case .get: get(caller, now)
        case .list: list()
        }
    }

    private func endCall(_ caller: Int, sent: UInt64, keys: Int) {
        lastAnswer = record(sent < compaction.end ?? .max ? .callDuringCompaction : .call, since: sent)
        operations += keys
        startCall(caller, lastAnswer)
    }

    /// Returns the present time.
    @discardableResult
    private func record(_ timing: Timing, since start: UInt64) -> UInt64 {
        let now = nowNanoseconds()
        _ = timings[timing, default: Histogram(numberOfSignificantValueDigits: .three)].record(now - min(now, start))
        return now
    }

    private func draw(below count: Int) -> Int { Int(random.next() % UInt64(count)) }

    // MARK: Reads

    private var keysAreMissing: BenchmarkError {
        BenchmarkError("keys are missing; first run --workload fill --keys \(settings.keys)")
    }

    private func get(_ caller: Int, _ now: UInt64) {
        client.call(.range, requests.get(draw(below: settings.keys)), caller: caller) { [self] answer in
            guard try answer.hasKeyValue else { throw keysAreMissing }
            endCall(caller, sent: now, keys: 1)
        }
    }

    private func list() {
        var count = 0
        readPages(limit: settings.pageSize, isKeysOnly: false) { _ in
            count += 1
        } then: { [self] in
            guard count == settings.keys else { throw keysAreMissing }
            operations += count
            startCall(0, lastAnswer)
        }
    }

    private func readRevisions() throws {
        revisions = Array(repeating: 0, count: settings.keys)
        readPages(limit: Self.revisionsPerPage, isKeysOnly: true) { [self] found in
            let key = try found.keyNumber
            if key < revisions.count { revisions[key] = try found.modRevision }
        }
        try client.run()
    }

    /// Reads all pages at the revision of the first.
    private func readPages(
        from key: Int = 0,
        at revision: UInt64? = nil,
        limit: Int,
        isKeysOnly: Bool,
        _ visit: @escaping EtcdClient.Handler,
        then finish: @escaping () throws -> Void = {}
    ) {
        let sent = nowNanoseconds()
        let request = requests.page(from: key, limit: limit, revision: revision ?? 0, isKeysOnly: isKeysOnly)
        client.call(.range, request) { [self] page in
            var next = key
            try page.forEachKeyValue { found in
                try visit(found)
                next = try found.keyNumber + 1
            }
            lastAnswer = record(.call, since: sent)
            guard try page.hasMore else { return try finish() }
            let revision = try revision ?? page.headerRevision
            readPages(from: next, at: revision, limit: limit, isKeysOnly: isKeysOnly, visit, then: finish)
        }
    }

    // MARK: Writes

    private func fill(_ caller: Int, _ now: UInt64) {
        let keys = (filledKeys..<settings.keys).prefix(requests.batchPuts)
        guard !keys.isEmpty else { return }
        filledKeys = keys.upperBound
        client.call(.transaction, requests.put(keys, now: now), caller: caller) { [self] _ in
            endCall(caller, sent: now, keys: keys.count)
        }
    }

    private func update(_ caller: Int, _ now: UInt64) {
        // Each caller has its own keys, so only another program causes conflicts.
        let key = caller + callers * draw(below: (settings.keys - caller + callers - 1) / callers)
        client.call(.transaction, requests.update(key, at: revisions[key], now: now), caller: caller) { [self] answer in
            let hasSucceeded = try answer.hasSucceeded
            revisions[key] = try hasSucceeded ? answer.headerRevision : answer.firstReadKeyValue.modRevision
            if !hasSucceeded { conflicts += 1 }
            endCall(caller, sent: now, keys: hasSucceeded ? 1 : 0)
            if hasSucceeded, !settings.watch { compactIfDue(revisions[key], lastAnswer) }
        }
    }

    private func startWatch() throws {
        var isCreated = false
        client.call(.watch, requests.watch) { [self] answer in
            guard try !answer.isCancelled else { throw BenchmarkError("\(settings.endpoint) cancelled the watch") }
            isCreated = true
            try answer.forEachChangedKeyValue { changed in
                events += 1
                // Compact only at a revision whose event has arrived, because a later one could cancel the watch.
                compactIfDue(try changed.modRevision, record(.event, since: try changed.sendTime))
            }
        }
        try client.run { isCreated }
    }

    private func compactIfDue(_ revision: UInt64, _ now: UInt64) {
        guard let seconds = settings.compactEvery, compaction.end != nil, revision > compactedRevision,
            now >= compaction.start + UInt64(seconds * 1e9), now < deadline
        else { return }
        (compaction, compactedRevision) = ((now, nil), revision)
        client.call(.compact, requests.compact(revision)) { [self] _ in
            compaction.end = record(.compaction, since: now)
        }
    }
}
