import KVReplication
import KVSimulation

/// A lasting fault of the disk that holds a node's tables and manifests.
package enum TableDiskFault: Sendable, CaseIterable {
    case writesHang, readsHang, writesFail, readsFail
}

/// Injects a `TableDiskFault` into one process; it draws no random numbers until then.
///
/// The simulator has one thread, so a job cannot block inside a file operation. A hang holds back the whole job
/// instead, and reports an open operation, as the node's file system would.
final class SimulatedTableDisk {
    private let disk: SimulatedFileSystem
    private let prefix: String
    private let activity: DiskActivity
    private let readers: SimulatedWorkerPool
    private let writers: SimulatedWorkerPool
    private var resumptions: [() -> Void] = []

    init(
        _ disk: SimulatedFileSystem,
        _ dataDirectory: String,
        _ activity: DiskActivity,
        readers: SimulatedWorkerPool,
        writers: SimulatedWorkerPool
    ) {
        (self.disk, prefix, self.activity) = (disk, dataDirectory + "/groups/", activity)
        (self.readers, self.writers) = (readers, writers)
    }

    func set(_ fault: TableDiskFault?) {
        (readers.intercept, writers.intercept) = (nil, nil)
        (disk.faults.unreadablePrefix, disk.faults.unwritablePrefix) = (nil, nil)
        for resume in exchange(&resumptions, with: []) { resume() }
        switch fault {
        case .writesHang: hang(writers, in: activity.writes)
        case .readsHang: hang(readers, in: activity.reads)
        case .writesFail: disk.faults.unwritablePrefix = prefix
        case .readsFail: disk.faults.unreadablePrefix = prefix
        case nil: break
        }
    }

    private func hang(_ pool: SimulatedWorkerPool, in operations: DiskActivity.OpenOperations) {
        pool.intercept = { [weak self, unowned pool] job in
            let generation = operations.begin()
            self?.resumptions.append {
                operations.end(generation)
                pool.submit(job)
            }
        }
    }
}
