package import KVAdminModel
package import KVBase
package import KVRequests
package import KVService

extension Node: AdminService, AccessAdministration, BackupService, GroupRecoveryService, OverviewService,
    PlacementAdministration, ShardAdministration
{
    package func change(_ command: AccessCommand, completion: @escaping @Sendable (ServiceError?) -> Void) {
        guard command.requiredFeature != nil else { return users.change(command, completion: completion) }
        ruleChanges.submit(command) { result in
            if case .failure(let error) = result { completion(error) } else { completion(nil) }
        }
    }

    package func transferLeadership(
        of group: GroupID?,
        to node: NodeID?,
        completion: @escaping @Sendable (Result<[LeadershipTransfer], ServiceError>) -> Void
    ) { leadership.transferLeadership(of: group, to: node, completion: completion) }

    package func placement(completion: @escaping @Sendable (Result<ClusterPlacement, ServiceError>) -> Void) {
        placementRunner.placement(completion: completion)
    }

    package func placementPlan(completion: @escaping @Sendable (Result<PlacementPlan, ServiceError>) -> Void) {
        placementRunner.placementPlan(completion: completion)
    }

    package func changePlacement(
        _ change: ParsedPlacementChange,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<PlacementPlan, ServiceError>) -> Void
    ) { placementRunner.changePlacement(change, isDryRun: isDryRun, completion: completion) }

    package func members(completion: @escaping @Sendable (Result<ClusterMembers, ServiceError>) -> Void) {
        administration.members(completion: completion)
    }

    package func change(
        _ change: MemberChange,
        completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) { administration.change(change, completion: completion) }

    package func stopNode(force: Bool, completion: @escaping @Sendable (ServiceError?) -> Void) {
        administration.stopNode(force: force, completion: completion)
    }

    package func shards(completion: @escaping @Sendable (Result<ClusterShards, ServiceError>) -> Void) {
        shardOrders.shards(completion: completion)
    }

    package func addGroup(
        _ group: GroupID?,
        completion: @escaping @Sendable (Result<GroupID, ServiceError>) -> Void
    ) { shardOrders.addGroup(group, completion: completion) }

    package func place(
        _ change: ParsedShardChange,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<[ShardReassignment], ServiceError>) -> Void
    ) { shardOrders.place(change, isDryRun: isDryRun, completion: completion) }

    package func split(
        _ shard: ShardID,
        at cut: Int? = nil,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<ShardSplit, ServiceError>) -> Void
    ) { shardOrders.split(shard, at: cut, isDryRun: isDryRun, completion: completion) }

    package func beginBackup(
        _ consistency: BackupConsistency,
        of wanted: [GroupID]?,
        completion: @escaping @Sendable (Result<HeldSnapshot, ServiceError>) -> Void
    ) { backups.beginBackup(consistency, of: wanted, completion: completion) }

    package func readBackup(
        _ id: String,
        path: String,
        offset: UInt64,
        count: Int,
        completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void
    ) { backups.readBackup(id, path: path, offset: offset, count: count, completion: completion) }

    package func endBackup(_ id: String, completion: @escaping @Sendable (ServiceError?) -> Void) {
        backups.endBackup(id, completion: completion)
    }

    package func readLog(
        _ group: GroupID,
        from index: UInt64,
        bytesMax: Int,
        completion: @escaping @Sendable (Result<LogPiece, ServiceError>) -> Void
    ) { backups.readLog(group, from: index, bytesMax: bytesMax, completion: completion) }

    package func readClusterState(
        isStale: Bool,
        completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void
    ) { backups.readClusterState(isStale: isStale, completion: completion) }

    package func recoverGroup(
        _ group: GroupID,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<GroupRecovery, ServiceError>) -> Void
    ) { groupRecoverer.recoverGroup(group, isDryRun: isDryRun, completion: completion) }

    package func overview(knownLayout: String?, completion: @escaping @Sendable (ClusterOverview) -> Void) {
        overview.overview(knownLayout: knownLayout, completion: completion)
    }

    package var clusterID: String { context.identity.cluster.description }

    package var timelineService: any TimelineService { timeline }

    /// Starts to record the cluster's traffic and events for the console.
    ///
    /// `certificateExpiry` returns milliseconds since 1970, or nil without TLS.
    package func startTimeline(certificateExpiry: @escaping @Sendable () -> UInt64?) {
        timeline.start(certificateExpiry: certificateExpiry)
    }

    package func record(_ event: TimelineEvent) { timeline.record(event) }
}
