import KVArchive
import KVEnvironment
import KVNode
import KVPosix
import KVService
import KVTelemetry
import Logging
import ServiceLifecycle

/// Runs the node's part in the scheduled backups, and publishes their alarm and metrics.
struct ScheduledBackups: Service {
    let archive: ArchiveService
    private let node: Node

    init(_ node: Node, dataDirectory: String, _ metrics: MetricRegistry, _ log: Logger) {
        guard let cluster = node.clusterService else { preconditionFailure("a node is part of a cluster") }
        let host = ArchiveHost(
            backups: node,
            cluster: cluster,
            clock: node.steadyClock,
            randomness: SystemRandomness(),
            sleep: { try await Task.sleep(for: $0) },
            log: log,
            dataDirectory: dataDirectory,
            status: { await node.status() },
            shards: { node.control.shardOrders.shards(completion: $0) }
        )
        self.node = node
        archive = ArchiveService(host, on: BackupThreads())
        metrics.collect { [archive] registry in
            let health = archive.health
            registry.gauge(.backupScheduled).set(health.status.schedule == nil ? 0 : 1)
            registry.gauge(.backupLagSeconds).set(Double(health.status.lagSeconds))
            registry.gauge(.backupLastTime).set(Double(health.lastBackupMs) / 1_000)
            registry.gauge(.backupGaps).set(Double(health.status.gaps.count))
            registry.gauge(.backupStoredBytes).set(Double(health.status.storedBytes))
            registry.counter(.backupUploadedBytesTotal).set(archive.uploadedBytes)
        }
    }

    func run() async throws {
        await cancelWhenGracefulShutdown { await archive.run { node.setHostAlarm(.backupBehind, $0) } }
    }
}

/// Runs tasks on threads of low priority, so that compression, encryption and checksums yield to clients.
private final class BackupThreads: TaskExecutor {
    private let pool = ThreadWorkerPool(name: "backup", count: 2, niceness: 10)

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        pool.submit { [self] in job.runSynchronously(on: asUnownedTaskExecutor()) }
    }
}
