import KVBase

/// A node's answer to a standby node's poll.
struct PollAnswer: Sendable, Equatable {
    struct Replica: Sendable, Equatable {
        var group: GroupID
        var id: ReplicaID
        var term: Term
        /// Set if the replica leads, and has committed an entry of its term.
        var lead: Lead?
    }

    struct Lead: Sendable, Equatable {
        var commitIndex: LogIndex
        var voters: [ReplicaID]
        /// The former voters during a joint configuration.
        var outgoing: [ReplicaID] = []
    }

    /// Nil unless the answering node's roster is newer than the asker's.
    var roster: StandbyRoster?
    var replicas: [Replica]
}

/// Finds, for each group, an index that covers all writes that were acknowledged before a poll began.
///
/// This is Raft's read index, confirmed by the asker instead of the leader. If a majority of the voters has no higher
/// term than a leader, no later leader had been elected when the poll began. The groups only report, and stay asleep.
struct CommitSample {
    /// When the poll began, in monotonic nanoseconds.
    let askedAt: UInt64
    /// The same moment in milliseconds since 1970.
    let milliseconds: UInt64
    /// The time of the newest entry that the asking node had received, in milliseconds since 1970.
    var loggedTime: UInt64 = 0
    /// The indexes that the standby stored as committed when the poll began.
    var storedIndexes: [GroupID: LogIndex] = [:]
    private(set) var indexes: [GroupID: LogIndex] = [:]
    private var heard: [GroupID: [PollAnswer.Replica]] = [:]

    init(askedAt: UInt64, milliseconds: UInt64) { (self.askedAt, self.milliseconds) = (askedAt, milliseconds) }

    /// Takes one node's answer, and returns the indexes that it confirms.
    mutating func add(_ replicas: [PollAnswer.Replica]) -> [GroupID: LogIndex] {
        var confirmed: [GroupID: LogIndex] = [:]
        for replica in replicas where indexes[replica.group] == nil {
            let all = (heard[replica.group] ?? []) + [replica]
            let index = all.compactMap { Self.index(confirmedFor: $0, by: all) }.max()
            heard[replica.group] = index == nil ? all : nil
            (indexes[replica.group], confirmed[replica.group]) = (index, index)
        }
        return confirmed
    }

    private static func index(confirmedFor leader: PollAnswer.Replica, by all: [PollAnswer.Replica]) -> LogIndex? {
        guard let lead = leader.lead else { return nil }
        func hasMajority(_ voters: [ReplicaID]) -> Bool {
            2 * voters.count { id in all.contains { $0.id == id && $0.term <= leader.term } } > voters.count
        }
        return hasMajority(lead.voters) && (lead.outgoing.isEmpty || hasMajority(lead.outgoing))
            ? lead.commitIndex : nil
    }

    /// The lowest group without an index; nil if the sample is complete.
    func missingGroup(of roster: StandbyRoster) -> GroupID? {
        indexes[.controller] == nil ? .controller : roster.groups.keys.filter { indexes[$0] == nil }.min()
    }

    /// The lowest group whose leader may have lost entries, so that its index says nothing about the standby.
    ///
    /// Such a leader has committed less than the standby had stored, and still stores. If no replica of the group had
    /// been heard, nobody can tell.
    func regressedGroup(_ progress: StandbyProgress, _ roster: StandbyRoster) -> GroupID? {
        indexes.filter { group, index in
            guard let stored = storedIndexes[group] else { return roster.groups[group] != nil }
            return index < min(stored, progress.storedIndex(of: group))
        }.keys.min()
    }

    /// The point that the standby reaches by applying these indexes.
    ///
    /// - Precondition: the sample is complete, and `roster` is at least as new as those of the answers.
    func point(for roster: StandbyRoster) -> RecoveryPoint {
        var needed = indexes.filter { roster.groups[$0.key] != nil }
        // The roster may lack a group that was removed during the poll. Its writes are covered by that removal.
        needed[.controller] = max(needed[.controller] ?? 0, roster.index)
        return RecoveryPoint(milliseconds: milliseconds, indexes: needed)
    }
}

/// A time, and the indexes that cover all writes that were acknowledged before it.
struct RecoveryPoint: Sendable, Equatable {
    /// In milliseconds since 1970, by the clock of the standby node that polled.
    var milliseconds: UInt64
    var indexes: [GroupID: LogIndex]
}
