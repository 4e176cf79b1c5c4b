import KVBase
import KVEnvironment
import KVStorage

/// Verifies the checksums of all tables in the background, to find disk corruption while other replicas are intact.
///
/// A worker checks one table at a time, paced to `bytesPerSecond`. Tablets are visited by group and shard, and their
/// tables by number. A pause follows each pass, so that a node with little data is not checking constantly. After a
/// restart, the pass resumes in the tablet that has recorded a position.
///
/// SENDABLE: touched on the home scheduler only.
final class SSTableChecker: @unchecked Sendable {
    /// The pause after startup, and after each pass over all tables.
    private static let restNanoseconds: UInt64 = 300_000_000_000

    /// A position is recorded at most this often in one tablet.
    private static let recordNanoseconds: UInt64 = 60_000_000_000

    private struct Position: Sendable {
        /// The index of the current tablet, and the number of its last checked table.
        var tablet = 0
        var table: UInt64 = 0
        /// When the position was last recorded in the current tablet.
        var recordedAt: UInt64?
    }

    /// The rate at which tables are verified; 0 turns the check off.
    var bytesPerSecond: UInt64
    private let workers: any WorkerPool
    private let home: any Scheduler
    private var isBusy = false
    /// The next check waits until `bytes` could have been read since `time`.
    private var pause: (time: UInt64, bytes: UInt64)
    /// Nil until the tablets have been asked where to resume.
    private var position: Position?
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
        guard position?.tablet ?? 0 < tablets.count else {
            (position, pause) = (position.map { _ in Position() }, (now + Self.restNanoseconds, 0))
            return
        }
        isBusy = true
        workers.submit { [self, known = position, bytesMin = bytesPerSecond] in
            var position = known ?? Self.resumed(in: tablets)
            let bytes = Self.check(tablets[position.tablet], &position, bytesMin: bytesMin, now: now)
            home.execute { [self, position] in
                (self.position, pause, isBusy) = (position, (now, bytes), false)
                checkedBytes += bytes
            }
        }
    }

    private static func resumed(in tablets: [Tablet]) -> Position {
        for (index, tablet) in tablets.enumerated() {
            if let table = tablet.resumedCheck() { return Position(tablet: index, table: table) }
        }
        return Position()
    }

    /// Checks the tablet's next tables until they have `bytesMin`, because small ones would not reach the rate.
    private static func check(_ tablet: Tablet, _ position: inout Position, bytesMin: UInt64, now: UInt64) -> UInt64 {
        var bytes: UInt64 = 0
        while bytes < min(bytesMin, 32 << 20) {
            guard let checked = tablet.checkTable(after: position.table) else {
                tablet.recordCheck(through: nil)
                position = Position(tablet: position.tablet + 1)
                return bytes
            }
            (position.table, bytes) = (checked.number, bytes + checked.bytes)
        }
        if position.recordedAt.map({ now >= $0 + recordNanoseconds }) ?? true {
            tablet.recordCheck(through: position.table)
            position.recordedAt = now
        }
        return bytes
    }
}
