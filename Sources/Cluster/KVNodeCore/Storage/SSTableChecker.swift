import KVBase
import KVEnvironment
import KVStorage

/// Verifies the checksums of all tables in the background, to find disk corruption while other replicas are intact.
///
/// A worker checks one table at a time, paced to `bytesPerSecond`. Tablets are visited by group and shard, and their
/// tables by number. A pause follows each pass, so that a node with little data is not checking constantly.
///
/// SENDABLE: touched on the home scheduler only.
final class SSTableChecker: @unchecked Sendable {
    /// The pause after startup, and after each pass over all tables.
    private static let restNanoseconds: UInt64 = 300_000_000_000

    /// The rate at which tables are verified; 0 turns the check off.
    var bytesPerSecond: UInt64
    private let workers: any WorkerPool
    private let home: any Scheduler
    private var isBusy = false
    /// The next check waits until `bytes` could have been read since `time`.
    private var pause: (time: UInt64, bytes: UInt64)
    /// The index of the current tablet, and the number of its last checked table.
    private var position = (tablet: 0, table: UInt64(0))
    private(set) var checkedBytes: UInt64 = 0

    init(bytesPerSecond: UInt64, workers: any WorkerPool, home: any Scheduler, now: UInt64) {
        self.bytesPerSecond = bytesPerSecond
        self.workers = workers
        self.home = home
        pause = (now + Self.restNanoseconds, 0)
    }

    /// Starts to check the next table if one is due; the order of `tablets` must be stable.
    func tick(_ tablets: @autoclosure () -> [Tablet], now: UInt64) {
        guard bytesPerSecond > 0, !isBusy, now >= pause.time,
            Double(now - pause.time) / 1_000_000_000 >= Double(pause.bytes) / Double(bytesPerSecond)
        else { return }
        let tablets = tablets()
        guard position.tablet < tablets.count else {
            position = (0, 0)
            pause = (now + Self.restNanoseconds, 0)
            return
        }
        isBusy = true
        let (tablet, last) = (tablets[position.tablet], position.table)
        workers.submit { [self] in
            let checked = tablet.checkTable(after: last)
            home.execute { [self] in finish(checked, now: now) }
        }
    }

    private func finish(_ checked: (number: UInt64, bytes: UInt64)?, now: UInt64) {
        isBusy = false
        guard let checked else {
            position = (position.tablet + 1, 0)
            return
        }
        position.table = checked.number
        checkedBytes += checked.bytes
        pause = (now, checked.bytes)
    }
}
