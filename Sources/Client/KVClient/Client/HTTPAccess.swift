import AsyncHTTPClient
import FoundationEssentials
import Glibc
import NIOCore
import NIOPosix
import NIOSSL
import Synchronization

/// Sends HTTP requests: data requests to any node, and administration requests to a specific node.
final class HTTPAccess: Sendable {
    struct Answer {
        let status: Int
        let body: [UInt8]
    }

    private final class ByteCounter: Sendable {
        let count = Atomic(0)
    }

    private let endpoints: [Endpoint]
    private let timeout: Duration
    /// How long to wait for one node if another could serve the request.
    let attemptTimeout: Duration
    private let clients: HTTPClients
    private let scheme: String
    private let authorization: String?
    private let health = Mutex(EndpointHealth())
    private let members = Mutex(MemberRoutes())

    /// Creates the HTTP clients, which open up to `connectionsMax` connections to each node.
    ///
    /// If all of them are busy, further requests wait for a free connection until their own timeout.
    init(_ configuration: KVClient.Configuration, connectionsMax: Int = 16) {
        endpoints = configuration.httpEndpoints
        timeout = configuration.requestTimeout
        attemptTimeout = KVClient.attemptTimeout(configuration, nodes: configuration.httpEndpoints.count)
        var options = HTTPClient.Configuration()
        options.timeout.connect = TimeAmount(configuration.connectTimeout)
        options.redirectConfiguration = .disallow
        // Fail fast, so that the caller can try another node or report this one as down.
        options.connectionPool.retryConnectionEstablishment = false
        options.connectionPool.concurrentHTTP1ConnectionsPerHostSoftLimit = connectionsMax
        scheme = configuration.tls == nil ? "http" : "https"
        authorization = configuration.credentials?.httpAuthorization
        if let tls = configuration.tls { options.tlsConfiguration = tls.configuration }
        clients = HTTPClients(options)
    }

    func shutdown() async { await clients.shutdown() }

    /// Sends a GET to one node, and reads the whole response within `limit`.
    func fetch(_ path: String, from endpoint: Endpoint, within limit: Duration) async throws(ClientError) -> Answer {
        try await send("GET", path, nil, to: endpoint, within: limit)
    }

    /// Moves recently unresponsive endpoints to the end.
    func ordered(_ endpoints: [Endpoint]) -> [Endpoint] {
        health.withLock { $0.ordered(endpoints, at: .now) }
    }

    /// Records the address that a member advertises, unless it is one of the configured endpoints.
    func noteMember(_ id: String, addresses: [String: String]) {
        guard let endpoint = addresses["http"].flatMap({ Endpoint($0) }), !endpoints.contains(endpoint) else { return }
        members.withLock { $0.note(id, at: endpoint) }
    }

    /// The configured endpoints, followed by the other known members as a fallback.
    var knownEndpoints: [Endpoint] { ordered(endpoints) + ordered(members.withLock { $0.announced }) }

    /// Sends one request to one node.
    ///
    /// Changes and long requests are sent only to a node that has just responded. A frozen node would leave a change's
    /// outcome unknown, or use up the whole timeout.
    /// - Throws: `ClientError`; `.cannotConnect` means that nothing was sent.
    func send(
        _ method: String,
        _ path: String,
        _ body: [UInt8]?,
        headers: [(String, String)] = [],
        to endpoint: Endpoint,
        within limit: Duration
    ) async throws(ClientError) -> Answer {
        guard let member = members.withLock({ $0.member(at: endpoint) }) else {
            return try await deliver(method, path, body, headers, endpoint, limit)
        }
        let start = ContinuousClock.now
        let route = await route(to: member, at: endpoint, within: min(limit / 3, attemptTimeout, .seconds(1)))
        let left = Duration.milliseconds(max(1, (limit - (ContinuousClock.now - start)).milliseconds))
        var working: MemberRoutes.Route?
        defer { members.withLock { $0[member] = working } }
        let answer = try await deliver(method, route.prefix + path, body, headers, route.endpoint, left)
        if answer.status < 500 { working = route }
        return answer
    }

    /// Finds a route to a member: its own address, or else a relay through a configured endpoint.
    ///
    /// If neither works, it returns the direct route, which gives the clearer error.
    private func route(to member: String, at endpoint: Endpoint, within limit: Duration) async -> MemberRoutes.Route {
        if let known = members.withLock({ $0[member] }) { return known }
        let direct = MemberRoutes.Route(endpoint: endpoint)
        guard (try? await exchange("GET", "/livez", nil, [], endpoint, limit)) == nil,
            let gateway = ordered(endpoints).first
        else { return direct }
        let prefix = "/admin/v1/members/\(Self.percentEncoded(Array(member.utf8)))/relay"
        // Bypass health tracking: a timeout here may be the member's fault rather than the relaying endpoint's.
        let answer = try? await request("GET", prefix + "/livez", nil, [], gateway, limit)
        return answer?.status == 200 ? MemberRoutes.Route(endpoint: gateway, prefix: prefix) : direct
    }

