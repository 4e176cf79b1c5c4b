import KVBase
import KVClient

/// The users, lasting settings and eviction rules that `snapshot save` adds to a backup.
struct ClusterStateDownload {
    /// Nil if the nodes are too old to supply the state.
    let bytes: [UInt8]?
    let warning: String?

    /// Asks the nodes in turn, and settles for a node's own copy if group 0 has no majority.
    init(from endpoints: [Endpoint], _ client: KVClient, isStale: Bool, within limit: Duration) async throws {
        var failure: ClientError?
        for acceptsStale in isStale ? [true] : [false, true] {
            let ordered = acceptsStale ? await Self.newestRulesFirst(endpoints, client) : endpoints
            for endpoint in ordered {
                do {
                    guard let read = try await client.readClusterState(on: endpoint, stale: acceptsStale, within: limit)
                    else { continue }
                    bytes = read
                    let text = "group 0 has no majority, so the users and lasting settings may be out of date"
                    warning = acceptsStale == isStale ? nil : text
                    return
                } catch {
                    failure = error
                }
            }
        }
        if let failure { throw failure }
        bytes = nil
        warning = "this backup has no users or lasting settings, because the nodes are too old to supply them"
    }

    /// Keeps the outdated eviction rules of one node from being restored with the newer data of another.
    private static func newestRulesFirst(_ endpoints: [Endpoint], _ client: KVClient) async -> [Endpoint] {
        guard endpoints.count > 1, let nodes = try? await client.answeringNodes() else { return endpoints }
        func sinceMs(_ endpoint: Endpoint) -> UInt64 {
            nodes.first { $0.endpoint == endpoint }?.status.evictionRulesSinceMs ?? 0
        }
        return endpoints.ordered { sinceMs($0) > sinceMs($1) }
    }
}
