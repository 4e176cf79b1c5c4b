/// Tracks a quorum's promise not to elect another leader (Ongaro 6.4.1).
///
/// After a message from its leader, a follower does not vote for `electionTicks` (`RaftCore.promiseTicks`). The lease
/// starts when the round is *sent*, since the promise may be nearly over when the response arrives.
///
/// - One round is in flight at a time. Resending does not move its start.
/// - A configuration change invalidates earlier rounds, because the quorum differs.
/// - A leadership transfer ends leases for the rest of the term: its target gets votes despite the promises, and the
///   `timeoutNow` message may reach the target much later.
struct LeaderLease: Sendable {
    /// When the newest confirmed round was sent, in nanoseconds on the leader's clock.
    private(set) var start: UInt64?
    private var sent: UInt64?
    private var isGivenUp = false

    mutating func roundBegan(at now: UInt64) {
        sent = now
    }

    /// Starts the lease at the time when the round was sent; called once a quorum has answered.
    mutating func roundConfirmed() {
        guard let sent, !isGivenUp else { return }
        start = sent
        self.sent = nil
    }

    mutating func configurationChanged() {
        start = nil
        sent = nil
    }

    /// Disables leases for the rest of this term.
    ///
    /// The target of a leadership transfer can be elected even though the followers have promised not to vote.
    mutating func giveUp() {
        start = nil
        sent = nil
        isGivenUp = true
    }

    /// Whether a lease that lasts `nanoseconds` is valid at `now`.
    func holds(at now: UInt64, for nanoseconds: UInt64) -> Bool {
        guard let start else { return false }
        return now >= start && now - start < nanoseconds
    }
}
