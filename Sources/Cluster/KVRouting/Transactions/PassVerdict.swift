import KVShard

/// The next step of a round after a pass.
///
/// A *pass* runs the round's jobs on the rows fetched so far. A job *misses* if it needs a slot that is not locked or a
/// row that was not fetched. The jobs before the first miss are *complete*.
enum PassVerdict: Equatable {
    /// Commit this many jobs, and return the rest to the queue.
    case commit(Int)
    /// Fetch the missing rows, and run this many jobs again.
    case runAgain(Int)
    /// Give the round up, so that its first job can have a round of its own.
    case isolateFirst

    /// After this many passes, a round commits its complete jobs if they are at least half of its jobs.
    private static let usualPassesMax = 4
    /// After this many passes, a round commits whichever jobs are complete.
    private static let sharedPassesMax = 8

    /// Judges a pass.
    ///
    /// - Parameters:
    ///   - number: The number of the pass, from 1.
    ///   - runCount: How many jobs ran.
    ///   - completeCount: How many jobs ran before the first miss.
    ///   - isLastLong: Whether the last job that ran took as long as a whole pass may.
    ///   - isShared: Whether the round began with several jobs, and holds their locks.
    init(pass number: Int, runCount: Int, completeCount: Int, isLastLong: Bool, isShared: Bool) {
        let keptCount = isLastLong && isShared ? runCount - 1 : runCount
        let enough =
            number >= Self.sharedPassesMax ? 1 : number >= Self.usualPassesMax ? (keptCount + 1) / 2 : keptCount
        if completeCount >= max(1, enough) {
            self = .commit(completeCount)
        } else if isShared, keptCount == 0 || number >= 2 * Self.sharedPassesMax {
            self = .isolateFirst
        } else {
            self = .runAgain(keptCount)
        }
    }
}
