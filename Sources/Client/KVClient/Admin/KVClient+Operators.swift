extension KVClient {
    /// Returns each node's log level, after setting it to `newLevel` if given.
    ///
    /// A change lasts until the node restarts.
    public func logLevel(_ newLevel: String? = nil, within limit: Duration? = nil) async -> [NodeAnswer<String>] {
        guard let newLevel else { return await ask(AdminRequest(\.node.logLevel), within: limit) }
        return await ask(AdminRequest(\.node.setLogLevel, query: ["level": newLevel]), within: limit)
    }

    /// Queries all nodes in parallel for their slow requests, newest first and at most 128 each.
    ///
    /// Reachable members that are not among the endpoints come last.
    public func slowRequests(limit count: Int, within limit: Duration? = nil) async -> [NodeAnswer<[SlowRequest]>] {
        let request = AdminRequest(\.node.slowRequests, query: ["limit": count])
        async let unnamed = unnamedNodes(within: limit)
        return await ask(request, within: limit) + ask(request, of: unnamed, within: limit)
    }

    /// Compacts one shard or all shards on all endpoints in parallel, and waits until they finish.
    public func compact(shard: String? = nil, within limit: Duration) async -> [NodeAnswer<[CompactedShard]>] {
        await ask(AdminRequest(\.node.compact, query: ["shard": shard]), within: limit)
    }

    /// Sends a GET to all endpoints in parallel, and returns the raw bodies.
    ///
    /// Any status but 200 is a failure.
    public func pages(_ path: String, within limit: Duration? = nil) async -> [NodeAnswer<[UInt8]>] {
        await gather(from: configuration.httpEndpoints) { [self] endpoint throws(ClientError) in
            try await http.fetch(path, from: endpoint, within: limit ?? configuration.requestTimeout).body()
        }
    }

    /// Runs operations on one slot atomically; the body and the result are the JSON of `POST /v1/batch`.
    ///
    /// Retrying a batch that was already sent is safe only with an idempotency key.
    /// - Throws: `.httpStatus(409, …)` if a condition failed, `.unknownOutcome` if the batch may have been applied, or
    ///   another `ClientError`.
    public func batch(_ body: [UInt8], idempotencyKey: String? = nil) async throws(ClientError) -> [UInt8] {
        try await batch(body, idempotencyKey: idempotencyKey, isRead: false)
    }

    /// Sends a batch.
    ///
    /// After a timeout, the batch is retried on the next node only if it is read-only or has an idempotency key.
    func batch(_ body: [UInt8], idempotencyKey: String?, isRead: Bool) async throws(ClientError) -> [UInt8] {
        guard !configuration.httpEndpoints.isEmpty else { throw .noHTTPEndpoint }
        var last: ClientError = .closed
        var unknown: ClientError?
        let deadline = ContinuousClock.now + configuration.requestTimeout
        for endpoint in http.ordered(configuration.httpEndpoints) where ContinuousClock.now < deadline {
            do throws(ClientError) {
                let answer = try await http.send(
                    "POST",
                    "/v1/batch",
                    body,
                    headers: idempotencyKey.map { [("Idempotency-Key", $0)] } ?? [],
                    to: endpoint,
                    within: min(left(deadline), http.attemptTimeout)
                )
                switch answer.status {
                case 200: return answer.body
                case 503, 429: last = .unavailable("\(endpoint): \(HTTPAccess.message(answer))")
                // After a proxy error or an internal error, the batch may still have been applied.
                case 500, 502, 504: throw .unknownOutcome("\(endpoint): \(HTTPAccess.message(answer))")
                default: throw answer.refusal
                }
            } catch {
                switch error {
                case .cannotConnect:
                    // A node's refusal is more informative than a later connection error.
                    if case .unavailable = last { continue }
                    last = error
                case .unavailable: last = error
                case .connectionLost(let text), .timedOut(let text):
                    if isRead {
                        last = .unavailable(text)
                    } else if idempotencyKey != nil {
                        unknown = .unknownOutcome(text)
                    } else {
                        throw .unknownOutcome(text)
                    }
                case .closed where !isRead: throw .unknownOutcome("cancelled before the answer came")
                default: throw error
                }
            }
        }
        throw unknown ?? last
    }
}
