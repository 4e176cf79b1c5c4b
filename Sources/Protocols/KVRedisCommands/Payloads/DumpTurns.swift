import Synchronization

/// Lets only a few DUMPs encode a large collection at a time, so that the others wait instead of running out of memory.
final class DumpTurns: Sendable {
    /// Counts a complete payload as unsent until this object is released.
    final class UnsentPayload: Sendable {
        private let turns: DumpTurns

        init(of turns: DumpTurns) {
            self.turns = turns
            turns.unsentCount.add(1, ordering: .relaxed)
        }

        deinit { turns.unsentCount.subtract(1, ordering: .relaxed) }
    }

    /// With two turns, one huge collection does not hold up all others.
    let encoders = Turns(weightMax: 2)
    private let unsentCount = Atomic(0)

    var hasUnsentPayloads: Bool { unsentCount.load(ordering: .relaxed) > 0 }
}
