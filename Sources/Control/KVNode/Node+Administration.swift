package import KVAdminModel
package import KVBase
import KVNodeCore
import KVOperations
package import KVRequests
package import KVService

extension Node: AccessAdministration, BackupService, OverviewService {
    package func change(_ command: AccessCommand, completion: @escaping @Sendable (ServiceError?) -> Void) {
        guard command.requiredLevel > 0 else { return control.users.change(command, completion: completion) }
        control.ruleChanges.submit(command) { result in
            if case .failure(let error) = result { completion(error) } else { completion(nil) }
        }
    }

    package func beginBackup(
        _ consistency: BackupConsistency,
        of wanted: [GroupID]?,
        completion: @escaping @Sendable (Result<HeldSnapshot, ServiceError>) -> Void
    ) { control.backups.beginBackup(consistency, of: wanted, completion: completion) }

    package func readBackup(
        _ id: String,
        path: String,
        offset: UInt64,
        count: Int,
        completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void
    ) { control.backups.readBackup(id, path: path, offset: offset, count: count, completion: completion) }

    package func endBackup(_ id: String, completion: @escaping @Sendable (ServiceError?) -> Void) {
        control.backups.endBackup(id, completion: completion)
    }

    package func readLog(
        _ group: GroupID,
        from index: UInt64,
        bytesMax: Int,
        completion: @escaping @Sendable (Result<LogPiece, ServiceError>) -> Void
    ) { control.backups.readLog(group, from: index, bytesMax: bytesMax, completion: completion) }

    package func readClusterState(
        isStale: Bool,
        completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void
    ) { control.backups.readClusterState(isStale: isStale, completion: completion) }

    package func overview(knownLayout: String?, completion: @escaping @Sendable (ClusterOverview) -> Void) {
        control.overview.overview(knownLayout: knownLayout, completion: completion)
    }

    package var clusterID: String { core.identity.cluster.description }

    package var timelineService: any TimelineService { control.timeline }

    /// Starts to record the cluster's traffic and events for the console.
    ///
    /// `certificateExpiry` returns milliseconds since 1970, or nil without TLS.
    package func startTimeline(certificateExpiry: @escaping @Sendable () -> UInt64?) {
        control.timeline.start(certificateExpiry: certificateExpiry)
    }

    package func record(_ event: TimelineEvent) { control.timeline.record(event) }
}
