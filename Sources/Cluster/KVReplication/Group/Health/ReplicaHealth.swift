package import KVBase

/// Detects replicas whose state differs from the majority's.
///
/// Each replica samples a digest of its state at regular indexes and when idle. Heartbeats carry the samples:
///
///     follower ── answer to a heartbeat: (index, digest) ──▶ leader: finds the majority's digest at that index
///     follower ◀─ heartbeat: (index, agreed digest) ──────── leader
///       A follower with a different digest at that index is wrong.
///
/// Without a majority, as with two voters, a difference only raises an alarm.
package struct ReplicaHealth: Sendable {
    /// A digest of a replica's state at an index.
    package struct Sample: Sendable, Equatable {
        /// The applied index.
        package let index: LogIndex
        /// The hash of the replica's state, which is always below `digestMax`.
        package let digest: UInt64

        package init(index: LogIndex, digest: UInt64) {
            self.index = index
            self.digest = digest & (ReplicaHealth.digestMax - 1)
        }
    }

    /// The number of entries between samples; a sample is also taken when the group becomes idle.
    package static let interval: LogIndex = 64
    /// Digests are masked to stay below this value, because numbers in messages must be below 2⁶².
    package static let digestMax: UInt64 = 1 << 61
    private static let samplesMax = 32

    private var own: [Sample] = []
    /// The index of the last local sample that `judgeNewest` checked.
    private var judged: LogIndex = 0
    private var reports: [ReplicaID: [Sample]] = [:]
    /// The newest sample on which a majority of the voters agree; only the leader tracks it.
    package private(set) var agreed: Sample?
    /// As leader: maps each replica that differs from the majority to the index of its latest mismatch.
    package private(set) var differing: [ReplicaID: LogIndex] = [:]
    /// The highest index at which a majority is known to have the same state as this replica.
    private(set) var verifiedIndex: LogIndex = 0
    /// As leader: when each follower last asked to be rebuilt, in monotonic nanoseconds.
    var rebuildAskedAt: [ReplicaID: UInt64] = [:]

    package init() {}

    /// The newest sample of this replica.
    package var newest: Sample? { own.last }

    /// As leader: the index of another replica's newest sample; 0 if it has sent none.
    func reportedIndex(of replica: ReplicaID) -> LogIndex { reports[replica]?.last?.index ?? 0 }

    /// Records a sample of this replica's state.
    package mutating func note(_ sample: Sample) {
        if let last = own.last, last.index >= sample.index { own.removeAll() }
        own.append(sample)
        if own.count > Self.samplesMax { own.removeFirst() }
    }

    /// Discards all samples and reports, for example after a snapshot replaced the state.
    package mutating func reset() { self = ReplicaHealth() }

    /// Discards the other replicas' reports, and keeps this replica's samples.
    package mutating func forgetReports() {
        reports = [:]
        rebuildAskedAt = [:]
        agreed = nil
        differing = [:]
        judged = 0
    }

    /// Whether this replica has a different digest than the majority at the same index.
    package func contradicts(_ majority: Sample) -> Bool {
        own.contains { $0.index == majority.index && $0.digest != majority.digest }
    }

    /// Advances `verifiedIndex` if this replica computed the same digest as the majority at the same log index.
    mutating func verify(against majority: Sample) {
        if own.contains(majority) { verifiedIndex = max(verifiedIndex, majority.index) }
    }

    /// Records a follower's sample on the leader.
    ///
    /// Returns true if the leader's own state differs from the majority's.
    package mutating func reported(
        _ sample: Sample,
        by replica: ReplicaID,
        own ownID: ReplicaID,
        voters: [ReplicaID]
    )
        -> Bool
    {
        var samples = reports[replica] ?? []
        guard samples.last != sample else { return false }
        if let last = samples.last, last.index >= sample.index { samples.removeAll() }
        samples.append(sample)
        if samples.count > Self.samplesMax { samples.removeFirst() }
        reports[replica] = samples
        return compare(at: sample.index, ownID, voters)
    }

    /// Compares the leader's newest sample with the samples that other replicas have already reported.
    ///
    /// Returns true if the leader differs from the majority. Call this only on the leader.
    package mutating func judgeNewest(own ownID: ReplicaID, voters: [ReplicaID]) -> Bool {
        guard let newest = own.last, newest.index != judged else { return false }
        judged = newest.index
        return compare(at: newest.index, ownID, voters)
    }

    private mutating func compare(at index: LogIndex, _ ownID: ReplicaID, _ voters: [ReplicaID]) -> Bool {
        var said: [ReplicaID: UInt64] = [:]
        for (replica, samples) in reports {
            if let found = samples.last(where: { $0.index == index }) { said[replica] = found.digest }
        }
        if let found = own.last(where: { $0.index == index }) { said[ownID] = found.digest }
        guard
            let majority = Set(said.values).first(where: { digest in
                voters.count { said[$0] == digest } * 2 > voters.count
            })
        else {
            noteDisagreement(said, at: index, ownID)
            return false
        }
        if index > agreed?.index ?? 0 { agreed = Sample(index: index, digest: majority) }
        for (replica, digest) in said where replica != ownID {
            if digest != majority {
                differing[replica] = index
            } else if let known = differing[replica], known < index {
                differing[replica] = nil
            }
        }
        return said[ownID].map { $0 != majority } ?? false
    }

    /// Records which replicas differ from the leader when no digest has a majority; no replica is quarantined.
    private mutating func noteDisagreement(_ said: [ReplicaID: UInt64], at index: LogIndex, _ ownID: ReplicaID) {
        guard let mine = said[ownID] else { return }
        for (replica, digest) in said where digest != mine { differing[replica] = index }
    }
}
