import Glibc
import KVStandalone
import KVStorage
import Synchronization

/// Writes a workload's batches to the tablet.
///
/// Each thread creates its writer before its loop, which keeps reference counting out of the measurement.
struct EngineWriter: Sendable {
    let tablet: Tablet
    /// Nil if the tablet has no journal; the threads then write one at a time.
    let queue: CommitQueue?
    let turns: Turns

    /// Lets one thread write at a time.
    final class Turns: Sendable {
        let writing = Mutex<Void>(())
    }

    /// Writes a batch, and waits if flushing is behind.
    ///
    /// On failure, it records the error in `tally` and returns false.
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
