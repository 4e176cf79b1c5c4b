import KVClient

/// Leader election: the candidate that creates a key leads, and the key's expiry is its lease.
///
/// A leader can be paused for longer than its lease without noticing. So it passes its token with each write to another
/// system, and that system refuses a token that is lower than one it has seen.
func elect(_ client: KVClient, name: String) async {
    let (key, lease) = ("election/leader", Duration.seconds(3))

    /// Takes or renews the lease, and returns the key's new version; nil if the condition does not hold.
    func hold(if condition: Transaction.Condition) async throws -> UInt64? {
        var transaction = Transaction()
        transaction.require(key, condition)
        transaction.put(key, name, timeToLive: lease)
        do { return try await client.commit(transaction)[0].version } catch {
            guard error.isConditionFailed else { throw error }
            return nil
        }
    }

    await forever {
        // Versions only grow, so each leader's token is higher than all earlier tokens.
        if let token = try await hold(if: .absent) {
            say("\(name) leads with token \(token)")
            defer { say("\(name) no longer leads") }
            var version: UInt64? = token
            while let held = version {
                try await Task.sleep(for: lease / 3)
                version = try await hold(if: .version(held))
            }
        }
        let (rows, position) = try await client.listing(key)
        guard let leader = rows.first(where: { text($0.key) == key }) else { return }
        say("\(name) follows \(text(leader.value))")
        // The loop also ends if the stream is compacted.
        for try await case .change(let event) in client.changes(key: key, from: position) where event.isRemoval {
            break
        }
    }
}
