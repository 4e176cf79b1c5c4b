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
    private var unpolled = UnpolledLeaders()
    /// How often each node has disconnected; an answer counts only for the connection on which it was asked.
    private var disconnections: [NodeID: Int] = [:]

    init(_ core: NodeCore, _ store: LedgerStore) { (self.core, self.store) = (core, store) }

    func peerDisconnected(_ node: NodeID) {
        assert(core.home.isCurrentOrIdle)
        standings[node] = nil
        unpolled.remove(node)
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
        guard let peer = core.cluster.connected[node] else { return false }
        // An empty replica has nothing to lose.
        guard group.commitIndex > 0 else {
            if !hasConflict { trustOnly(node, toLead: group.id) }
            return !hasConflict
        }
        guard peer.featureLevel >= FeatureLevel.commonCuts else {
            if !hasConflict { unpolled.add(node, of: group.id, at: group.commitIndex, now: now) }
            return false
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
        // A poll does not tell whether a recovery has given the replica up, so an older release is believed here.
        if let leader, isOlderRelease(leader) { return store.record.conflicts[group.id] == nil }
        return leader.map { trusts($0, toLead: group) } == true
    }

    private func isOlderRelease(_ node: NodeID) -> Bool {
        core.cluster.connected[node]?.featureLevel ?? .max < FeatureLevel.commonCuts
    }

    /// Whether a leader waits for a poll.
    var needsPoll: Bool { !unpolled.isEmpty }

    /// Judges the leaders that cannot answer a `HistoryCheck`, by the commit indexes that a poll has confirmed.
    func note(_ indexes: [GroupID: LogIndex], askedAt: UInt64) {
        assert(core.home.isCurrentOrIdle)
        for verdict in unpolled.verdicts(by: indexes, askedAt: askedAt) {
            if verdict.isBehind {
                takeFromOlderRelease(.shorterLog, from: verdict.node, verdict.group, at: verdict.index)
            } else {
                trustOnly(verdict.node, toLead: verdict.group)
            }
        }
    }

    /// Forgets a replica that has been deleted, or has begun to vote.
    func forget(_ group: GroupID) {
        unpolled.remove(group)
        contradicted.remove(group)
    }

    /// Such a leader names no fork time.
    private func takeFromOlderRelease(
        _ verdict: HistoryCheck.Verdict,
        from node: NodeID,
        _ group: GroupID,
        at index: LogIndex
    ) {
        unpolled.remove(group)
        take(.init(verdict: verdict, forkTime: core.host.clock.wallMilliseconds), from: node, group, at: index)
    }

    /// Ends the trust in a leader whose entry differs from a committed one, although the check did not show that.
    func noteOtherHistory(of node: NodeID, in group: GroupReplica) {
        assert(core.home.isCurrentOrIdle)
        standings[node]?[group.id] = nil
        if isOlderRelease(node) {
            return takeFromOlderRelease(.otherEntry, from: node, group.id, at: group.commitIndex)
        }
        // The leader's next answer has the fork time.
        contradicted.insert(group.id)
    }

    /// A former leader may lack its successor's entries, and be elected again by nodes that have lost them.
    private func trustOnly(_ node: NodeID, toLead group: GroupID) {
        for other in Array(standings.keys) { standings[other]?[group] = nil }
        standings[node, default: [:]][group] = .trusted
        unpolled.remove(group)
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
