package import KVAdminModel
package import KVBase
package import KVEtcd
import KVNodeCore
import KVOperations
package import KVRequests
import KVRouting
package import KVService

extension Node: KeyValueService {
    package var shardLayout: ShardLayout { core.cluster.shardLayout }

    package var eviction: (any EvictionService)? { control.evictionOrders }

    package var clusterService: (any ClusterService)? { services }

    package var usage: (any UsageService)? { control.keyUsage }

    package var trafficSampler: TrafficSampler? { control.keyUsage.sampler }

    package func submit(_ batch: borrowing RequestBatch, to sink: any ReplySink) {
        requests.router.submit(batch, to: sink)
    }

    package func submit(_ turn: TurnBatch, from loop: any ConnectionLoop) {
        requests.turnRouter.submit(turn, from: loop)
    }

    package func submit(
        _ request: ShardRequest,
        completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) { requests.router.submit(request, completion: completion) }

    package func reserve(
        _ bytes: Int,
        for sink: any ReplySink,
        tag: UInt64,
        _ start: @escaping @Sendable (ReplyCharge?) -> Void
    ) { requests.router.reserve(bytes, for: sink, tag: tag, start) }

    package var ownScanPositions: ScanPositions? { requests.cursors.ownScanPositions }

    package func keepScanPosition(_ key: [UInt8], after previous: UInt64) -> UInt64 {
        requests.cursors.keepScanPosition(key, after: previous)
    }

    package func scanPosition(
        _ cursor: UInt64,
        completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void
    ) { requests.cursors.scanPosition(cursor, completion: completion) }

    package func block(
        _ request: BlockingRequest,
        completion: @escaping @Sendable (Result<OwnedReply?, ServiceError>) -> Void
    ) { requests.waits.block(request, completion: completion) }

    package func withdraw(_ client: UInt64) { requests.waits.withdraw(client) }

    package func putBack(_ elements: UndeliveredElements) { requests.waits.putBack(elements) }

    package func dismiss(_ claim: ClaimStamp, because error: ServiceError) {
        requests.waits.dismiss(claim, because: error)
    }

    @discardableResult
    package func changes(_ query: ChangeQuery, completion: @escaping ChangeService.ChangeCompletion) -> ChangeWait {
        requests.changeServer.changes(query, completion: completion)
    }

    package var keepsChanges: Bool { requests.retentionKeeper.keepsChanges }

    package func keepChanges(_ retention: ChangeRetention?, completion: @escaping ChangeService.ChangeStatusCompletion)
    { requests.retentionKeeper.keepChanges(retention, completion: completion) }

    package func changeStatus(completion: @escaping ChangeService.ChangeStatusCompletion) {
        requests.retentionKeeper.changeStatus(completion: completion)
    }

    package var isCutOff: Bool { requests.contactWatch.isCutOff }

    package func scan(
        _ request: ScanRequest,
        completion: @escaping @Sendable (Result<ScanPage, ServiceError>) -> Void
    ) { requests.scans.scan(request, completion: completion) }

    package func census(
        _ consistency: Consistency,
        of database: Database?,
        in slots: SlotSet?,
        for interest: ReadInterest?,
        completion: @escaping @Sendable (Result<KeyCensus, ServiceError>) -> Void
    ) { requests.scans.census(consistency, of: database, in: slots, for: interest, completion: completion) }

    package func estimateKeys(
        in slots: SlotSet?,
        completion: @escaping @Sendable (Result<KeyCensus, ServiceError>) -> Void
    ) { requests.scans.estimateKeys(in: slots, completion: completion) }

    package var messageHub: MessageHub? { requests.messageRelay.messageHub }

    package func digest(completion: @escaping @Sendable (Result<[TabletDigest], ServiceError>) -> Void) {
        control.tabletJobs.digest(completion: completion)
    }

    package func status(completion: @escaping @Sendable (NodeStatus) -> Void) {
        control.statusReporter.status(completion: completion)
    }

    package func noteSlow(_ request: ServedRequest) { control.slowRequestReporter.noteSlow(request) }

    package func slowRequests(completion: @escaping @Sendable ([SlowRequestRecord]) -> Void) {
        control.slowRequestReporter.slowRequests(completion: completion)
    }

    package var requestLimits: RequestLimits { core.settings.limits }
}

extension Node: EtcdService {
    package func etcdKeyspace(_ number: Int) -> any EtcdKeyspace { requests.keyspaces[number] }
}
