import KVEnvironment
import Synchronization

/// Syncs a segment in the background while it is being written, to shorten the writer's final sync.
///
/// Only the writer's own sync guarantees durability. This type opens its own descriptor, because Linux reports a disk
/// error once per descriptor and the writer must see it too. Thread-safe; one sync runs at a time.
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

    /// The error of a failed sync, after which the segment's content on disk is unknown.
    var failure: FileError? {
        guard hasFailed.load(ordering: .acquiring) else { return nil }
        return error.withLock { $0 }
    }

    /// Starts syncing the file at `path`, unless a sync is already running.
    func start(_ path: String) {
        guard isUnderWay.compareExchange(expected: false, desired: true, ordering: .acquiring).exchanged else { return }
        pool.submit { [self] in
            defer { isUnderWay.store(false, ordering: .releasing) }
            // A segment that cannot be opened is safe to skip, because its writer syncs it anyway.
            guard let file = try? fileSystem.open(path, .readWrite) else { return }
            defer { file.close() }
            do throws(FileError) { try file.synchronize() } catch {
                self.error.withLock { $0 = error }
                hasFailed.store(true, ordering: .releasing)
            }
        }
    }
}
