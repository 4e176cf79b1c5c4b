// The ways to send an `AdminRequest`. `perform` and `order` find a node that accepts it; `ask` goes to given nodes.
//
// Nodes forward changes to the leader of group 0. If that fails, the client looks up the leader itself.

extension KVClient {
    /// Tries each node in turn until one accepts the request.
    ///
    /// After a timeout, only reads are retried. A change may already have been applied, and repeating it could, for
    /// example, create a second token.
    @discardableResult
    package func perform<Response>(_ request: AdminRequest<Response>) async throws(ClientError) -> Response {
        guard !configuration.httpEndpoints.isEmpty else { throw .noHTTPEndpoint }
        let (deadline, isRead) = (ContinuousClock.now + configuration.requestTimeout, request.method == "GET")
        var backOff = BackOff(from: .milliseconds(50), to: .milliseconds(500))
        var last: ClientError = .closed
        // A node's refusal is more informative than a later connection error.
        var refusal: ClientError?
        var needsLeader = false
        asking: repeat {
            let endpoints =
                needsLeader ? await adminEndpoints(until: deadline) : http.ordered(configuration.httpEndpoints)
            for endpoint in endpoints where ContinuousClock.now < deadline {
                // Do not start an attempt just before the deadline. If it timed out, the caller would get "outcome
                // unknown" instead of the earlier, definite refusal.
                if refusal != nil, !isRead, left(deadline) < min(configuration.requestTimeout / 10, .milliseconds(250))
                {
                    break asking
                }
                let limit = isRead ? min(left(deadline), http.attemptTimeout) : left(deadline)
                do throws(ClientError) {
                    let answer = try await send(request, to: endpoint, within: limit)
                    switch answer.status {
                    case 200..<300:
                        return try request.response(in: answer.body) { .protocolViolation("unexpected JSON: \($0)") }
                    // The request had no effect, so it can be retried.
                    case 429, 502, 503:
                        needsLeader =
                            needsLeader
                            || ["not_leader", "unavailable"].contains { HTTPAccess.message(answer).hasPrefix($0) }
                        refusal = .unavailable("\(endpoint): \(HTTPAccess.message(answer))")
                    case 504: throw ClientError.unknownOutcome("\(endpoint): \(HTTPAccess.message(answer))")
                    default: throw answer.refusal
                    }
                } catch {
                    switch error {
                    case .cannotConnect: last = error
                    case .timedOut, .connectionLost:
                        guard isRead else { throw .unknownOutcome("\(error)") }
                        last = error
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
        throw refusal ?? last
    }

    /// Tries each node in turn until one accepts an idempotent change, or the request times out.
    ///
    /// `mayHaveBeenDone` is true if an earlier attempt had an unknown outcome. A node that has received the change gets
    /// at least `waiting` to answer.
    func order<Response>(
        _ request: AdminRequest<Response>,
        waiting: Duration = .zero
    ) async throws(ClientError) -> (answer: [UInt8], mayHaveBeenDone: Bool) {
        let deadline = ContinuousClock.now + configuration.requestTimeout
        var failure = ChangeFailure()
        var backOff = BackOff(from: .milliseconds(20), to: .milliseconds(300))
        asking: while ContinuousClock.now < deadline {
            for endpoint in await adminEndpoints(until: deadline) {
                guard failure.leavesTime(left(deadline), of: configuration.requestTimeout) else { break asking }
                do throws(ClientError) {
                    let limit = max(left(deadline), waiting)
                    let answer = try await send(request, to: endpoint, within: limit)
                    guard answer.isSuccess else { throw answer.refusal }
                    return (answer.body, failure.mayHaveBeenDone)
                } catch {
                    guard failure.note(error) else { throw error }
                }
            }
            do {
                try await Task.sleep(for: min(backOff.next(), left(deadline)))
            } catch {
                throw .closed
            }
        }
        throw failure.mayHaveBeenDone ? .unknownOutcome("\(failure.error)") : failure.error
    }

    /// Orders an idempotent change, and decodes the response; `failure` makes the error if it is malformed.
    func order<Response>(
        _ request: AdminRequest<Response>,
        waiting: Duration = .zero,
        or failure: (any Error) -> ClientError
    ) async throws(ClientError) -> Response {
        try request.response(in: await order(request, waiting: waiting).answer, or: failure)
    }

    /// Tracks the most informative error among the attempts to send a change.
    struct ChangeFailure {
        private(set) var error: ClientError = .noHTTPEndpoint
        private(set) var mayHaveBeenDone = false
        private var weight = 0
        private var isNoted = false

        /// Whether enough time is left for another attempt.
        ///
        /// An attempt that starts too close to the deadline may time out. The caller would then get "outcome unknown"
        /// instead of the definite refusal from an earlier attempt.
        func leavesTime(_ left: Duration, of whole: Duration) -> Bool {
            !isNoted || left >= min(whole / 10, .milliseconds(250))
        }

        /// Records a failed attempt; returns false if retrying cannot help.
        ///
        /// A node's refusal takes precedence over a connection error.
        mutating func note(_ other: ClientError) -> Bool {
            isNoted = true
            let found: Int
            switch other {
            case .cannotConnect: found = 1
            case .connectionLost, .timedOut: (found, mayHaveBeenDone) = (1, true)
            // This node is not the leader, or there is no leader yet.
            case .httpStatus(503, let text):
                found = text.hasPrefix("no_leader") ? 3 : text.hasPrefix("not_leader") ? 0 : 2
            case .httpStatus(429, _), .httpStatus(502, _): found = 2
            // The change may have been applied, but repeating it is harmless.
            case .httpStatus(504, _): (found, mayHaveBeenDone) = (3, true)
            default: return false
            }
            if found >= weight { (error, weight) = (other, found) }
            return true
        }
    }

    /// The members' endpoints and the configured endpoints, with the leader of group 0 first.
    func adminEndpoints(until deadline: ContinuousClock.Instant) async -> [Endpoint] {
        let given = configuration.httpEndpoints
        // Without a member list, use only the configured endpoints.
        guard let known = try? await members(until: min(deadline, ContinuousClock.now + .seconds(2))) else {
            return http.ordered(given)
        }
        let leaders = known.members.filter { $0.id == known.leader }
        let named = (leaders + known.members).compactMap { $0.addresses["http"].flatMap { Endpoint($0) } }
        var all: [Endpoint] = []
        for endpoint in named + given where !all.contains(endpoint) { all.append(endpoint) }
        return http.ordered(all)
    }

    func left(_ deadline: ContinuousClock.Instant) -> Duration {
        max(.milliseconds(1), deadline - ContinuousClock.now)
    }

    /// Sends a request to one node.
    func ask<Response>(
        _ request: AdminRequest<Response>,
        at endpoint: Endpoint,
        within limit: Duration?
    ) async throws(ClientError) -> Response {
        try request.response(in: await send(request, to: endpoint, within: limit), from: endpoint)
    }

    /// Sends a request to several nodes in parallel, by default to the configured endpoints.
    package func ask<Response>(
        _ request: AdminRequest<Response>,
        of endpoints: [Endpoint]? = nil,
        within limit: Duration? = nil
    ) async -> [NodeAnswer<Response>] {
        await gather(from: endpoints ?? configuration.httpEndpoints) { endpoint throws(ClientError) in
            try await self.ask(request, at: endpoint, within: limit)
        }
    }

    /// Runs `call` for all endpoints in parallel, and returns the answers in their order.
    ///
    /// `silent` lists the endpoints that are not expected to answer, given the answers so far. If only such endpoints
    /// remain, they get one more second.
    func gather<Value>(
        from endpoints: [Endpoint],
        _ call: @escaping @Sendable (Endpoint) async throws(ClientError) -> Value,
        silent: ([Value]) -> Set<Endpoint> = { _ in [] }
    ) async -> [NodeAnswer<Value>] {
        let start = ContinuousClock.now
        return await withTaskGroup(of: (index: Int, answer: NodeAnswer<Value>)?.self) { group in
            for (index, endpoint) in endpoints.enumerated() {
                group.addTask {
                    let start = ContinuousClock.now
                    let result: Result<Value, ClientError>
                    do throws(ClientError) {
                        result = .success(try await call(endpoint))
                    } catch {
                        result = .failure(error)
                    }
                    return (index, NodeAnswer(endpoint: endpoint, result: result, elapsed: .now - start))
                }
            }
            var answers: [Int: NodeAnswer<Value>] = [:]
            var isTimed = false
            while answers.count < endpoints.count {
                let missing = endpoints.indices.filter { answers[$0] == nil }.map { endpoints[$0] }
                if !isTimed, silent(answers.values.compactMap { try? $0.result.get() }).isSuperset(of: missing) {
                    isTimed = true
                    group.addTask {
                        try? await Task.sleep(for: .seconds(1))
                        return nil
                    }
                }
                guard case let next?? = await group.next() else { break }
                answers[next.index] = next.answer
            }
            group.cancelAll()
            return endpoints.enumerated().map { index, endpoint in
                let late = ClientError.timedOut("\(endpoint), which does not answer the other nodes either")
                return answers[index] ?? NodeAnswer(endpoint: endpoint, result: .failure(late), elapsed: .now - start)
            }
        }
    }

    /// Sends a request once, and waits at most `limit`, which defaults to the request timeout.
    func send<Response>(
        _ request: AdminRequest<Response>,
        to endpoint: Endpoint,
        within limit: Duration?
    ) async throws(ClientError) -> HTTPAccess.Answer {
        let limit = limit ?? configuration.requestTimeout
        return try await http.send(request.method, request.target, request.body, to: endpoint, within: limit)
    }
}
