import KVEnvironment
package import KVReplication
package import KVStorage

/// The disk resources that all groups of a node share, and their upkeep.
///
/// SENDABLE: touched on the home scheduler only, except for `unlock`, which reads a constant.
package final class NodeStorage: @unchecked Sendable {
    package let shared: SharedResources
    package let reporter: FlushReporter
    /// Whether opening the log truncated a torn write.
    package let hasTruncatedTornTail: Bool

    package var deletedWork = DeletedWork()
    private let log: NodeLog
    private let locks: [any FileLock]
    private let checker: SSTableChecker
    private var isCompactingOnRequest = false

    init(_ parts: NodeParts, checkedBytesPerSecond: UInt64, environment: NodeEnvironment) {
        shared = parts.shared
        reporter = parts.reporter
        hasTruncatedTornTail = parts.recovered.tornTail != nil
        log = parts.host.log
        locks = parts.locks
        checker = SSTableChecker(
            bytesPerSecond: checkedBytesPerSecond,
            workers: environment.background,
            home: environment.home,
            now: environment.clock.monotonicNanoseconds
        )
    }

    /// How many bytes of tables were verified in the background.
    package var checkedBytes: UInt64 { checker.checkedBytes }

    /// Applies the log's retention, the limits on level 0 and the rate of checksum verification from `changed`.
    package func follow(_ changed: NodeSettings) {
        let (group, tablet) = (changed.group, changed.tablet)
        log.retain(
            bytes: group.retainedLogBytes,
            entries: group.retainedLogEntries,
            nanoseconds: group.retainedLogNanoseconds
        )
        shared.levelZeroLimits = LevelZeroLimits(
            compactAt: tablet.levelZeroCompactAt,
            slowAt: tablet.levelZeroSlowAt,
            stopAt: tablet.levelZeroStopAt
        )
        checker.bytesPerSecond = changed.checkedBytesPerSecond
    }

    /// Performs periodic storage maintenance.
    ///
    /// This deletes old log segments, flushes the tablets that still need the oldest segments, retries failed jobs, and
    /// verifies the next SSTable's checksums.
    package func maintain(_ groups: HostedGroups, visiting visited: [GroupReplica], now: UInt64) {
        let isDiskFull = visited.contains(where: \.isOwnDiskFull)
        shared.noteLogFull(log.isDiskFull)
        log.noteFullDisk(isDiskFull ? shared.roomForMemtables : nil)
        log.dropExpired()
        for pinned in log.oldestPinned { groups[pinned.group]?.flush(through: pinned.throughIndex) }
        for group in visited {
            group.noteFlushes()
            for hosted in group.tablets {
                hosted.tablet.resumeIfReadOnly()
                hosted.tablet.flushIfDue()
                hosted.tablet.maintain()
            }
        }
        checker.tick(groups.sorted.flatMap { $0.tablets.map(\.tablet) }, now: now)
    }

    /// Frees the tables of shards that have moved away, and keeps idle tablets from using up the memtable budget.
    ///
    /// A tablet checks the budget only when it is written to, so many idle tablets could otherwise block all writers.
    package func reclaim(_ groups: HostedGroups) {
        let machines = groups.sorted.filter { $0.stopReason == nil }.compactMap { groups.shardMachine(of: $0.id) }
        for machine in machines { machine.discardReleased() }
        let tablets = machines.flatMap(\.activeTablets).map(\.tablet)
        tablets.max { $0.activeMemtableBytes < $1.activeMemtableBytes }?.sealIfFull()
    }

    /// Marks a manual compaction as running; returns false if another one is already running.
    package func beginManualCompaction() -> Bool {
        defer { isCompactingOnRequest = true }
        return !isCompactingOnRequest
    }

    package func endManualCompaction() { isCompactingOnRequest = false }

    /// Releases the locks on the node's directories; blocks, so call it on a worker.
    package func unlock() {
        for lock in locks { lock.release() }
    }
}
