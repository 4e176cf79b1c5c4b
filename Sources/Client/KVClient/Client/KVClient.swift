import AsyncHTTPClient
import KVBase
public import NIOCore
import NIOPosix
import Synchronization

/// A client of a cluster, which uses the Redis protocol for data, and HTTP for scans and administration.
///
/// The client keeps one pipelined connection per endpoint, which all tasks share. It connects on demand.
///
/// Any node serves any key. The client learns which node leads each shard, and tries that node first to save a hop
/// (`findsLeaders`). It moves to the next endpoint if a node is unresponsive, overloaded, leaderless (`CLUSTERDOWN`) or
/// moving a shard (`TRYAGAIN`). It backs off after each round.
///
/// Retries are safe: each write carries a sequence number in a session, and nodes apply each number once. If the
/// deadline passes without a reply, the write fails with `ClientError.unknownOutcome`. With `repeatsWrites` off, a
/// write is retried only if it was refused or never sent.
///
/// The client is thread-safe. Keys and values are bytes; calls that take a `String` use its UTF-8.
public final class KVClient: Sendable {
    /// How the client behaves.
    public struct Configuration: Sendable {
        /// Nodes' RESP addresses, tried in this order; at least one.
        public var endpoints: [Endpoint]
        /// The same nodes' HTTP addresses, for listings, reads that need not be linearizable, and administration.
        public var httpEndpoints: [Endpoint]
        /// The total time for a request, including retries.
        ///
        /// Values of over 4 MiB get more time, and so do the requests that wait behind them on the same connection.
        public var requestTimeout: Duration
        /// How long to wait for one node before trying the next.
        ///
        /// The default is a fraction of `requestTimeout`, so that a request can succeed even if a minority of the nodes
        /// hangs. A write sent with `execute` cannot be retried, so it fails after this time with an unknown outcome.
        public var attemptTimeout: Duration?
        /// How long one connection may take to come up.
        public var connectTimeout: Duration
        /// The maximum number of requests in flight on one connection.
        public var inFlightMax: Int
        /// The delay after all endpoints have failed once; it doubles up to `backOffMax`.
        public var backOffMin: Duration
        /// The longest delay before all endpoints are tried again.
        public var backOffMax: Duration
        /// Whether writes carry sequence numbers, so that they can be retried and still take effect only once.
        public var repeatsWrites = true
        /// Whether each request goes directly to the leader of its key's shard, if the leader is known.
        public var findsLeaders = true
        /// The credentials; nil if the cluster does not require authentication.
        public var credentials: Credentials?
        /// The TLS settings; nil for plaintext.
        public var tls: ClientTLS?

        /// A configuration with these values.
        public init(
            endpoints: [Endpoint],
            httpEndpoints: [Endpoint] = [],
            requestTimeout: Duration = .seconds(5),
            connectTimeout: Duration = .seconds(1),
            inFlightMax: Int = 4096,
            backOffMin: Duration = .milliseconds(10),
            backOffMax: Duration = .milliseconds(500),
            credentials: Credentials? = nil,
            tls: ClientTLS? = nil
        ) {
            self.credentials = credentials
            self.tls = tls
            self.endpoints = endpoints
            self.httpEndpoints = httpEndpoints
            self.requestTimeout = requestTimeout
            self.connectTimeout = connectTimeout
            self.inFlightMax = inFlightMax
            self.backOffMin = backOffMin
            self.backOffMax = backOffMax
        }
    }

    /// The timeout for a single attempt, given `count` nodes to try.
    static func attemptTimeout(_ configuration: Configuration, nodes count: Int) -> Duration {
        guard count > 1 else { return configuration.requestTimeout }
        let share = configuration.requestTimeout / (1 + max(1, (count - 1) / 2))
        return min(configuration.requestTimeout, configuration.attemptTimeout ?? share)
    }

    /// How fresh a read must be.
    public enum Consistency: String, Sendable, CaseIterable {
        /// Sees every write that was acknowledged before the read began.
        case linearizable
        /// Like `linearizable`, but relies on the leader's lease if leases are enabled.
        case lease
        /// Reads the nearest replica, however old its data is.
        case stale
    }

    /// The client's configuration.
    public let configuration: Configuration
    private let slots: [ConnectionSlot]
    private let preferred = Atomic<Int>(0)
    private let leaders: LeaderCache
    let http: HTTPAccess
    /// A separate connection pool for change streams, so that their long polls do not block other HTTP requests.
    let watching: HTTPAccess
    let sessions = WriteSessions()

    /// A client of these nodes; connects when first used.
    public convenience init(endpoints: [Endpoint], httpEndpoints: [Endpoint] = []) {
        self.init(Configuration(endpoints: endpoints, httpEndpoints: httpEndpoints))
    }

