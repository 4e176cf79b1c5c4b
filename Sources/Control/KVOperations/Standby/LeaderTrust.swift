import KVBase
import KVController
import KVEnvironment
import KVNodeCore
import KVRaft
import KVReplication
import Logging

/// Lets a standby replica follow a leader only after a `HistoryCheck`, once for each connection and change of leader.
///
/// SENDABLE: touched on the home scheduler only.
final class LeaderTrust: @unchecked Sendable {
    private enum Standing {
        /// `appliedIndex` is the replica's at that time.
        case asked(at: UInt64, appliedIndex: LogIndex)
        case trusted
    }

    /// A leader's messages repeat the question after this time, if it has had no favorable answer.
    private static let repeatNanoseconds: UInt64 = 200_000_000

    private let core: NodeCore
    private let store: LedgerStore
    private var standings: [NodeID: [GroupID: Standing]] = [:]
    /// The groups in which Raft has found an entry of another history, until a leader has been asked again.
    private var contradicted: Set<GroupID> = []
    /// How often each node has disconnected; an answer counts only for the connection on which it was asked.
    private var disconnections: [NodeID: Int] = [:]

    init(_ core: NodeCore, _ store: LedgerStore) { (self.core, self.store) = (core, store) }

    func peerDisconnected(_ node: NodeID) {
        assert(core.home.isCurrentOrIdle)
        standings[node] = nil
        disconnections[node, default: 0] += 1
    }

    /// Whether the replica may take a leader's messages from the node; asks the node if necessary.
    func trusts(_ node: NodeID, toLead group: GroupReplica) -> Bool {
        assert(core.home.isCurrentOrIdle)
        let (now, hasConflict) = (core.clock.monotonicNanoseconds, store.record.conflicts[group.id] != nil)
        var formerIndex: LogIndex?
        switch standings[node]?[group.id] {
        case .trusted where !hasConflict: return true
        case .asked(let at, _) where now < at + Self.repeatNanoseconds: return false
        case .asked(_, let appliedIndex): formerIndex = appliedIndex
        default: break
        }
        guard core.cluster.isConnected(node) else { return false }
        // An empty replica has nothing to lose.
        guard group.commitIndex > 0 else {
            if !hasConflict { trustOnly(node, toLead: group.id) }
            return !hasConflict
        }
        standings[node, default: [:]][group.id] = .asked(at: now, appliedIndex: group.appliedIndex)
        ask(node, about: group, formerIndex: formerIndex)
        return false
    }

    /// Whether the group's present log continues the replica's, even if that has left it; asks the leader if necessary.
    ///
    /// The main site may have lost entries and replaced the replica while this node was down.
    func isContinued(_ group: GroupReplica) -> Bool {
        assert(core.home.isCurrentOrIdle)
        let state = core.controller.state
        guard state.groups[group.id] != nil, group.hasSoundData, !state.hasGivenUp(group.replica, of: group.id) else {
            return true
        }
        // The replica's own term must not filter the leaders' claims, because the main site may have lost terms.
        let leader = core.leaders.remoteLeader(of: group.id, nil) ?? core.leaders.leader(of: group.id)
        return leader.map { trusts($0, toLead: group) } == true
    }

    /// Forgets a replica that has been deleted, or has begun to vote.
    func forget(_ group: GroupID) { contradicted.remove(group) }

    /// Ends the trust in a leader whose entry differs from a committed one, although the check did not show that.
    func noteOtherHistory(of node: NodeID, in group: GroupReplica) {
        assert(core.home.isCurrentOrIdle)
        standings[node]?[group.id] = nil
        // The leader's next answer has the fork time.
        contradicted.insert(group.id)
    }

    /// A former leader may lack its successor's entries, and be elected again by nodes that have lost them.
    private func trustOnly(_ node: NodeID, toLead group: GroupID) {
        for other in Array(standings.keys) { standings[other]?[group] = nil }
        standings[node, default: [:]][group] = .trusted
    }

    /// `formerIndex` is the replica's applied index when the node was last asked.
    private func ask(_ node: NodeID, about group: GroupReplica, formerIndex: LogIndex?) {
        let index = min(group.commitIndex, core.host.log.lastIndex(group.id))
        let question = HistoryCheck(
            group: group.id,
            replica: group.replica,
            term: group.term,
            index: index,
            entryTerm: core.host.log.term(group.id, at: index) ?? 0,
            loggedTime: group.lastLoggedTime,
            appliedTime: group.appliedTime,
            pointTime: store.record.point?.milliseconds ?? 0
        )
        let (connection, isSynced) = (disconnections[node], index <= group.syncedCommitIndex)
        HistoryCheck.Fingerprint.read(at: index, of: group.id, core.host.log) { [weak self] fingerprint in
            var check = question
            check.fingerprint = fingerprint
            self?.core.calls.call(node, .standbyHistory, check.encoded) { [weak self] reply in
                guard let self, disconnections[node] == connection,
                    let group = core.groups[question.group], group.replica == question.replica,
                    var answer = try? HistoryCheck.Answer(decoding: reply.get())
                else { return }
                if answer.verdict == .truncated,
                    contradicted.contains(group.id) || group.hasLeft(answer.termStarts, at: 0)
                {
                    answer.verdict = .otherEntry
                } else if answer.verdict == .truncated, group.appliedIndex < index, group.appliedIndex != formerIndex {
                    // Term starts cover only applied entries, so ask again until the replica has stopped replaying.
                    return
                }
                // The durable entry may be a former leader's, which the committed one is about to overwrite.
                guard isSynced || answer.verdict != .otherEntry else { return }
                take(answer, from: node, group.id, at: index)
            }
        }
    }

    private func take(_ answer: HistoryCheck.Answer, from node: NodeID, _ group: GroupID, at index: LogIndex) {
        let (known, verdict) = (store.record.conflicts[group], answer.verdict)
        if verdict != .notLeader { contradicted.remove(group) }
        switch verdict {
        case .notLeader: return
        // Only the entry itself refutes a conflict.
        case .truncated where known != nil: return
        case .sameEntry, .truncated:
            // The replica may have followed another leader since the question.
            guard case .asked = standings[node]?[group] else { return }
            trustOnly(node, toLead: group)
            guard known != nil else { return }
            core.log.notice("the leader has the standby's entries again", metadata: ["group": "\(group)"])
            store.ledger.note(conflict: nil, of: group)
        case .shorterLog, .otherEntry:
            guard known == nil else { return }
            let text =
                "node \(node) leads group \(group), but \(verdict == .shorterLog ? "lacks" : "has another")"
                + " entry \(index), which is committed on standby node \(core.settings.node)"
            core.log.critical("the standby has stopped following the main site", metadata: ["reason": "\(text)"])
            let departure = core.groups[group].flatMap { answer.termStarts.firstTime(notIn: $0.termStarts) }
            let forkTime = min(answer.forkTime, departure ?? .max)
            store.ledger.note(conflict: .init(text: text, forkTime: forkTime), of: group)
        }
        store.save {}
    }
}
