import KVBase
import KVClient

/// The users, lasting settings and eviction rules that `snapshot save` adds to a backup.
struct ClusterStateDownload {
    let bytes: [UInt8]
    let warning: String?

    /// Asks the nodes in turn, and settles for a node's own copy if group 0 has no majority.
    init(from endpoints: [Endpoint], _ client: KVClient, isStale: Bool, within limit: Duration) async throws {
        var failure = ClientError.closed
        for acceptsStale in isStale ? [true] : [false, true] {
            let ordered = acceptsStale ? await Self.newestRulesFirst(endpoints, client) : endpoints
            for endpoint in ordered {
                do {
                    bytes = try await client.clusterState(on: endpoint, stale: acceptsStale, within: limit)
                    let text = "group 0 has no majority, so the users and lasting settings may be out of date"
                    warning = acceptsStale == isStale ? nil : text
                    return
                } catch {
                    failure = error
                }
            }
        }
        throw failure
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
