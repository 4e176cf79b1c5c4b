import KVEnvironment
import Synchronization

/// Syncs a segment in the background while it is still written, so that little is left for the sync at its end, which the writer waits
/// for.
///
/// It promises nothing: the writer's own sync does. It has a descriptor of its own, because the system tells an error of the disk once
/// to each: so the writer's sync hears of it too, also where both run at the same time. One at a time; any thread.
final class EarlySync: Sendable {
    private let fileSystem: any FileSystem
    private let pool: any WorkerPool
    private let isUnderWay = Atomic<Bool>(false)
    private let hasFailed = Atomic<Bool>(false)
    private let error = Mutex<FileError?>(nil)

    init(_ fileSystem: any FileSystem, pool: any WorkerPool) {
        self.fileSystem = fileSystem
        self.pool = pool
    }

    /// Why a sync failed: what the disk holds of that segment is unknown.
    var failure: FileError? {
        guard hasFailed.load(ordering: .acquiring) else { return nil }
        return error.withLock { $0 }
    }

    /// Starts to sync the file at `path`, unless one is under way.
    func start(_ path: String) {
        guard isUnderWay.compareExchange(expected: false, desired: true, ordering: .acquiring).exchanged else { return }
        pool.submit { [self] in
            defer { isUnderWay.store(false, ordering: .releasing) }
            // A segment that is gone, or that cannot be opened once more, has its writer's sync.
            guard let file = try? fileSystem.open(path, .readWrite) else { return }
            defer { file.close() }
            do throws(FileError) { try file.synchronize() } catch {
                self.error.withLock { $0 = error }
                hasFailed.store(true, ordering: .releasing)
            }
        }
    }
}