    private func deliver(
        _ method: String,
        _ path: String,
        _ body: [UInt8]?,
        _ headers: [(String, String)],
        _ endpoint: Endpoint,
        _ limit: Duration
    ) async throws(ClientError) -> Answer {
        let start = ContinuousClock.now
        var left = limit
        if method != "GET" || limit > timeout, !health.withLock({ $0.isProven(endpoint, at: start) }) {
            do throws(ClientError) {
                _ = try await exchange("GET", "/livez", nil, [], endpoint, min(limit, attemptTimeout))
            } catch {
                switch error {
                case .timedOut(let text), .connectionLost(let text): throw .cannotConnect(text)
                default: throw error
                }
            }
            left = .milliseconds(max(1, (limit - (ContinuousClock.now - start)).milliseconds))
        }
        return try await exchange(method, path, body, headers, endpoint, left)
    }

    private func exchange(
        _ method: String,
        _ path: String,
        _ body: [UInt8]?,
        _ headers: [(String, String)],
        _ endpoint: Endpoint,
        _ limit: Duration
    ) async throws(ClientError) -> Answer {
        do throws(ClientError) {
            let answer = try await request(method, path, body, headers, endpoint, limit)
            health.withLock { $0.answered(endpoint, at: .now) }
            return answer
        } catch {
            switch error {
            case .timedOut, .cannotConnect: health.withLock { $0.wasSilent(endpoint, at: .now) }
            default: break
            }
            throw error
        }
    }

    private func request(
        _ method: String,
        _ path: String,
        _ body: [UInt8]?,
        _ headers: [(String, String)],
        _ endpoint: Endpoint,
        _ limit: Duration
    ) async throws(ClientError) -> Answer {
        do {
            var request = HTTPClientRequest(url: "\(scheme)://\(endpoint)\(path)")
            request.method = .init(rawValue: method)
            request.headers.add(name: "Accept", value: "application/json")
            if let authorization { request.headers.add(name: "Authorization", value: authorization) }
            for (name, value) in headers { request.headers.add(name: name, value: value) }
            if let body { request.body = .bytes(body) }
            return try await exchange(request, with: clients.client(for: endpoint.host), within: limit)
        } catch let error as HTTPClientError {
            switch error {
            case .alreadyShutdown: throw .closed
            case .connectTimeout, .tlsHandshakeTimeout:
                throw .cannotConnect("\(endpoint): the connection attempt timed out")
            case .deadlineExceeded: throw .timedOut("\(endpoint)\(path): no answer within \(limit)")
            case .remoteConnectionClosed:
                let remedy =
                    scheme == "http" ? "; if the node uses TLS, give its CA certificate (kvctl: --ca FILE)" : ""
                throw .connectionLost("\(endpoint): closed before the answer\(remedy)")
            default: throw .protocolViolation("\(endpoint): \(error.shortDescription)")
            }
        } catch let error as NIOTooManyBytesError {
            throw .protocolViolation("\(endpoint)\(path): the response exceeds \(error.maxBytes ?? 0) bytes")
        } catch let error as ClientError {
            throw error
        } catch is CancellationError {
            throw .closed
        } catch {
            let text = "\(endpoint): \(RESPConnection.reason(error))"
            // Any error other than a failure to connect may have occurred after the request was sent.
            throw Self.isOfConnecting(error) ? .cannotConnect(text) : .connectionLost(text)
        }
    }

    /// Applies the timeout to the whole response, because AsyncHTTPClient's deadline covers only the headers.
    ///
    /// A long response gains time as it arrives.
    private func exchange(
        _ request: HTTPClientRequest,
        with client: HTTPClient,
        within limit: Duration
    ) async throws -> Answer {
        let (began, received) = (ContinuousClock.now, ByteCounter())
        return try await withThrowingTaskGroup(of: Answer.self) { group in
            group.addTask {
                let response = try await self.start(request, with: client, deadline: .now() + TimeAmount(limit))
                var body: [UInt8] = []
                for try await piece in response.body {
                    guard body.count + piece.readableBytes <= ClientLimits.httpBodyBytesMax else {
                        throw NIOTooManyBytesError(maxBytes: ClientLimits.httpBodyBytesMax)
                    }
                    piece.withUnsafeReadableBytes { body += $0 }
                    received.count.store(body.count, ordering: .relaxed)
                }
                return Answer(status: Int(response.status.code), body: body)
            }
            group.addTask {
                var deadline: ContinuousClock.Instant {
                    began + limit + ClientLimits.allowance(forBytes: received.count.load(ordering: .relaxed))
                }
                while .now < deadline { try await Task.sleep(until: deadline) }
                throw HTTPClientError.deadlineExceeded
            }
            defer { group.cancelAll() }
            // The group has two tasks, so `next` cannot return nil.
            guard let first = try await group.next() else { throw HTTPClientError.cancelled }
            return first
        }
    }

