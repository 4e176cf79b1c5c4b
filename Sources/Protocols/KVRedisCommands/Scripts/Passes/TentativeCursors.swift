import KVService
import Synchronization

/// The SCAN cursors of one pass of a script; they are freed with this object unless `keep` was called.
///
/// Otherwise the cursors of discarded passes would evict those of other clients.
final class TentativeCursors: Sendable {
    private let cursors: [UInt64]
    private let positions: ScanPositions
    private let isKept = Atomic(false)

    init?(_ cursors: [UInt64], in positions: ScanPositions?) {
        guard let positions, !cursors.isEmpty else { return nil }
        (self.cursors, self.positions) = (cursors, positions)
    }

    deinit { if !isKept.load(ordering: .relaxed) { cursors.forEach(positions.forget) } }

    func keep() { isKept.store(true, ordering: .relaxed) }
}
