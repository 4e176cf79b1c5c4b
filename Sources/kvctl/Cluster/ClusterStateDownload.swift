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
            for endpoint in endpoints {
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
}
