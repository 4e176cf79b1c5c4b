import Synchronization

/// Counts the tablets of a node that use each table; thread-safe.
///
/// After a split or a move, two tablets have hard links to one file, and so share its uid. Removing one link frees
/// no space, and the other tablet still needs the cached blocks.
final class TableLinks: Sendable {
    private let counts = Mutex<[UInt64: Int]>([:])

    func count(of uid: UInt64) -> Int { counts.withLock { $0[uid] ?? 0 } }

    func add(_ uid: UInt64) { counts.withLock { $0[uid, default: 0] += 1 } }

    func remove(_ uid: UInt64) {
        counts.withLock { counts in counts[uid] = counts[uid].flatMap { $0 > 1 ? $0 - 1 : nil } }
    }
}
