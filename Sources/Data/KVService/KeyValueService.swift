package import KVAdminModel
package import KVBase
package import KVRequests

/// What every edge speaks to.
///
/// Any thread.
package protocol KeyValueService: ChangeService {
    /// Serves the requests of a batch and hands each one's reply to `sink`, exactly once. The batch is copied from, not kept.
    /// Writes of one batch to one shard take effect in their order; a read sees what was answered before the batch was submitted, and
    /// may or may not see the batch's writes. A write is answered after a majority has it on stable
    /// storage and this cluster's leader has applied it.
    func submit(_ batch: borrowing RequestBatch, to sink: any ReplySink)

    /// Reads a page of keys in key order, merged over all shards. Linearizable within each shard at its own moment unless
    /// `stale`. `completion` is called once, on any thread.
    func scan(_ request: ScanRequest, completion: @escaping @Sendable (Result<ScanPage, ServiceError>) -> Void)

    /// Counts by database the keys of the shards that have one of these slots, or of all shards if `slots` is nil.
    ///
    /// With a `database`, only its count is valid. Expired keys that are not swept yet may be counted. Takes time in proportion to
    /// the data, off the request path. `completion` is called once, on any thread.
    func census(
        _ consistency: Consistency,
        of database: Database?,
        in slots: SlotSet?,
        completion: @escaping @Sendable (Result<KeyCensus, ServiceError>) -> Void
    )

    /// Keeps the place where a SCAN goes on, for as long as a bounded table allows, and returns its cursor, which every node of the
    /// cluster understands. `previous` is the cursor that the page was asked with, 0 for the first: it stays valid, the one before it does not.
    func keepScanPosition(_ key: [UInt8], after previous: UInt64) -> UInt64

    /// Finds the place of a cursor, at whichever node keeps it: the key to go on at, or `cursorExpired`. `completion` is called once,
    /// on any thread.
    func scanPosition(_ cursor: UInt64, completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void)

    /// The cursors that this node keeps itself, for callers that cannot wait for another node.
    var ownScanPositions: ScanPositions? { get }

    /// Sends a request to every shard. `completion` is called once, on any thread: with whether every shard said "done" rather than
    /// "absent", or with the first failure; what was done in other shards stays.
    func submit(_ request: ShardRequest, completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void)

    /// How this node stands.
    func status(completion: @escaping @Sendable (NodeStatus) -> Void)

    /// The slow requests that this node keeps, newest first, with where their time went. `completion` is called once, on any
    /// thread.
    func slowRequests(completion: @escaping @Sendable ([SlowRequestRecord]) -> Void)

    /// Adds a request that an edge found slow to those.
    func noteSlow(_ request: ServedRequest)

    /// Counts and hashes this node's own tablets, each at one applied index. Reads all data, off the request path.
    func digest(completion: @escaping @Sendable (Result<[TabletDigest], ServiceError>) -> Void)

    /// The limits that edges enforce while they read, before a whole request is there.
    var requestLimits: RequestLimits { get }

    /// The node's hub for pub/sub and tracking; nil if the service has none, so that each listener makes its own.
    var messageHub: MessageHub? { get }

    /// The cluster's feature level as this node knows it.
    var featureLevel: UInt8 { get }

    /// The shards and groups of the slots, as this node knows them.
    var shardLayout: ShardLayout { get }

    /// Serves a command as soon as one of its keys has something for it; of several clients, the one that came first is served.
    ///
    /// `completion` is called once, on any thread: with the command's reply, or with nil if its time is up or it was withdrawn.
    func block(_ request: BlockingRequest, completion: @escaping @Sendable (Result<OwnedReply?, ServiceError>) -> Void)

    /// Ends the wait of a client; if an element is already on its way, the client still gets it.
    func withdraw(_ client: UInt64)

    /// Ends the wait of the command with this claim immediately; elements that were popped for it go back to their key.
    ///
    /// The client needs a new `ClaimStamp.client` afterwards, because a shard remembers only one claim for each client.
    func dismiss(_ claim: ClaimStamp, because error: ServiceError)

    /// Calls `start`, on any thread, when a sink may have a reply of this size; the charge is nil without a memory limit.
    func reserve(
        _ bytes: Int,
        for sink: any ReplySink,
        tag: UInt64,
        _ start: @escaping @Sendable (ReplyCharge?) -> Void
    )
}

extension KeyValueService {
    package var messageHub: MessageHub? { nil }
    package var ownScanPositions: ScanPositions? { nil }
    package var featureLevel: UInt8 { FeatureLevel.applications }
    package var shardLayout: ShardLayout { ShardLayout() }
    package func dismiss(_ claim: ClaimStamp, because error: ServiceError) { withdraw(claim.client) }

    package func reserve(
        _ bytes: Int,
        for sink: any ReplySink,
        tag: UInt64,
        _ start: @escaping @Sendable (ReplyCharge?) -> Void
    ) { start(nil) }

    /// Whether all members are known to understand collections; until then, no key holds one.
    package var hasCollections: Bool { featureLevel >= FeatureLevel.collections }

    /// Counts the keys of all shards and databases.
    package func count(
        _ consistency: Consistency,
        completion: @escaping @Sendable (Result<UInt64, ServiceError>) -> Void
    ) {
        census(consistency, of: nil, in: nil) { completion($0.map(\.total)) }
    }
}

extension KeyValueService {
    /// A service that keeps no times has no slow requests.
    package func slowRequests(completion: @escaping @Sendable ([SlowRequestRecord]) -> Void) { completion([]) }
    package func noteSlow(_ request: ServedRequest) {}

    /// The slow requests that this node keeps, newest first.
    package func slowRequests() async -> [SlowRequestRecord] {
        await withCheckedContinuation { continuation in
            slowRequests { continuation.resume(returning: $0) }
        }
    }
}
