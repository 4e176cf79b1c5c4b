import KVBase
import KVEnvironment
import KVStorage

/// Reads every table of the node now and then and holds it against its checksums, so that a byte that decayed on the disk is found
/// while other replicas still have it, and not when the last of them is gone.
///
/// 1. `tick` begins one table on a worker where the last one is done and has had its time: as long as it would take at the rate
///    that is allowed.
/// 2. Tablets follow each other by group and shard, tables by their number; what is written meanwhile waits for its turn.
/// 3. After the last table it rests, so that a node with little data is not always at it.
///
/// SENDABLE: touched on the home scheduler only.
final class SSTableChecker: @unchecked Sendable {
    /// How long it waits after the start, and after each pass over all tables.
    private static let restNanoseconds: UInt64 = 300_000_000_000

    private let bytesPerSecond: UInt64
    private let workers: any WorkerPool
    private let home: any Scheduler
    private var isBusy = false
    private var dueAt: UInt64
    /// The tablet that is being looked at, by its index among all, and the last table of it that was.
    private var position = (tablet: 0, table: UInt64(0))
    /// How many bytes were read.
    private(set) var checkedBytes: UInt64 = 0

    init(bytesPerSecond: UInt64, workers: any WorkerPool, home: any Scheduler, now: UInt64) {
        self.bytesPerSecond = bytesPerSecond
        self.workers = workers
        self.home = home
        dueAt = now + Self.restNanoseconds
    }

    /// Begins the next table where it is time; `tablets` in an order that stays.
    func tick(_ tablets: [Tablet], now: UInt64) {
        guard bytesPerSecond > 0, !isBusy, now >= dueAt else { return }
        guard position.tablet < tablets.count else {
            position = (0, 0)
            dueAt = now + Self.restNanoseconds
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
        dueAt = now + UInt64(Double(checked.bytes) / Double(bytesPerSecond) * 1_000_000_000)
    }
}
