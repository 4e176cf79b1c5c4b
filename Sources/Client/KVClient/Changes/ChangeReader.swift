import FoundationEssentials

/// Reads the change stream page by page from one node, and moves to the next node if that one fails.
package struct ChangeReader: Sendable {
    package enum Step: Sendable {
        case page(ChangePage)
        case compacted(oldest: ChangePosition)
        /// No node served the stream within the request timeout; the next call retries from the same position.
        case failed(ClientError)
    }

    private struct Compacted: Decodable {
        let oldest: String
    }

    private static let doublingsMax = 5

    private let client: KVClient
    private let query: ChangeQuery
    private var position: ChangePosition
    /// The index of the current HTTP endpoint, which advances round robin.
    private var node = 0
    /// Whether the last request succeeded.
    ///
    /// If not, the next request skips long polling, to get a position immediately.
    private var isConnected = false
    /// Counts timeouts, which increase `patience`; the count is reset by an empty page or a quick response.
    private var timeouts = 0

    package init(_ client: KVClient, _ query: ChangeQuery, from position: ChangePosition) {
        self.client = client
        self.query = query
        self.position = position
    }

    /// Reads the next page.
    ///
    /// If `waits` is set and there are no changes, the node waits for up to the query's progress interval.
    ///
    /// - Throws: only errors that retrying, on any node, would not fix.
    package mutating func next(waits: Bool = true) async throws(ClientError) -> Step {
        try query.check()
        let configuration = client.configuration
        let endpoints = configuration.httpEndpoints
        guard !endpoints.isEmpty else { throw .noHTTPEndpoint }
        var backOff = BackOff(from: configuration.backOffMin, to: configuration.backOffMax)
        var deadline: ContinuousClock.Instant?
        while true {
            let step = try await attempt(at: endpoints[node], waits: waits && isConnected)
            guard case .failed = step else { return step }
            isConnected = false
            node = (node + 1) % endpoints.count
            let end = deadline ?? .now + configuration.requestTimeout
            deadline = end
            guard .now < end else { return step }
            do { try await Task.sleep(for: backOff.next()) } catch { throw .closed }
        }
    }

    /// The timeout for fetching one page.
    ///
    /// It doubles each time that all nodes have timed out, because the cause is then a large page or a slow link.
    var patience: Duration {
        let rounds = timeouts / max(1, client.configuration.httpEndpoints.count)
        return client.watching.attemptTimeout * (1 << min(rounds, Self.doublingsMax))
    }

    private mutating func attempt(at endpoint: Endpoint, waits: Bool) async throws(ClientError) -> Step {
        let http = client.watching
        let (start, limit) = (ContinuousClock.now, patience + (waits ? query.progressInterval : .zero))
        let answer: HTTPAccess.Answer
        do throws(ClientError) {
            answer = try await http.fetch(query.path(after: position, waits: waits), from: endpoint, within: limit)
        } catch {
            guard error != .closed, !Task.isCancelled else { throw .closed }
            if case .timedOut = error { timeouts += 1 }
            return .failed(error)
        }
        if answer.status == 429 || answer.status >= 500 {
            return .failed(.unavailable("\(endpoint): \(HTTPAccess.message(answer))"))
        }
        if answer.status == 410, let body = try? JSONDecoder().decode(Compacted.self, from: Data(answer.body)) {
            return .compacted(oldest: ChangePosition(body.oldest))
        }
        let page: ChangePage = try KVClient.decode(answer, endpoint)
        (position, isConnected) = (page.position, true)
        if page.events.isEmpty || start.duration(to: .now) < http.attemptTimeout { timeouts = 0 }
        return .page(page)
    }
}
