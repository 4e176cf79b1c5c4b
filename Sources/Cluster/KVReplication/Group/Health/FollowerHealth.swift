import KVBase

/// Compares the digests that followers report to their leader, and finds the majority's; see `ReplicaHealth`.
struct FollowerHealth {
    typealias Sample = ReplicaHealth.Sample
    typealias Leader = (id: ReplicaID, samples: [Sample])

    /// The index of the leader's last sample that `judgeNewest` checked.
    private var judged: LogIndex = 0
    private var reports: [ReplicaID: [Sample]] = [:]
    /// The newest sample on which a majority of the voters agree.
    private(set) var agreed: Sample?
    /// Maps each replica that differs from the majority to the index of its latest mismatch.
    private(set) var differing: [ReplicaID: LogIndex] = [:]
    /// When each follower last asked to be rebuilt, in monotonic nanoseconds.
    var rebuildAskedAt: [ReplicaID: UInt64] = [:]

    /// The index of a follower's newest sample; 0 if it has sent none.
    func reportedIndex(of replica: ReplicaID) -> LogIndex { reports[replica]?.last?.index ?? 0 }

    /// Records a follower's sample; returns true if the leader's own state differs from the majority's.
    mutating func reported(_ sample: Sample, by replica: ReplicaID, to leader: Leader, voters: [ReplicaID]) -> Bool {
        guard reports[replica]?.last != sample else { return false }
        reports[replica, default: []].note(sample)
        return compare(at: sample.index, leader, voters)
    }

    /// Compares the leader's newest sample with the samples that followers have already reported.
    ///
    /// Returns true if the leader differs from the majority.
    mutating func judgeNewest(of leader: Leader, voters: [ReplicaID]) -> Bool {
        guard let newest = leader.samples.last, newest.index != judged else { return false }
        judged = newest.index
        return compare(at: newest.index, leader, voters)
    }

    private mutating func compare(at index: LogIndex, _ leader: Leader, _ voters: [ReplicaID]) -> Bool {
        var said: [ReplicaID: UInt64] = [:]
        for (replica, samples) in reports {
            if let found = samples.last(where: { $0.index == index }) { said[replica] = found.digest }
        }
        if let found = leader.samples.last(where: { $0.index == index }) { said[leader.id] = found.digest }
        guard
            let majority = Set(said.values).first(where: { digest in
                voters.count { said[$0] == digest } * 2 > voters.count
            })
        else {
            noteDisagreement(said, at: index, leader.id)
            return false
        }
        if index > agreed?.index ?? 0 { agreed = Sample(index: index, digest: majority) }
        for (replica, digest) in said where replica != leader.id {
            if digest != majority {
                differing[replica] = index
            } else if let known = differing[replica], known < index {
                differing[replica] = nil
            }
        }
        return said[leader.id].map { $0 != majority } ?? false
    }

    /// Records which replicas differ from the leader when no digest has a majority; no replica is quarantined.
    private mutating func noteDisagreement(_ said: [ReplicaID: UInt64], at index: LogIndex, _ ownID: ReplicaID) {
        guard let mine = said[ownID] else { return }
        for (replica, digest) in said where digest != mine { differing[replica] = index }
    }
}
