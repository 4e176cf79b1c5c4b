import KVBase
import KVEnvironment
import KVRequests
import KVShard
import KVStorage

// Reads a sequence's known keys into the cache, so that its round does not wait for the disk while it holds all writes.
//
// The results are dropped. The round reads each key again, and reports any error.

extension LeaderTerm {
    /// The most workers that read the keys of one sequence.
    private static let warmingJobsMax = 8
    /// The most keys of one sequence that are looked up on the home scheduler.
    private static let warmedKeysMax = 4_096
    /// If scans occupy all workers for longer, the sequence is refused, and its commands take their ordinary paths.
    private static let warmingNanosecondsMax: UInt64 = 500_000_000

    /// Queues a sequence for the leader executor, after workers have read its cold keys.
    func enqueue(sequence request: RoutedRequest, origin: Origin, in group: GroupReplica) {
        let held = HeldRequest(request, origin)
        let rows = coldKeySampling.checksNext() ? coldRows(of: request, in: group) : []
        guard !rows.isEmpty else { return executor.add(held) }
        coldKeySampling.noteColdKey()
        let jobCount = min(rows.count, Self.warmingJobsMax)
        let (home, clock, termNumber) = (group.host.home, group.host.clock, number)
        let deadline = clock.monotonicNanoseconds + Self.warmingNanosecondsMax
        guard let ticket = executor.addCold(held, jobCount: jobCount, until: deadline) else { return }
        for job in 0..<jobCount {
            // Rounds run in the `readers` pool. They would hold the writes while they wait behind these jobs.
            group.host.scanners.submit { [weak group] in
                for position in stride(from: job, to: rows.count, by: jobCount) {
                    guard clock.monotonicNanoseconds < deadline, rows[position].read(memoryOnly: false) != nil else {
                        break
                    }
                }
                home.execute { [weak group] in
                    guard let group, let term = group.leaderTerm, term.number == termNumber else { return }
                    if term.executor.endWarmingJob(ticket) { group.askForTurn() }
                }
            }
        }
    }

    private func coldRows(of request: RoutedRequest, in group: GroupReplica) -> [RowToWarm] {
        guard let shards = group.shards, let locate = group.observer?.shardLocator else { return [] }
        var rows: [RowToWarm] = []
        for known in KnownKeys(request.bytes, group.host.programRunner).all.prefix(Self.warmedKeysMax) {
            guard let key = known.rowKey else { continue }
            let (shard, _, epoch) = locate(known.slot)
            // The sequence stops at a key that this group does not serve.
            guard shards.serves(shard, epoch), let tablet = shards.machine(of: shard)?.store else { break }
            let row = RowToWarm(tablet: tablet, key: key)
            if row.read(memoryOnly: true) == .needsDisk { rows.append(row) }
        }
        return rows
    }
}

private struct RowToWarm: Sendable {
    let tablet: Tablet
    let key: [UInt8]

    /// Returns nil if the read fails, for example because the tablet's files were removed.
    func read(memoryOnly: Bool) -> RowPresence? {
        key.withUnsafeBytes { bytes -> RowPresence? in
            try? tablet.withRow(bytes, at: nil, memoryOnly: memoryOnly) { _ in }
        }
    }
}
