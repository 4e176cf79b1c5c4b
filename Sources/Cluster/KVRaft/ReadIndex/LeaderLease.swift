/// From when on a quorum has promised a leader to elect nobody else (Ongaro 6.4.1).
///
/// A follower that takes a message of its leader keeps from voting for `electionTicks` of its clock (`RaftCore.promiseTicks`). The promise is
/// counted from when the round that it answers was *sent*: when the answer arrives, the follower's time may be nearly over.
///
/// 1. One round is on its way at a time; what is sent again in the same round counts from its first sending.
/// 2. Another configuration has another quorum: a round from before it gives nothing.
/// 3. Who was told to campaign gets votes in spite of promises, and the word may arrive late: from then on there is no lease in this term.
struct LeaderLease: Sendable {
    /// When the newest confirmed round was sent, by the leader's clock.
    private(set) var start: UInt64?
    private var sent: UInt64?
    private var isGivenUp = false

    /// A round begins.
    mutating func roundBegan(at now: UInt64) {
        sent = now
    }

    /// A quorum answered the round.
    mutating func roundConfirmed() {
        guard let sent, !isGivenUp else { return }
        start = sent
        self.sent = nil
    }

    /// The planted bug: what counts is when the answer arrived.
    mutating func roundConfirmed(at now: UInt64) {
        if sent != nil { sent = now }
        roundConfirmed()
    }

    /// The quorum is another one.
    mutating func configurationChanged() {
        start = nil
        sent = nil
    }

    /// Somebody may campaign in spite of all promises.
    mutating func giveUp() {
        start = nil
        sent = nil
        isGivenUp = true
    }

    /// Whether it holds at `now`, where a promise is good for so many nanoseconds.
    func holds(at now: UInt64, for nanoseconds: UInt64) -> Bool {
        guard let start else { return false }
        return now >= start && now - start < nanoseconds
    }
}
