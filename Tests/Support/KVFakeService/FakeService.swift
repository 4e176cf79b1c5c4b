package import KVAdminModel
package import KVBase
import KVCollections
package import KVRequests
package import KVService
import Synchronization

/// A `KeyValueService` backed by a dictionary, which executes requests immediately under a lock.
///
/// Replies are normally delivered before `submit` returns. After a call to `hold()`, they are queued until the test
/// releases them. If an error is injected, requests fail with that error and have no effect.
package final class FakeService: KeyValueService {
    struct Stored {
        var value: [UInt8]
        var version: UInt64
        var expiresAt: UInt64
        var kind = ValueKind.string
    }

    struct Held {
        var tag: UInt64
        var reply: FakeReply
        var sink: any ReplySink
    }

    struct State {
        var rows: [[UInt8]: Stored] = [:]
        var pages: [PageKey: [UInt8]] = [:]
        var listings: [Int64: Listing] = [:]
        var lastListing: Int64 = 0
        var partBytes = 1 << 20
        var runner: (any ProgramRunner)?
        var revision: UInt64 = 0
        var now: UInt64 = 1_700_000_000_000
        var isHolding = false
        var held: [Held] = []
        var error: ServiceError?
        var requests = 0
        var writes = 0
        var batches = 0
        var lastItems: [RequestBatch.Item] = []
        var isReady = true
        var slow: [ServedRequest] = []
        var changes = FakeChanges()
        /// The stored replies, by session and sequence.
        var sessions: [UInt64: [UInt64: FakeReply]] = [:]
        var tokens: [[UInt8]: FakeReply] = [:]
        /// The node to which requests are redirected, if they allow redirection.
        var leader: NodeID?
        /// The leader of each data group, starting with group 1.
        var leaders = [NodeID(1)]
        var disconnected: Set<NodeID> = []
        /// How many entries each follower lacks in the groups that this node leads.
        var lags: [NodeID: UInt64] = [NodeID(2): 1]
        /// The address of each node for Redis clients.
        var address: @Sendable (UInt64) -> String = { "10.0.0.\($0):6400" }
    }

    package let requestLimits: RequestLimits
    package let hub = MessageHub()
    package var messageHub: MessageHub? { hub }
    let state = Mutex(State())
    // Scripts read the clock while `state` is locked.
    private let clock = Atomic(State().now)
    private let scanPositions: ScanPositions
    /// Simulates another node's scan cursors.
    ///
    /// The method `scanPosition` searches these as well as this node's own cursors.
    package let peerScanPositions = ScanPositions(node: NodeID(2), capacity: 16, random: 0)

    package init(limits: RequestLimits = RequestLimits(), scanPositionsMax: Int = 4_096) {
        requestLimits = limits
        scanPositions = ScanPositions(node: NodeID(1), capacity: scanPositionsMax, random: 0)
    }

    /// Sixteen shards, spread over the groups that `divide(among:)` has set up.
    package var shardLayout: ShardLayout {
        let groups = state.withLock { $0.leaders.count }
        var layout = ShardLayout()
        layout.isDivided = groups > 1
        layout.locate = { slot in
            let number = Int(slot.rawValue)
            return (ShardID(UInt32(number / 1_024)), GroupID(UInt32(1 + number * groups / Slot.count)))
        }
        return layout
    }

    package func noteSlow(_ request: ServedRequest) { state.withLock { $0.slow.append(request) } }

    // MARK: The test's side

    /// The requests of the last batch.
    package var lastItems: [RequestBatch.Item] { state.withLock { $0.lastItems } }

    /// Removes the slow requests that protocol servers have reported, and returns their commands, keys, users and
    /// counts.
    package func takeSlow() -> [String] {
        state.withLock { exchange(&$0.slow, with: []) }.map {
            "\($0.command)|\(String(decoding: $0.key, as: UTF8.self))|\($0.user)|\($0.count)"
        }
    }

    /// The clock, in milliseconds since 1970.
    package var now: UInt64 { clock.load(ordering: .relaxed) }

    package func advance(milliseconds: UInt64) {
        state.withLock { $0.now = clock.add(milliseconds, ordering: .relaxed).newValue }
    }

    /// Makes every later request fail with `error`; pass nil to stop.
    package func fail(with error: ServiceError?) {
        state.withLock { $0.error = error }
    }

    /// Makes the fake act as a follower that redirects requests to `leader`, if they allow redirection.
    ///
    /// Pass nil to stop redirecting.
    package func follow(_ leader: NodeID?) {
        state.withLock { $0.leader = leader }
    }

    /// Makes `status` report one group for each of these leaders.
    ///
    /// The groups share the slots evenly.
    package func divide(among leaders: [NodeID]) {
        state.withLock { $0.leaders = leaders }
    }

    /// Makes `status` report that exactly these peers are not connected.
    package func disconnect(_ nodes: Set<NodeID>) { state.withLock { $0.disconnected = nodes } }

    /// Makes `status` report how many entries the followers lack.
    package func lag(_ lags: [NodeID: UInt64]) { state.withLock { $0.lags = lags } }

    /// From now on the nodes announce these addresses for Redis clients.
    package func announce(_ address: @escaping @Sendable (UInt64) -> String) {
        state.withLock { $0.address = address }
    }

    package func setReady(_ isReady: Bool) {
        state.withLock { $0.isReady = isReady }
    }

    /// Holds back all further replies until the test calls `release(reversed:keepHolding:)`.
    package func hold() {
        state.withLock { $0.isHolding = true }
    }

    /// Answers further requests immediately, and keeps the replies that are held.
    package func serveWithoutHolding() {
        state.withLock { $0.isHolding = false }
    }

    package var heldCount: Int { state.withLock { $0.held.count } }

    /// The interests of the clients whose replies are held.
    package var heldInterests: [ReadInterest] {
        state.withLock { $0.held }.compactMap { $0.sink.interest(in: $0.tag) }
    }

    /// Delivers the held replies, optionally in reverse order, and stops holding unless `keepHolding` is set.
    package func release(reversed: Bool = false, keepHolding: Bool = false) {
        var held = state.withLock { state in
            state.isHolding = keepHolding
            defer { state.held = [] }
            return state.held
        }
        if reversed { held.reverse() }
        for one in held { one.reply.hand(to: one.sink, one.tag) }
    }

    /// The numbers of requests and batches received so far.
    package var counts: (requests: Int, batches: Int) { state.withLock { ($0.requests, $0.batches) } }

    /// The number of requests that a real node would log.
    package var writeCount: Int { state.withLock { $0.writes } }

    package func value(_ key: String) -> [UInt8]? {
        state.withLock { state in state.rows[Array(key.utf8)].map { state.whole($0, of: Array(key.utf8)).value } }
    }

    // MARK: The service's side

    package func submit(_ batch: borrowing RequestBatch, to sink: any ReplySink) {
        let bytes = batch.bytes
        let items = batch.items
        let replies = state.withLock { state -> [Held] in
            state.batches += 1
            state.lastItems = items
            state.requests += items.count
            state.writes += items.count { $0.isWrite }
            let made = items.map { item in
                let end = Int(item.offset) + Int(item.length)
                var reply = FakeReply(outcome: .failed)
                if let leader = state.leader, item.redirects, item.isWrite || item.consistency != .stale {
                    reply.error = ServiceError(.notLeader, "another leads", leader: leader, slot: item.slot)
                } else {
                    reply = bytes[Int(item.offset)..<end].withUnsafeBytes { state.serve($0) }
                }
                return Held(tag: item.tag, reply: reply, sink: sink)
            }
            guard state.isHolding else { return made }
            state.held += made
            return []
        }
        answerWaiters()
        for one in replies { one.reply.hand(to: sink, one.tag) }
    }

    /// The fake never blocks: if no key has an element, the request times out immediately.
    package func block(
        _ request: BlockingRequest,
        completion: @escaping @Sendable (Result<OwnedReply?, ServiceError>) -> Void
    ) {
        for source in request.sources {
            var found: Result<OwnedReply?, ServiceError>?
            state.withLock { state in source.take.withUnsafeBytes { state.serve($0, isInParts: false) } }.lend {
                reply in
                if let error = reply.error {
                    found = .failure(error)
                } else if !reply.isEmptyHanded {
                    found = .success(OwnedReply(copying: reply))
                }
            }
            if let found { return completion(found) }
        }
        completion(.success(nil))
    }

    package func withdraw(_ client: UInt64) {}

    package func scan(_ request: ScanRequest, completion: @escaping @Sendable (Result<ScanPage, ServiceError>) -> Void)
    {
        completion(state.withLock { $0.scan(request) })
    }

    package var ownScanPositions: ScanPositions? { scanPositions }

    package func keepScanPosition(_ key: [UInt8], after previous: UInt64) -> UInt64 {
        scanPositions.keep(key, after: previous)
    }

    package func scanPosition(
        _ cursor: UInt64,
        completion: @escaping @Sendable (Result<[UInt8], ServiceError>) -> Void
    ) {
        let position = scanPositions.find(cursor) ?? peerScanPositions.find(cursor)
        completion(position.map { .success($0) } ?? .failure(ScanPositions.expired))
    }

    package func census(
        _ consistency: Consistency,
        of database: Database?,
        in slots: SlotSet?,
        for interest: ReadInterest?,
        completion: @escaping @Sendable (Result<KeyCensus, ServiceError>) -> Void
    ) {
        completion(
            state.withLock { state in
                if let error = state.error { return .failure(error) }
                var census = KeyCensus()
                for (key, row) in state.rows where slots?.contains(key) ?? true {
                    census.add(KeyCensus.Count(expiresAt: row.expiresAt), toDatabase: Database(of: key).number)
                }
                return .success(census)
            }
        )
    }

    package func submit(
        _ request: ShardRequest,
        completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void
    ) {
        var batch = RequestBatch()
        request.add(to: &batch, Slot(rawValue: 0), tag: 0)
        submit(batch, to: ShardReplies(count: 1, completion))
    }

    package func status(completion: @escaping @Sendable (NodeStatus) -> Void) {
        completion(state.withLock { $0.status })
    }

    package func digest(completion: @escaping @Sendable (Result<[TabletDigest], ServiceError>) -> Void) {
        completion(
            .success([TabletDigest(group: GroupID(1), shard: ShardID(3), appliedIndex: 7, keys: 2, hash: 0xabcd)])
        )
    }
}
