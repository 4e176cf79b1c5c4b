package import KVAdminModel
package import KVBase
package import KVRequests
package import KVService

extension Node: KeyValueService {
    package var shardLayout: ShardLayout { cluster.shardLayout }

    package var eviction: (any EvictionService)? { evictionOrders }

    package var clusterService: (any ClusterService)? { services }

    package var usage: (any UsageService)? { keyUsage }

    package var trafficSampler: TrafficSampler? { keyUsage.sampler }

    package var featureLevel: UInt8 { cluster.featureLevel }

    package func submit(_ batch: borrowing RequestBatch, to sink: any ReplySink) { router.submit(batch, to: sink) }

    package func submit(_ turn: TurnBatch, from loop: any ConnectionLoop) { turnRouter.submit(turn, from: loop) }

    package func submit(
        _ request: ShardRequest,
        completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) { router.submit(request, completion: completion) }

    package func reserve(
        _ bytes: Int,
        for sink: any ReplySink,
        tag: UInt64,
        _ start: @escaping @Sendable (ReplyCharge?) -> Void
    ) { router.reserve(bytes, for: sink, tag: tag, start) }

    package var ownScanPositions: ScanPositions? { cursors.ownScanPositions }

    package func keepScanPosition(_ key: [UInt8], after previous: UInt64) -> UInt64 {
        cursors.keepScanPosition(key, after: previous)
    }

    package func scanPosition(
        _ cursor: UInt64,
        completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void
    ) { cursors.scanPosition(cursor, completion: completion) }

    package func block(
        _ request: BlockingRequest,
        completion: @escaping @Sendable (Result<OwnedReply?, ServiceError>) -> Void
    ) { waits.block(request, completion: completion) }

    package func withdraw(_ client: UInt64) { waits.withdraw(client) }

    package func dismiss(_ claim: ClaimStamp, because error: ServiceError) { waits.dismiss(claim, because: error) }

    @discardableResult
    package func changes(_ query: ChangeQuery, completion: @escaping ChangeService.ChangeCompletion) -> ChangeWait {
        changeServer.changes(query, completion: completion)
    }

    package var keepsChanges: Bool { retentionKeeper.keepsChanges }

    package func keepChanges(_ retention: ChangeRetention?, completion: @escaping ChangeService.ChangeStatusCompletion)
    { retentionKeeper.keepChanges(retention, completion: completion) }

    package func changeStatus(completion: @escaping ChangeService.ChangeStatusCompletion) {
        retentionKeeper.changeStatus(completion: completion)
    }

    package var isCutOff: Bool { contactWatch.isCutOff }

    package func scan(
        _ request: ScanRequest,
        completion: @escaping @Sendable (Result<ScanPage, ServiceError>) -> Void
    ) { scans.scan(request, completion: completion) }

    package func census(
        _ consistency: Consistency,
        of database: Database?,
        in slots: SlotSet?,
        completion: @escaping @Sendable (Result<KeyCensus, ServiceError>) -> Void
    ) { scans.census(consistency, of: database, in: slots, completion: completion) }

    package var messageHub: MessageHub? { messageRelay.messageHub }

    package func digest(completion: @escaping @Sendable (Result<[TabletDigest], ServiceError>) -> Void) {
        tabletJobs.digest(completion: completion)
    }

    package func status(completion: @escaping @Sendable (NodeStatus) -> Void) {
        statusReporter.status(completion: completion)
    }

    package func noteSlow(_ request: ServedRequest) { slowRequestReporter.noteSlow(request) }

    package func slowRequests(completion: @escaping @Sendable ([SlowRequestRecord]) -> Void) {
        slowRequestReporter.slowRequests(completion: completion)
    }

    package var requestLimits: RequestLimits { settings.limits }
}