    /// Creates a client that connects on first use.
    ///
    /// The event loop group defaults to the process's shared group.
    public init(
        _ configuration: Configuration,
        eventLoopGroup: (any EventLoopGroup)? = nil
    ) {
        self.configuration = configuration
        let eventLoopGroup = eventLoopGroup ?? MultiThreadedEventLoopGroup.singleton
        var options = RESPConnection.Options(
            connectTimeout: configuration.connectTimeout,
            requestTimeout: Self.attemptTimeout(configuration, nodes: configuration.endpoints.count),
            inFlightMax: configuration.inFlightMax,
            credentials: configuration.credentials,
            tls: configuration.tls
        )
        options.usesStoredKeys = true
        slots = configuration.endpoints.map { ConnectionSlot(endpoint: $0, options: options, group: eventLoopGroup) }
        http = HTTPAccess(configuration)
        watching = HTTPAccess(configuration, connectionsMax: ClientLimits.watchesMax)
        leaders = LeaderCache(endpoints: slots.count, isUsed: configuration.findsLeaders)
    }

    /// Closes every connection; requests in flight fail.
    ///
    /// The client cannot be used afterwards.
    public func shutdown() async {
        for slot in slots { slot.shutdown() }
        await http.shutdown()
        await watching.shutdown()
    }

    // MARK: Data

    /// The value of a key, or nil if it has none.
    /// - Throws: `ClientError`; a read never ends in `.unknownOutcome`. `isWrongType` is true if the key holds a
    ///   collection.
    public func get(_ key: [UInt8], consistency: Consistency = .linearizable) async throws(ClientError) -> [UInt8]? {
        guard consistency == .linearizable else {
            guard HTTPAccess.canBePath(key) else { return try await getByListing(key, consistency) }
            return try await http.get(key, consistency)
        }
        switch try await execute([Array("GET".utf8), key], .read, key: key) {
        case .null: return nil
        case .bulk(let bytes): return bytes
        case let other: throw Self.unexpected("GET", other)
        }
    }

    /// Sets a key's value, with an optional time to live of at least a millisecond.
    ///
    /// The write is atomic at any length up to the cluster's limit, which is 128 MiB by default.
    /// - Throws: `ClientError`; `.unknownOutcome` if the write may have taken effect.
    public func put(_ key: [UInt8], _ value: [UInt8], timeToLive: Duration? = nil) async throws(ClientError) {
        guard value.count <= Limits.stringBytesMax else { throw .stringTooLong(value.count) }
        var words = [Array("SET".utf8), key, value]
        if let timeToLive {
            let milliseconds = timeToLive.milliseconds
            guard milliseconds > 0 else { throw .timeToLiveTooShort(timeToLive) }
            words += [Array("PX".utf8), Array(String(milliseconds).utf8)]
        }
        let reply = try await write(words, key: key)
        guard reply == .simple("OK") else { throw Self.unexpected("SET", reply) }
    }

    /// Deletes a key; returns whether it was there.
    /// - Throws: `ClientError`; `.unknownOutcome` if the write may have taken effect.
    @discardableResult
    public func delete(_ key: [UInt8]) async throws(ClientError) -> Bool {
        let reply = try await write([Array("DEL".utf8), key], key: key)
        guard case .integer(let count) = reply else { throw Self.unexpected("DEL", reply) }
        return count > 0
    }

    /// Adds to the decimal number that a key holds (0 if it has no value) and returns the sum.
    /// - Throws: `ClientError`; `.unknownOutcome` if the write may have taken effect.
    public func increment(_ key: [UInt8], by amount: Int64 = 1) async throws(ClientError) -> Int64 {
        let reply = try await write([Array("INCRBY".utf8), key, Array(String(amount).utf8)], key: key)
        guard case .integer(let sum) = reply else { throw Self.unexpected("INCRBY", reply) }
        return sum
    }

    /// Sends a raw Redis command.
    ///
    /// Set `isRead` if the command changes nothing, so that it can be retried.
    /// - Throws: `ClientError`; an error reply is `.rejected`.
    public func execute(_ words: [[UInt8]], isRead: Bool) async throws(ClientError) -> RESPValue {
        try await execute(words, isRead ? .read : .write)
    }

    /// Determines whether a request can be retried.
    enum Kind {
        case read
        /// A write that could take effect twice if it were retried.
        case write
        /// A write that nodes deduplicate.
        case once
    }

    func execute(
        _ words: [[UInt8]],
        _ kind: Kind,
        key: [UInt8]? = nil,
        retryingUntil deadline: ContinuousClock.Instant? = nil
    ) async throws(ClientError) -> RESPValue {
        try await execute(request: RESPCommands(words), kind, key: key, retryingUntil: deadline)
    }

