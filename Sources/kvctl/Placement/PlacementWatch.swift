import KVClient

/// Follows the placement driver, and shows its steps and a progress bar on standard error.
enum PlacementWatch {
    private static let pollInterval = Duration.milliseconds(200)
    /// How long the target must stay blocked before kvctl gives up.
    ///
    /// A newly elected leader of group 0 has incomplete information, and may briefly report a false block.
    static let blockedPatience = Duration.seconds(5)

    /// Waits until the target is reached; `hasWaited` is false if it was reached from the start.
    /// - Throws: `CtlFailure` if the time is up or the target is blocked.
    static func wait(
        for target: PlacementTarget,
        _ subject: String,
        _ client: KVClient,
        within limit: Duration
    ) async throws -> (placement: ClusterPlacement, hasWaited: Bool) {
        let deadline = ContinuousClock.now + limit
        var progress = PlacementProgress(target)
        var line = ProgressLine()
        defer { line.end() }
        var (lastUnblocked, nextPlan) = (ContinuousClock.now, ContinuousClock.now)
        var hasWaited = false
        repeat {
            // The cluster continues without kvctl, so a failed request is simply repeated.
            if let placement = try? await client.placement() {
                switch target.verdict(placement) {
                case .reached: return (placement, hasWaited)
                case .pending: lastUnblocked = .now
                case .blocked(let reason):
                    if .now - lastUnblocked > blockedPatience {
                        throw CtlFailure(.partial, "blocked", "\(subject): BLOCKED: \(reason)")
                    }
                }
                hasWaited = true
                let asked = ContinuousClock.now
                if asked >= nextPlan, placement.driver != nil, let plan = try? await client.placementPlan() {
                    progress.update(running: placement.steps, planned: plan.steps)
                    // Planning is expensive for the leader of a large cluster. Before asking again, wait ten times as
                    // long as this request took, up to `pauseMax`.
                    let pauseMax = Duration.milliseconds(min(placement.groups.count * 20, 10_000))
                    nextPlan = .now + min((.now - asked) * 10, pauseMax)
                }
                if printsTable {
                    line.insert(progress.news(placement))
                    line.show(share: progress.share, progress.text)
                }
            }
            try await Task.sleep(for: pollInterval)
        } while ContinuousClock.now < deadline
        throw CtlFailure.unfinished(
            "\(subject): not done within \(limit): \(progress.text); the change continues; run the same command again to keep waiting"
        )
    }
}