    /// Sends a request as soon as a connection is free, and returns when the head of the response has arrived.
    private func start(
        _ request: HTTPClientRequest,
        with client: HTTPClient,
        deadline: NIODeadline
    ) async throws -> HTTPClientResponse {
        while true {
            do {
                return try await client.execute(request, deadline: deadline)
            } catch let error as HTTPClientError where error == .getConnectionFromPoolTimeout {
                // The pool ends every wait after the connect timeout. Nothing was sent, so even a write can wait again.
                try Task.checkCancellation()
            }
        }
    }

    /// Whether the error occurred while connecting, which means that nothing was sent.
    private static func isOfConnecting(_ error: any Error) -> Bool {
        switch error {
        case is NIOConnectionError, is NIOSSLExtraError: true
        case NIOSSLError.handshakeFailed, NIOSSLError.unableToValidateCertificate: true
        case let error as IOError: error.errnoCode == ECONNREFUSED
        default: false
        }
    }

    /// Reads from the first node that can serve the request, skipping nodes that are down, leaderless or overloaded.
    func read(_ path: String) async throws(ClientError) -> Answer { try await repeating("GET", path, nil) }

    /// Like `read`, for any request that is safe to repeat.
    func repeating(_ method: String, _ path: String, _ body: [UInt8]?) async throws(ClientError) -> Answer {
        guard !endpoints.isEmpty else { throw .noHTTPEndpoint }
        let deadline = ContinuousClock.now + timeout
        var backOff = BackOff(from: .milliseconds(20), to: .milliseconds(500))
        var last: ClientError = .closed
        repeat {
            for endpoint in ordered(endpoints) {
                let left = deadline - ContinuousClock.now
                guard left > .zero else { throw last }
                do throws(ClientError) {
                    let answer = try await send(method, path, body, to: endpoint, within: min(left, attemptTimeout))
                    guard [429, 502, 503, 504].contains(answer.status) else { return answer }
                    last = .unavailable("\(endpoint): \(Self.message(answer))")
                } catch {
                    switch error {
                    case .cannotConnect, .connectionLost, .timedOut: last = error
                    default: throw error
                    }
                }
            }
            do {
                try await Task.sleep(for: min(backOff.next(), max(.zero, deadline - ContinuousClock.now)))
            } catch {
                throw .closed
            }
        } while ContinuousClock.now < deadline
        throw last
    }

    func get(_ key: [UInt8], _ consistency: KVClient.Consistency) async throws(ClientError) -> [UInt8]? {
        let answer = try await read("/v1/kv/\(Self.percentEncoded(key))?consistency=\(consistency.rawValue)")
        switch answer.status {
        case 200: return answer.body
        case 404: return nil
        default: throw .httpStatus(answer.status, message: Self.message(answer))
        }
    }

    /// Whether a key can be the last component of a URL path.
    ///
    /// URL types reject invalid UTF-8 in a path, and resolve `.` and `..`. Such keys must go into the query.
    static func canBePath(_ key: [UInt8]) -> Bool {
        !key.isEmpty && key != [0x2e] && key != [0x2e, 0x2e] && String(validating: key, as: UTF8.self) != nil
    }

    /// The code and message of a JSON error body, or the first line of any other body.
    static func message(_ answer: Answer) -> String {
        struct Body: Decodable {
            let code: String?
            let message: String?
        }
        // A body that is not our JSON is shown as it is.
        if let body = try? JSONDecoder().decode(Body.self, from: Data(answer.body)), let message = body.message {
            return "\(body.code ?? String(answer.status)): \(message)"
        }
        let line = answer.body.prefix(200).prefix { $0 != 0x0a && $0 != 0x0d }
        return line.isEmpty ? "HTTP \(answer.status)" : String(decoding: line, as: UTF8.self)
    }

    /// Encodes every byte as `%XX`, except letters, digits and `-._~`.
    static func percentEncoded(_ bytes: [UInt8]) -> String {
        let digits = Array("0123456789ABCDEF".utf8)
        var out: [UInt8] = []
        out.reserveCapacity(bytes.count)
        for byte in bytes {
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: "_"),
                UInt8(ascii: "~"):
                out.append(byte)
            default:
                out += [UInt8(ascii: "%"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
            }
        }
        return String(decoding: out, as: UTF8.self)
    }
}
