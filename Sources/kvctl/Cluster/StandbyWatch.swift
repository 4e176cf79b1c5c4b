import KVClient

/// Tells when the standby is consistent again after a change of its nodes or zones.
struct StandbyWatch {
    /// After this time, the cause is probably not the change.
    private static let patience = Duration.seconds(10)

    let client: KVClient

    /// Why the standby cannot be relied on yet; nil if it can, or if the cluster has none.
    ///
    /// A recovery point that is older than `lagMax` precedes the change, and so does the report of consistency.
    static func obstacle(in statuses: [NodeStatus], lagMax: Duration?) -> String? {
        guard !statuses.isEmpty else { return "no node answers" }
        guard let standby = newestStandby(in: statuses) else { return nil }
        guard standby.isConsistent else { return "the standby is not consistent yet: \(standby.inconsistencyReason)" }
        guard let lagMax, standby.lagMs.map({ .milliseconds($0) < lagMax }) != true else { return nil }
        return "the standby has not caught up yet" + (standby.lagReason.isEmpty ? "" : ": \(standby.lagReason)")
    }

    func obstacle(lagMax: Duration? = nil, askingWithin limit: Duration? = nil) async -> String? {
        Self.obstacle(in: await client.status(within: limit).compactMap(\.value), lagMax: lagMax)
    }

    /// Whether a node is in the standby; false if the cluster cannot tell.
    func includes(_ node: String) async -> Bool {
        (try? await client.placement())?.nodes.contains { $0.isStandby && $0.id == node } == true
    }

    /// Waits until the standby is consistent with a later recovery point, and otherwise warns; the change is done anyway.
    func settle() async throws {
        let begun = ContinuousClock.now
        while let obstacle = await obstacle(lagMax: .now - begun, askingWithin: .seconds(2)) {
            guard .now < begun + Self.patience else {
                return write("note: \(obstacle); see 'kvctl status'\n", to: .standardError)
            }
            try await Task.sleep(for: .milliseconds(200))
        }
    }
}
