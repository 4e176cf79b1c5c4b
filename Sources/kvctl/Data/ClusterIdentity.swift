import KVBase
import KVClient

/// Tells clusters apart, so that keys are not copied into the wrong one.
struct ClusterIdentity: Sendable {
    let id: String
    /// Whether group 0 was ever recovered, which gives a cluster a new id.
    let wasRecovered: Bool
}

extension KVClient {
    /// Nil if no node answers, or if the user may not read the status.
    func clusterIdentity() async -> ClusterIdentity? {
        let answers = await status(within: configuration.attemptTimeout)
        guard let status = answers.compactMap(\.value).first(where: { !$0.cluster.isEmpty }) else { return nil }
        let term = status.groups.first { $0.id == "0" }?.term ?? 0
        return ClusterIdentity(id: status.cluster, wasRecovered: RecoveryTerms.recoveries(before: term) > 0)
    }
}
