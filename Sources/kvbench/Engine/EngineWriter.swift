import Glibc
import KVStandalone
import KVStorage
import Synchronization

/// Puts a workload's batches into the tablet.
///
/// Each thread takes one before its loop: a put then counts no references for the benchmark's sake.
struct EngineWriter: Sendable {
    let tablet: Tablet
    /// Nil where the tablet has no log of its own: then its threads write one at a time.
    let queue: CommitQueue?
    let turns: Turns

    /// Lets one thread write at a time.
    final class Turns: Sendable {
        let writing = Mutex<Void>(())
    }

    /// Writes a batch; waits where flushing does not keep up.
    ///
    /// False where it failed: the tally says why.
    func write(_ batch: borrowing WriteBatch, _ tally: ThreadTally) -> Bool {
        while true {
            do throws(StorageError) {
                if let queue { try queue.write(batch) } else { try writeInTurn(batch) }
                return true
            } catch {
                guard case .memtablesFull = error else {
                    tally.failure = "\(error)"
                    return false
                }
                let start = nowNanoseconds()
                usleep(500)
                tally.stallNanoseconds += nowNanoseconds() - start
            }
        }
    }

    private func writeInTurn(_ batch: borrowing WriteBatch) throws(StorageError) {
        let failure = turns.writing.withLock { _ -> StorageError? in
            do throws(StorageError) { try tablet.write(batch, mark: TabletMark()) } catch { return error }
            return nil
        }
        if let failure { throw failure }
    }
}
