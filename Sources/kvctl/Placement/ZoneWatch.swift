import KVClient

/// Follows the work that remains after a change of the zones' roles.
struct ZoneWatch {
    /// The placement driver's goals that belong to the change.
    let goals: Set<String>

    func verdict(_ zones: ClusterZones) -> PlacementTarget.Verdict {
        guard zones.driver != nil else { return .pending }
        let remaining = zones.remaining.filter { goals.contains($0.goal) }
        guard !remaining.isEmpty else { return .reached }
        guard remaining.contains(where: \.isBlocked) else { return .pending }
        let reasons =
            remaining.filter(\.isBlocked) + zones.waiting.filter { $0.isBlocked && goals.contains($0.goal) }.prefix(1)
        return .blocked(reasons.map(\.text).joined(separator: "; "))
    }

    func isDone(_ client: KVClient) async -> Bool {
        (try? await client.perform(AdminRequest(\.zones.list))).map(verdict) == .reached
    }

    /// Waits until no work remains, and shows the progress on standard error; returns false if none remained at first.
    /// - Throws: `CtlFailure` if the time is up or the work is blocked.
    func wait(_ subject: String, _ client: KVClient, within limit: Duration) async throws -> Bool {
        var (told, hasWaited) = ("no leader of group 0 answers", false)
        var (toldAt, lastUnblocked) = (ContinuousClock.now - .seconds(1), ContinuousClock.now)
        try await awaitChange(every: .milliseconds(200), until: .now + limit) {
            guard let zones = try? await client.perform(AdminRequest(\.zones.list)) else { return false }
            var work = zones.remaining.first { goals.contains($0.goal) }?.text
            switch verdict(zones) {
            case .reached:
                work = goals.contains("standby") ? await StandbyWatch(client: client).obstacle() : nil
                if work == nil { return true }
            case .pending: lastUnblocked = .now
            case .blocked(let reason):
                if .now - lastUnblocked > PlacementWatch.blockedPatience {
                    throw CtlFailure(.partial, "blocked", "\(subject): BLOCKED: \(reason)")
                }
            }
            hasWaited = true
            if let text = work, text != told, .now >= toldAt + .seconds(1) {
                if printsTable { write("\(subject): \(text)\n", to: .standardError) }
                (told, toldAt) = (text, .now)
            }
            return false
        } otherwise: {
            "\(subject): not done within \(limit): \(told); the change continues; run the same command again to keep waiting"
        }
        return hasWaited
    }
}
