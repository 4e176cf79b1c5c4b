import FoundationEssentials

/// One endpoint's response to a request that was sent to all nodes.
public struct NodeAnswer<Value: Sendable>: Sendable {
    /// The endpoint that was queried.
    public let endpoint: Endpoint
    /// The response, or the reason for the failure.
    public let result: Result<Value, ClientError>
    /// How long the request took.
    public let elapsed: Duration

    /// Creates an answer.
    public init(endpoint: Endpoint, result: Result<Value, ClientError>, elapsed: Duration) {
        self.endpoint = endpoint
        self.result = result
        self.elapsed = elapsed
    }
}

extension ClientError {
    /// Picks the most informative error if all nodes failed; returns nil if any node answered.
    package init?<Value>(ofAll answers: [NodeAnswer<Value>]) {
        var best = ClientError.noHTTPEndpoint
        for answer in answers.reversed() {
            guard case .failure(let error) = answer.result else { return nil }
            best = best.orBetter(error)
        }
        self = best
    }
}

extension KVClient {
    /// Queries the status of all nodes, and returns the nodes that answered.
    ///
    /// - Throws: the most informative error, such as a wrong password, if no node answered.
    package func answeringNodes() async throws(ClientError) -> [(endpoint: Endpoint, status: NodeStatus)] {
        let answers = await status()
        if let failure = ClientError(ofAll: answers) { throw failure }
        return answers.compactMap { answer in (try? answer.result.get()).map { (answer.endpoint, $0) } }
    }

    /// Queries the status of all nodes in parallel; results are in the order of the HTTP endpoints.
    ///
    /// Each request waits at most `limit`, which defaults to the request timeout. Members that are not among the
    /// endpoints are queried too, and come last.
    public func status(within limit: Duration? = nil) async -> [NodeAnswer<NodeStatus>] {
        let limit = limit ?? configuration.requestTimeout
        var answers: [NodeAnswer<NodeStatus>] = await ask("/status", configuration.httpEndpoints, limit)
        var known = Set(answers.compactMap { try? $0.result.get().node })
        var further: [Endpoint] = []
        for status in answers.compactMap({ try? $0.result.get() }) where !status.isRemoved {
            for peer in status.peers {
                guard let endpoint = peer.addresses["http"].flatMap({ Endpoint($0) }), !known.contains(peer.id) else {
                    continue
                }
                known.insert(peer.id)
                http.noteMember(peer.id, addresses: peer.addresses)
                if !configuration.httpEndpoints.contains(endpoint) { further.append(endpoint) }
            }
        }
        if !further.isEmpty { answers += await ask("/status", further, limit) }
        return answers
    }

    /// Queries all nodes in parallel for the key count and content hash of their shards.
    ///
    /// Nodes read all their data, so choose a generous `limit`. Members that are not among the endpoints come last.
    public func digests(within limit: Duration) async -> [NodeAnswer<[ShardDigest]>] {
        struct Body: Decodable, Sendable {
            let digests: [ShardDigest]
        }
        var answers: [NodeAnswer<Body>] = await ask("/admin/v1/digest", configuration.httpEndpoints, limit)
        if ClientError(ofAll: answers) == nil {
            // If the answers do not say how many replicas a shard has, a missing replica would go unnoticed. In that
            // case, query unreachable members too, so that they show up as failures.
            let found = answers.compactMap { try? $0.result.get().digests }
            let listsReplicas = found.contains { $0.isEmpty || $0[0].replicas != nil }
            answers += await ask("/admin/v1/digest", unnamedNodes(withSilent: !listsReplicas), limit)
        }
        return answers.map { NodeAnswer(endpoint: $0.endpoint, result: $0.result.map(\.digests), elapsed: $0.elapsed) }
    }

    /// The members that are not among the configured endpoints; `withSilent` includes unreachable ones.
    func unnamedNodes(withSilent: Bool = false, within limit: Duration? = nil) async -> [Endpoint] {
        let further = await status(within: limit).dropFirst(configuration.httpEndpoints.count)
        return further.filter { withSilent || (try? $0.result.get()) != nil }.map(\.endpoint)
    }

    func ask<Value: Decodable & Sendable>(
        _ path: String,
        _ endpoints: [Endpoint],
        _ limit: Duration,
        method: String = "GET"
    ) async -> [NodeAnswer<Value>] {
        let http = self.http
        return await withTaskGroup(of: (Int, NodeAnswer<Value>).self) { group in
            for (index, endpoint) in endpoints.enumerated() {
                group.addTask {
                    let start = ContinuousClock.now
                    let result: Result<Value, ClientError>
                    do throws(ClientError) {
                        result = .success(
                            try Self.decode(
                                try await http.send(method, path, nil, to: endpoint, within: limit),
                                endpoint
                            )
                        )
                    } catch {
                        result = .failure(error)
                    }
                    return (index, NodeAnswer(endpoint: endpoint, result: result, elapsed: ContinuousClock.now - start))
                }
            }
            var answers: [(Int, NodeAnswer<Value>)] = []
            for await answer in group { answers.append(answer) }
            return answers.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }

    static func decode<Value: Decodable>(
        _ answer: HTTPAccess.Answer,
        _ endpoint: Endpoint
    ) throws(ClientError) -> Value {
        guard answer.status == 200 else { throw .httpStatus(answer.status, message: HTTPAccess.message(answer)) }
        do {
            return try JSONDecoder().decode(Value.self, from: Data(answer.body))
        } catch {
            throw .protocolViolation("\(endpoint): unexpected JSON: \(error)")
        }
    }
}
