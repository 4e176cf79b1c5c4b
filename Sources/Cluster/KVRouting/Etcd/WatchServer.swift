import DequeModule
import KVBase
import KVEnvironment
import KVEtcd
import KVNodeCore
import KVRequests
import Synchronization

/// Does the reads that a keyspace's `WatchHub` needs, and passes its messages to the streams.
///
/// SENDABLE: touched on the home scheduler only, except for `lastStream`.
final class WatchServer: @unchecked Sendable {
    private struct Stream: EtcdWatchStream {
        let number: Int
        let server: WatchServer

        func send(_ request: EtcdWatchRequest) { server.change { $0.enqueue(request, on: number) } }
        func clientRead(bytes: Int) { server.change { $0.hub.clientRead(bytes: bytes, of: number) } }
        func close() { server.change { $0.close(number) } }
    }

    private typealias Found = (page: EtcdEventPage, compacted: Int64)
    private typealias Request = (stream: Int, request: EtcdWatchRequest, bytes: Int)

    private static let tickNanoseconds: UInt64 = 1_000_000_000
    private static let silentTicksMax = 3
    private static let progressTicks = 5
    private static let retryNanoseconds: UInt64 = 100_000_000
    private static let requestBytesMax = 64 << 20
    private static let messagesPerJob = 512

    private let link: KeyspaceLink
    private let keepers: KeyspaceKeepers
    private let seen: SeenState
    private let lastStream = Atomic(0)
    private var hub: WatchHub
    private var feedReads = FeedReads<Found>()
    private var sinks: [Int: any EtcdWatchSink] = [:]
    /// The requests that wait for the leader's revision.
    private var requests: [Request] = []
    private var requestBytes = 0
    /// The highest revision that is known to be committed.
    private var committed: Int64 = 0
    /// The committed revision as of the previous tick.
    ///
    /// If the local replica has not reached it yet, the events are read from the leader, so that a lagging replica
    /// cannot stall the watches.
    private var overdue: Int64 = 0
    private var ticks = 0
    private var silentTicks = 0
    private var isTicking = false
    private var isConfirming = false
    private var isAwaitingNews = false
    private var isCatchingUp = false
    private var isAdvanceQueued = false
    /// The messages that wait for a later job; that job is queued unless there are none.
    private var undelivered: Deque<WatchHub.Message> = []

    init(_ link: KeyspaceLink, _ keepers: KeyspaceKeepers, _ seen: SeenState) {
        (self.link, self.keepers, self.seen) = (link, keepers, seen)
        hub = WatchHub(link.settings.etcdLimits, plantedBugs: link.settings.plantedBugs)
    }

    var counts: (watches: Int, laggards: Int) { (hub.watchCount, hub.laggardCount) }

    /// The first revision whose events are still needed, also by watches that are being created.
    var oldestNeeded: Int64? { hub.oldestNeeded ?? (requests.isEmpty || sinks.isEmpty ? nil : committed + 1) }

    // MARK: Streams

    func open(_ sink: any EtcdWatchSink) -> any EtcdWatchStream {
        let number = lastStream.add(1, ordering: .relaxed).newValue
        change {
            $0.sinks[number] = sink
            $0.hub.open(number)
            if !exchange(&$0.isTicking, with: true) { $0.scheduleTick() }
        }
        return Stream(number: number, server: self)
    }

    /// Runs `body` in a separate job, because a sink may call this server from within `deliver`.
    private func change(_ body: @escaping @Sendable (WatchServer) -> Void) {
        link.home.execute { [self] in
            body(self)
            guard !exchange(&isAdvanceQueued, with: true) else { return }
            link.home.execute { [self] in
                isAdvanceQueued = false
                advance()
            }
        }
    }

    private func enqueue(_ request: EtcdWatchRequest, on stream: Int) {
        guard sinks[stream] != nil else { return }
        guard requestBytes < Self.requestBytesMax else {
            return close(stream, ServiceError(.overloaded, "too many watch requests are waiting; try again"))
        }
        var bytes = 2 * MemoryLayout<Request>.size
        if case .create(let watch) = request { bytes += watch.keys.byteCount }
        requests.append((stream, request, bytes))
        requestBytes += bytes
    }

    private func close(_ stream: Int, _ error: ServiceError? = nil) {
        hub.close(stream)
        if let sink = sinks.removeValue(forKey: stream), let error { sink.streamFailed(error) }
    }

    private func closeAll(_ error: ServiceError) { for stream in sinks.keys.ordered() { close(stream, error) } }

