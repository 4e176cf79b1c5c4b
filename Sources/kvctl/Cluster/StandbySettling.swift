import KVClient

/// Ends a `--wait` for the drain, removal or replacement of a standby node, which leaves the standby inconsistent for a moment.
struct StandbySettling {
    /// After this time, the cause is probably not the change.
    private static let patience = Duration.seconds(10)

    let client: KVClient

    /// Whether a node is in the standby; false if the cluster cannot tell.
    func concerns(_ node: String) async -> Bool {
        (try? await client.placement())?.nodes.contains { $0.isStandby && $0.id == node } == true
    }

    /// Waits until the standby is consistent with a later recovery point, and otherwise warns; the change is done anyway.
    func wait() async throws {
        let begun = ContinuousClock.now
        while let standby = newestStandby(in: await client.status(within: .seconds(1)).compactMap(\.value)) {
            let elapsed = ContinuousClock.now - begun
            if standby.isConsistent, let lag = standby.lagMs, .milliseconds(lag) < elapsed { return }
            guard elapsed < Self.patience else {
                let reason = standby.isConsistent ? standby.lagReason : standby.inconsistencyReason
                return write(
                    "note: the standby has not caught up yet: \(reason); see 'kvctl status'\n",
                    to: .standardError
                )
            }
            try await Task.sleep(for: .milliseconds(200))
        }
    }
}