    func execute(
        request: RESPCommands,
        _ kind: Kind,
        key: [UInt8]?,
        retryingUntil deadline: ContinuousClock.Instant? = nil
    ) async throws(ClientError) -> RESPValue {
        guard !slots.isEmpty else { throw .invalidArgument("no endpoint was given") }
        let allowance = ClientLimits.allowance(forBytes: request.buffer.readableBytes)
        var deadline = deadline ?? ContinuousClock.now + configuration.requestTimeout + allowance
        var hasRestartedClock = false
        var backOff = BackOff(from: configuration.backOffMin, to: configuration.backOffMax)
        let leader = key.flatMap { leaders.endpoint(for: Slot(key: $0)) }
        var index = leader ?? preferred.load(ordering: .relaxed)
        var refusals: [String] = []
        var connected = false
        var mayHaveBeenDone = false
        while true {
            // Try every endpoint once before backing off.
            for _ in slots.indices {
                let slot = slots[index % slots.count]
                let attempt = await attempt(request, on: slot, index % slots.count, mayRepeat: kind != .write)
                switch attempt {
                case .done(let value):
                    // A key's leader must not become the default endpoint for all other requests.
                    if index != leader { preferred.store(index % slots.count, ordering: .relaxed) }
                    return value
                case .failed(let error):
                    // This attempt was refused, but an earlier attempt may have taken effect.
                    guard mayHaveBeenDone, !error.isOutcomeUnknown else { throw error }
                    throw .unknownOutcome("sent, then: \(error)")
                case .again(let reason, let reached, let wasSent, let wasInTransfer):
                    // A long transfer may have used up the time, so allow one more round.
                    if wasInTransfer, !exchange(&hasRestartedClock, with: true) {
                        deadline = max(deadline, .now + configuration.requestTimeout)
                    }
                    leaders.failed(index % slots.count)
                    connected = connected || reached
                    mayHaveBeenDone = mayHaveBeenDone || (wasSent && kind == .once)
                    if refusals.count >= slots.count { refusals.removeFirst() }
                    refusals.append(reason)
                }
                index += 1
                guard ContinuousClock.now < deadline else { break }
            }
            let pause = backOff.next()
            guard ContinuousClock.now + pause < deadline else {
                // Start the next request at another node, because the last node tried may be hung.
                if leader == nil { preferred.store(index % slots.count, ordering: .relaxed) }
                let text = refusals.joined(separator: "; ")
                if mayHaveBeenDone { throw .unknownOutcome(text) }
                throw connected ? .unavailable(text) : .cannotConnect(text)
            }
            do {
                try await Task.sleep(for: pause)
            } catch {
                throw mayHaveBeenDone ? .unknownOutcome("sent, then cancelled") : .closed
            }
        }
    }

    private enum Attempt {
        case done(RESPValue)
        case failed(ClientError)
        case again(String, reached: Bool, wasSent: Bool = false, wasInTransfer: Bool = false)
    }

    private func attempt(
        _ request: RESPCommands,
        on slot: ConnectionSlot,
        _ index: Int,
        mayRepeat: Bool
    ) async -> Attempt {
        var used: RESPConnection?
        do throws(ClientError) {
            let connection = try await slot.connection(isProven: !mayRepeat && slots.count > 1)
            used = connection
            if leaders.shouldAsk(index) {
                connection.submit(LeaderCache.question, numberedFrom: 0, to: LeaderCache.Answer(leaders, index))
            }
            let reply = try await connection.send(request: request)
            guard case .error(let code, let message) = reply else { return .done(reply) }
            switch ReplyCode(code, message) {
            case .retryable: return .again("\(slot.endpoint): \(code) \(message)", reached: true)
            case .unknown where mayRepeat:
                return .again("\(slot.endpoint): \(code) \(message)", reached: true, wasSent: true)
            case .unknown: return .failed(.unknownOutcome("\(slot.endpoint): \(message)"))
            case .final: return .failed(.rejected(code: code, message: message))
            }
        } catch {
            switch error {
            case .cannotConnect(let text): return .again(text, reached: false)
            // The connection was found closed before anything was sent.
            case .closed where !slot.isShutDown: return .again("\(slot.endpoint): closed", reached: true)
            case .tooManyInFlight: return .again("\(slot.endpoint): \(error)", reached: true)
            case .unknownOutcome(let text) where mayRepeat:
                return .again(
                    "\(slot.endpoint): \(text)",
                    reached: true,
                    wasSent: true,
                    wasInTransfer: used?.wasLostInTransfer == true
                )
            default: return .failed(error)
            }
        }
    }

    static func unexpected(_ command: String, _ reply: RESPValue) -> ClientError {
        .protocolViolation("\(command) answered \(reply)")
    }
}

extension KVClient {
    /// The value of a key, or nil if it has none.
    public func get(_ key: String, consistency: Consistency = .linearizable) async throws(ClientError) -> [UInt8]? {
        try await get(Array(key.utf8), consistency: consistency)
    }

    /// Sets a key to a string value.
    public func put(_ key: String, _ value: String, timeToLive: Duration? = nil) async throws(ClientError) {
        try await put(Array(key.utf8), Array(value.utf8), timeToLive: timeToLive)
    }

    /// Deletes a key; returns whether it was there.
    @discardableResult
    public func delete(_ key: String) async throws(ClientError) -> Bool {
        try await delete(Array(key.utf8))
    }

    /// Adds to the decimal number that a key holds and returns the sum.
    public func increment(_ key: String, by amount: Int64 = 1) async throws(ClientError) -> Int64 {
        try await increment(Array(key.utf8), by: amount)
    }
}
