import KVBase
import KVController
import KVNodeCore
import KVRaft
import KVReplication

/// Asks a leader whether its log has the last committed entry of a standby replica.
///
/// Raft compares only indexes and terms. A main site that returns from older disk images uses both again.
struct HistoryCheck: Sendable, Equatable {
    enum Verdict: UInt8, Sendable {
        /// The node does not lead the group, has yet to write the entry, or a recovery has given up the replica's entries.
        case notLeader = 0
        case sameEntry = 1
        /// The log reaches the entry, but no longer holds it.
        case truncated = 2
        case shorterLog = 3
        case otherEntry = 4
    }

    struct Answer: Sendable, Equatable {
        var verdict: Verdict
        /// If the leader cannot show the entry: the logged time from which its group may have been in another history.
        var forkTime: UInt64 = 0
        /// Likewise, the leader's term starts, which show a fork even if its clock was behind.
        var termStarts = TermStarts()
    }

    /// The parts of an entry that tell it from another entry with the same index and term.
    struct Fingerprint: Sendable, Equatable {
        var time: UInt64
        var checksum: UInt64
    }

    private static let confirmationNanoseconds: UInt64 = 1_000_000_000

    var group: GroupID
    var replica: ReplicaID
    /// The standby replica's term.
    var term: Term
    var index: LogIndex
    /// The entry's term, which a log knows for one entry longer than the rest; 0 if it is unknown.
    var entryTerm: Term = 0
    /// Nil if the standby's log no longer holds the entry.
    var fingerprint: Fingerprint?
    /// The standby replica has no commands that were logged after this time.
    var loggedTime: UInt64 = 0
    /// The standby replica has applied commands that were logged at this time.
    var appliedTime: UInt64 = 0
    /// The standby node's recovery point, in milliseconds since 1970; 0 if it has none.
    var pointTime: UInt64 = 0

    /// Judges the local replica's log; `completion` runs on the home scheduler.
    ///
    /// `startedAt` is when this process started, in milliseconds since 1970.
    func answer(at core: NodeCore, startedAt: UInt64, completion: @escaping @Sendable (Answer) -> Void) {
        judge(at: core) { verdict in
            if verdict == .notLeader || verdict == .sameEntry { return completion(Answer(verdict: verdict)) }
            // A return from older images restarts the process, and begins a new term. Either may have happened again.
            // A process that already ran at the standby's point has not returned.
            let starts = core.groups[group]?.termStarts ?? TermStarts()
            let times = [startedAt > pointTime ? startedAt : 0, starts.firstTime(after: loggedTime) ?? 0]
            let forkTime = times.filter { $0 > loggedTime }.min() ?? core.host.clock.wallMilliseconds
            completion(Answer(verdict: verdict, forkTime: forkTime, termStarts: starts))
        }
    }

    private func judge(at core: NodeCore, completion: @escaping @Sendable (Verdict) -> Void) {
        guard let leader = core.groups[group], leader.isLeader,
            leader.configuration.contains(replica)
                || (group != .controller && !core.controller.state.hasGivenUp(replica, of: group))
        else { return completion(.notLeader) }
        guard leader.term < term else { return compare(with: leader, at: core, completion) }
        // Either the leader is deposed, or its group has lost terms. Only in the second case does a majority confirm it.
        ParallelBarriers.wait(for: [leader], nanoseconds: Self.confirmationNanoseconds, on: core.home) { passed, _ in
            guard let confirmed = passed.first, confirmed.isLeader else { return completion(.notLeader) }
            compare(with: confirmed, at: core, completion)
        }
    }

    private func compare(
        with leader: GroupReplica,
        at core: NodeCore,
        _ completion: @escaping @Sendable (Verdict) -> Void
    ) {
        guard leader.lastIndex >= index else { return completion(.shorterLog) }
        // A new leader's first entry may have that index, and would look truncated until the log has it.
        guard core.host.log.lastIndex(group) >= index else { return completion(.notLeader) }
        if entryTerm > 0, let own = core.host.log.term(group, at: index), own != entryTerm {
            return completion(.otherEntry)
        }
        if leader.termStarts.hasCommands(through: index, after: loggedTime) { return completion(.otherEntry) }
        // Elections and changes of members may have filled the indexes of the lost commands.
        let hasNoneSince = leader.appliedIndex >= index && leader.appliedTime < appliedTime
        let unseen: Verdict =
            hasNoneSince || leader.termStarts.lacksCommands(at: appliedTime) ? .otherEntry : .truncated
        Fingerprint.read(at: index, of: group, core.host.log) { [fingerprint] own in
            completion(own == nil || fingerprint == nil ? unseen : own == fingerprint ? .sameEntry : .otherEntry)
        }
    }
}

extension HistoryCheck.Fingerprint {
    static func read(
        at index: LogIndex,
        of group: GroupID,
        _ log: NodeLog,
        completion: @escaping @Sendable (Self?) -> Void
    ) {
        guard index >= max(1, log.firstIndex(group)), index <= log.lastIndex(group) else { return completion(nil) }
        log.read(group, from: index, to: index + 1, bytesMax: 1) { result in
            let entry = try? result.get().first
            completion(entry.map { Self(time: $0.time, checksum: UInt64($0.checksum)) })
        }
    }
}
