import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication
import Logging

/// Keeps a node's `StandbyLedger`, and writes its record to the data directory.
///
/// SENDABLE: touched on the home scheduler only.
final class LedgerStore: @unchecked Sendable {
    /// How often a point with new indexes is written; a restart loses at most this much of the recovery point.
    private static let busyNanoseconds: UInt64 = 2_000_000_000
    private static let idleNanoseconds: UInt64 = 30_000_000_000
    private static let retryNanoseconds: UInt64 = 500_000_000

    var ledger: StandbyLedger
    /// The recovery point that a restart would find.
    private(set) var durablePoint: RecoveryPoint?

    private let home: any Scheduler
    private let clock: any Clock
    private let lifecycle: Lifecycle
    private let log: Logger
    private let disk: StandbyFile
    private let file: DurableState<StandbyRecord>
    private var savedAt: UInt64 = 0
    private var writeCount = 0
    private var hasFailed = false
    /// Whether the file lacks the record that was last given to it, as on a full disk.
    private var isOutdated = false
    private var mayStoreFurtherGroups: Bool

    /// Reads the record; a file that is missing, damaged or from another cluster means "not consistent".
    init(_ core: NodeCore) {
        let disk = StandbyFile(in: core.settings.dataDirectory, core.environment.fileSystem)
        var record = StandbyRecord(cluster: core.identity.cluster)
        do { record = try disk.read(of: record.cluster) ?? record } catch {
            core.log.warning(
                "the standby's record is unreadable, so the standby is not consistent until it has caught up",
                metadata: ["path": "\(disk.path)", "error": "\(error)"]
            )
        }
        (home, clock, lifecycle, log) = (core.home, core.clock, core.lifecycle, core.log)
        (self.disk, mayStoreFurtherGroups, durablePoint) = (disk, record.roster.hasFurtherGroups, record.point)
        ledger = StandbyLedger(record, now: core.clock.monotonicNanoseconds)
        file = DurableState(record, workers: core.environment.errands, home: core.home) { try disk.write($0) }
    }

    var record: StandbyRecord { ledger.record }

    /// Whether entries wait for the horizon.
    ///
    /// The stored roster counts too, so that an entry that has not waited does not wait after a crash either.
    var needsHorizon: Bool { record.roster.hasFurtherGroups || mayStoreFurtherGroups }

    /// Records a doubt, and calls `completion` once it is durable.
    func doubt(_ reason: String, then completion: @escaping @Sendable () -> Void) {
        assert(home.isCurrentOrIdle)
        ledger.doubt(reason, at: clock.monotonicNanoseconds)
        save(then: completion)
    }

    /// Writes the record, and retries until that succeeds or the node stops.
    func save(then completion: @escaping @Sendable () -> Void) {
        assert(home.isCurrentOrIdle)
        write { [self] in
            guard hasFailed else { return completion() }
            _ = home.schedule(afterNanoseconds: Self.retryNanoseconds) { [self] in save(then: completion) }
        }
    }

    /// Writes the record if it has changed; a new recovery point or horizon alone may wait.
    func saveIfDue() {
        assert(home.isCurrentOrIdle)
        guard writeCount == 0 else { return }
        var saved = file.state
        // A point that has stopped advancing may be the last one, because the main site is lost.
        let lag = ledger.lag(at: clock.monotonicNanoseconds, wallMilliseconds: clock.wallMilliseconds) ?? 0
        let isBusy =
            isOutdated || saved.point?.indexes != record.point?.indexes || lag > StandbyBoard.usualLagMillisecondsMax
        let isLate = clock.monotonicNanoseconds >= savedAt + (isBusy ? Self.busyNanoseconds : Self.idleNanoseconds)
        if !isLate {
            (saved.point, saved.roster.index, saved.horizon) = (record.point, record.roster.index, record.horizon)
        }
        if saved != record || (isOutdated && isLate) { write {} }
    }

    private func write(completion: @escaping @Sendable () -> Void) {
        guard !lifecycle.isStopping else { return }
        savedAt = clock.monotonicNanoseconds
        writeCount += 1
        mayStoreFurtherGroups = needsHorizon
        file.change { [record] in
            $0 = record
        } completion: { [self] error in
            writeCount -= 1
            if let error, !hasFailed {
                log.error("the standby's record cannot be written; check the disk", metadata: ["error": "\(error)"])
            }
            hasFailed = error != nil
            let stored = disk.record
            (durablePoint, isOutdated) = (stored?.point, stored != file.state)
            if !hasFailed, writeCount == 0 { mayStoreFurtherGroups = file.state.roster.hasFurtherGroups }
            completion()
        }
    }
}
