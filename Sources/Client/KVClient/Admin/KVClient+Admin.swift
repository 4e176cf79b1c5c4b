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

extension AdminRequest<NodeStatus> {
    static var status: Self { AdminRequest(target: "/status") }
}

extension KVClient {
    /// Queries the status of all nodes, and returns the nodes that answered.
    ///
    /// - Throws: the most informative error, such as a wrong password, if no node answered.
    package func answeringNodes(
        findsStandby: Bool = true
    ) async throws(ClientError) -> [(endpoint: Endpoint, status: NodeStatus)] {
        let answers = await status(within: nil, findsStandby: findsStandby)
        if let failure = ClientError(ofAll: answers) { throw failure }
        return answers.compactMap { answer in (try? answer.result.get()).map { (answer.endpoint, $0) } }
    }

    /// Queries the status of all nodes in parallel; results are in the order of the HTTP endpoints.
    ///
    /// Each request waits at most `limit`, which defaults to the request timeout. Members that are not among the
    /// endpoints are queried too, and come last. Without a `limit`, a standby node that does not answer the main site
    /// gets only one second more than the other nodes.
    public func status(within limit: Duration? = nil) async -> [NodeAnswer<NodeStatus>] {
        await status(within: limit, findsStandby: true)
    }

    /// Unless `findsStandby` is set, the standby nodes that only the main site names are not queried.
    private func status(within limit: Duration?, findsStandby: Bool) async -> [NodeAnswer<NodeStatus>] {
        var answers = await status(of: configuration.httpEndpoints, within: limit, knowing: [])
        var known = Set(answers.compactMap { try? $0.result.get().node })
        var further: [Endpoint] = []
        let statuses = answers.compactMap { try? $0.result.get() }
        for status in statuses where !status.isRemoved {
            for peer in findsStandby ? status.peers : status.advertisedPeers {
                guard let endpoint = peer.addresses["http"].flatMap({ Endpoint($0) }), !known.contains(peer.id) else {
                    continue
                }
                known.insert(peer.id)
                http.noteMember(peer.id, addresses: peer.addresses)
                if !configuration.httpEndpoints.contains(endpoint) { further.append(endpoint) }
            }
        }
        if !further.isEmpty { answers += await status(of: further, within: limit, knowing: statuses) }
        return answers
    }

    private func status(
        of endpoints: [Endpoint],
        within limit: Duration?,
        knowing earlier: [NodeStatus]
    ) async -> [NodeAnswer<NodeStatus>] {
        await gather(from: endpoints) { endpoint throws(ClientError) in
            try await self.ask(.status, at: endpoint, within: limit)
        } silent: { statuses in
            guard limit == nil else { return [] }
            let peers = (earlier + statuses).flatMap { status in
                status.peers.filter { status.silentStandbyNodes.contains($0.id) }
            }
            return Set(peers.compactMap { $0.addresses["http"].flatMap { Endpoint($0) } })
        }
    }

    /// Queries all nodes in parallel for the key count and content hash of their shards.
    ///
    /// Nodes read all their data, so choose a generous `limit`. Members that are not among the endpoints come last.
    public func digests(within limit: Duration) async -> [NodeAnswer<[ShardDigest]>] {
        let request = AdminRequest(\.node.digest)
        var answers = await ask(request, within: limit)
        if ClientError(ofAll: answers) == nil {
            // If the answers do not say how many replicas a shard has, a missing replica would go unnoticed. In that
            // case, query unreachable members too, so that they show up as failures.
            let found = answers.compactMap { try? $0.result.get() }
            let listsReplicas = found.contains { $0.isEmpty || $0[0].replicas != nil }
            answers += await ask(request, of: unnamedNodes(withSilent: !listsReplicas), within: limit)
        }
        return answers
    }

    /// The members that are not among the configured endpoints; `withSilent` includes unreachable ones.
    func unnamedNodes(withSilent: Bool = false, within limit: Duration? = nil) async -> [Endpoint] {
        let further = await status(within: limit).dropFirst(configuration.httpEndpoints.count)
        return further.filter { withSilent || (try? $0.result.get()) != nil }.map(\.endpoint)
    }
}
