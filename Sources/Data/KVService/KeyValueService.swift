package import KVAdminModel
package import KVBase
package import KVRequests

/// The interface through which all protocol servers use the store.
///
/// Thread-safe.
package protocol KeyValueService: ChangeService {
    /// Runs a batch of requests, and delivers each reply to `sink` exactly once.
    ///
    /// The batch is copied. Its writes to one shard take effect in order. A read sees all writes acknowledged before
    /// the batch was submitted, and may or may not see the batch's own writes. A write is acknowledged once it is
    /// durable on a majority and applied by the leader.
    func submit(_ batch: borrowing RequestBatch, to sink: any ReplySink)

    /// Runs the batches of a loop's connections, each as if it were submitted by itself.
    ///
    /// The service may look up the reads on `loop`, and deliver their replies there.
    func submit(_ turn: TurnBatch, from loop: any ConnectionLoop)

    /// Reads a page of keys in key order, merged over all shards.
    ///
    /// Unless the scan is `stale`, it is linearizable within each shard, but not across shards. `completion` is called
    /// once, on any thread.
    func scan(_ request: ScanRequest, completion: @escaping @Sendable (Result<ScanPage, ServiceError>) -> Void)

    /// Counts the keys in each database.
    ///
    /// If `slots` is given, only shards that own one of those slots are counted. If `database` is given, only its count
    /// is valid. Expired keys that are not swept yet may be included.
    ///
    /// It runs in the background, in time proportional to the data, and may fail early once `interest` has ended.
    /// `completion` is called once, on any thread.
    func census(
        _ consistency: Consistency,
        of database: Database?,
        in slots: SlotSet?,
        for interest: ReadInterest?,
        completion: @escaping @Sendable (Result<KeyCensus, ServiceError>) -> Void
    )

    /// Like a stale `census` of all databases, but may estimate, so that its cost does not grow with the data.
    func estimateKeys(in slots: SlotSet?, completion: @escaping @Sendable (Result<KeyCensus, ServiceError>) -> Void)

    /// Remembers the key at which a SCAN resumes, and returns a cursor that works on every node.
    ///
    /// `previous` is the cursor of the current page, or 0 for the first page. It stays valid, but older cursors do not.
    /// The table of cursors is bounded, so any cursor can be evicted.
    func keepScanPosition(_ key: [UInt8], after previous: UInt64) -> UInt64

    /// Asks the node that owns a cursor for the key at which to resume; fails with `cursorExpired` if it is unknown.
    ///
    /// `completion` is called once, on any thread.
    func scanPosition(_ cursor: UInt64, completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void)

    /// The scan cursors that are stored on this node.
    ///
    /// Callers use them directly if they cannot wait for a reply from another node.
    var ownScanPositions: ScanPositions? { get }

    /// Sends a request to every shard.
    ///
    /// `completion` is called once, on any thread. It receives true if all shards replied `.done`, false if any replied
    /// `.absent`, or the first failure. A failure does not undo the request in other shards.
    func submit(_ request: ShardRequest, completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void)

    func status(completion: @escaping @Sendable (NodeStatus) -> Void)

    /// This node's slow log, newest first.
    ///
    /// `completion` is called once, on any thread.
    func slowRequests(completion: @escaping @Sendable ([SlowRequestRecord]) -> Void)

    /// Adds a request to the slow log, with the duration that a protocol server measured.
    func noteSlow(_ request: ServedRequest)

    /// Counts and hashes this node's own tablets, each at one applied index. Reads all data, off the request path.
    func digest(completion: @escaping @Sendable (Result<[TabletDigest], ServiceError>) -> Void)

    /// The limits that protocol servers enforce while they are still reading a request.
    var requestLimits: RequestLimits { get }

    /// The service that stores the parts of a `ValueUpload` for a write to `key`.
    ///
    /// - Throws: if the client may not write to the key.
    func uploadService(for key: UnsafeRawBufferPointer) throws(ServiceError) -> any KeyValueService

    /// The node's hub for pub/sub and client tracking.
    ///
    /// If it is nil, each listener creates its own hub.
    var messageHub: MessageHub? { get }

    /// Nil if the service cannot evict keys.
    var eviction: (any EvictionService)? { get }

    /// Nil if the service is not part of a cluster.
    var clusterService: (any ClusterService)? { get }

    /// Nil if the service cannot find hot and big keys.
    var usage: (any UsageService)? { get }

    /// The sampler to which client sessions offer their requests; nil if there is none.
    var trafficSampler: TrafficSampler? { get }

    /// This node's view of which shard and group own each slot.
    var shardLayout: ShardLayout { get }

    /// Runs a blocking command as soon as one of its keys has data; clients are served in order of arrival.
    ///
    /// `completion` is called once, on any thread. It receives the reply, or nil if the wait timed out or was cancelled
    /// with `withdraw`.
    func block(_ request: BlockingRequest, completion: @escaping @Sendable (Result<OwnedReply?, ServiceError>) -> Void)

    /// Cancels a blocked client's wait.
    ///
    /// If an element is already being popped for the client, the client still receives it.
    func withdraw(_ client: UInt64)

    /// Immediately unblocks the command identified by `claim`, and puts back any elements popped for it.
    ///
    /// The client then needs a new `ClaimStamp.client`, because a shard remembers only one claim per client.
    func dismiss(_ claim: ClaimStamp, because error: ServiceError)

    /// Returns elements to their key, because the client has left since they were popped.
    func putBack(_ elements: UndeliveredElements)

    /// Reserves memory for a reply, and then calls the `start` closure on any thread.
    ///
    /// The closure receives the reservation, or nil if there is no memory limit.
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
    package var eviction: (any EvictionService)? { nil }
    package var usage: (any UsageService)? { nil }
    package var trafficSampler: TrafficSampler? { nil }
    package var clusterService: (any ClusterService)? { nil }
    package var shardLayout: ShardLayout { ShardLayout() }
    /// The policy for a batch of this node's clients.
    package var stringPolicy: StringPolicy { StringPolicy(requestLimits.strings) }

    package func uploadService(for key: UnsafeRawBufferPointer) throws(ServiceError) -> any KeyValueService { self }

    package func dismiss(_ claim: ClaimStamp, because error: ServiceError) { withdraw(claim.client) }

    package func putBack(_ elements: UndeliveredElements) {
        submit(elements.write, to: GatheringSink(count: 1) { _ in })
    }

    package func submit(_ turn: TurnBatch, from loop: any ConnectionLoop) {
        var batch = RequestBatch()
        for sender in turn.senders {
            turn.copyRequests(at: sender.positions, to: &batch)
            submit(batch, to: sender.sink)
        }
    }

    package func reserve(
        _ bytes: Int,
        for sink: any ReplySink,
        tag: UInt64,
        _ start: @escaping @Sendable (ReplyCharge?) -> Void
    ) { start(nil) }

    /// By default, a service counts exactly.
    package func estimateKeys(
        in slots: SlotSet?,
        completion: @escaping @Sendable (Result<KeyCensus, ServiceError>) -> Void
    ) { census(.stale, of: nil, in: slots, for: nil, completion: completion) }

    /// Counts the keys of all shards and databases.
    package func count(
        _ consistency: Consistency,
        completion: @escaping @Sendable (Result<UInt64, ServiceError>) -> Void
    ) {
        census(consistency, of: nil, in: nil, for: nil) { completion($0.map(\.total)) }
    }
}

extension KeyValueService {
    /// By default, a service has no slow log.
    package func slowRequests(completion: @escaping @Sendable ([SlowRequestRecord]) -> Void) { completion([]) }
    package func noteSlow(_ request: ServedRequest) {}

    /// The slow requests that this node keeps, newest first.
    package func slowRequests() async -> [SlowRequestRecord] {
        await withCheckedContinuation { continuation in
            slowRequests { continuation.resume(returning: $0) }
        }
    }
}