    private func advance() {
        if let retirement = link.router.core.lifecycle.retirement { closeAll(retirement) }
        while let found = feedReads.take(after: hub.revision) { hub.feed(found.page, compacted: found.compacted) }
        let wasIdle = undelivered.isEmpty
        undelivered.append(contentsOf: hub.takeMessages())
        if wasIdle { deliverSlice() }
        if !requests.isEmpty, !sinks.isEmpty { confirm() }
        if hub.watchCount > 0 { feed() }
        if !isCatchingUp, let plan = hub.nextCatchUp() { catchUp(plan) }
    }

    private func deliverSlice() {
        let messages = Dictionary(grouping: undelivered.prefix(Self.messagesPerJob), by: \.stream)
        undelivered.removeFirst(min(undelivered.count, Self.messagesPerJob))
        for (stream, own) in messages.ordered(by: { $0.key < $1.key }) {
            sinks[stream]?.deliver(own.map { seen.reply($0.bytes, at: $0.revision) })
        }
        if !undelivered.isEmpty { link.home.execute { self.deliverSlice() } }
    }

    // MARK: Contact with the leader

    private func scheduleTick() {
        link.after(nanoseconds: Self.tickNanoseconds) { [self] in
            guard !sinks.isEmpty else {
                (isTicking, silentTicks) = (false, 0)
                return
            }
            (ticks, silentTicks, overdue) = (ticks + 1, silentTicks + 1, committed)
            if silentTicks > Self.silentTicksMax {
                for stream in sinks.keys.ordered() { sinks[stream]?.leaderIsMissing() }
            }
            for stream in hub.findStalledStreams() {
                close(stream, ServiceError(.overloaded, "the client has stopped reading its watch stream; watch again"))
            }
            if ticks.isMultiple(of: Self.progressTicks) { hub.reportProgress() }
            confirm()
            advance()
            scheduleTick()
        }
    }

    /// Reads the leader's revision, for all requests that have arrived so far.
    private func confirm() {
        guard !exchange(&isConfirming, with: true) else { return }
        link.submit(.state) { [self, count = requests.count] result in
            guard let state = try? result.get().state() else {
                if case .failure(.failed(let error)) = result, !error.isRetryable { closeAll(error) }
                return afterPause { $0.isConfirming = false }
            }
            (isConfirming, silentTicks, committed) = (false, 0, max(committed, state.revision))
            for (stream, request, bytes) in requests.prefix(count) {
                hub.handle(request, on: stream, state)
                requestBytes -= bytes
            }
            requests.removeFirst(count)
            advance()
        }
    }

    private func afterPause(_ body: @escaping @Sendable (WatchServer) -> Void) {
        link.after(nanoseconds: Self.retryNanoseconds) { [self] in change(body) }
    }

    // MARK: Reading events

    private func feed() {
        let known = max(overdue, link.machine == nil ? committed : link.appliedRevision)
        if hub.revision < known {
            while let first = feedReads.start(after: hub.revision, through: known) {
                read(from: first, .everything) { server, found in
                    let cut = (found?.page.through).flatMap { $0 < known ? $0 : nil }
                    server.feedReads.finish(from: first, found, cutAt: cut)
                }
            }
        } else if !exchange(&isAwaitingNews, with: true) {
            keepers.awaitRevision(after: hub.revision, link) { [self] revision in
                guard let revision else { return afterPause { $0.isAwaitingNews = false } }
                (isAwaitingNews, committed) = (false, max(committed, revision))
                advance()
            }
        }
    }

    private func catchUp(_ plan: WatchHub.CatchUp) {
        isCatchingUp = true
        read(from: plan.first, plan.keys) { server, found in
            server.isCatchingUp = false
            if let found { server.hub.finish(plan, found.page, compacted: found.compacted) }
        }
    }

    /// Reads committed events from this node's replica if it has them, and otherwise from the leader.
    private func read(
        from first: Int64,
        _ keys: EtcdKeyRange,
        atLeader: Bool = false,
        _ completion: @escaping @Sendable (WatchServer, Found?) -> Void
    ) {
        let isLocal = !atLeader && link.machine != nil
        link.submit(.events(from: first, keys), isLocal ? .stale : .linearizable) { [self] result in
            guard let answer = try? result.get(), answer.revision >= first, let page = try? answer.events() else {
                guard isLocal else { return afterPause { completion($0, nil) } }
                return read(from: first, keys, atLeader: true, completion)
            }
            committed = max(committed, answer.revision)
            completion(self, (page, answer.compacted))
            advance()
        }
    }
}
