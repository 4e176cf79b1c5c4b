import KVBase
import KVReplication

// Whether this node is ready: it holds what its groups' leaders have committed, as far as anybody can know now.
//
//     away ── every group applied what was committed when it was asked ──▶ ready
//     away ◀── the process stood still · no leader was heard for a second · the leader says that this node is behind ── ready
//
// A node that was frozen or cut off knows only what was true before, so it asks again before it says that it is ready.

extension Node {
    /// Whether every group knows a leader, works here and is level with it, and nobody else lays claim to this node.
    ///
    /// Home scheduler.
    package var isReady: Bool {
        isFormed && !isBehind && !isStopping && aloneAmongOthers.isEmpty
            && completeGroups.allSatisfy { $0.stopReason == nil && $0.quarantine == nil && !isLeaderless($0) }
    }

    /// The replicas that count for readiness; other nodes serve the keys of a replica that is arriving or leaving.
    private var completeGroups: [GroupReplica] { sortedGroups.filter(countsForReadiness) }

    /// A group without a majority is left out, or load balancers would drop nodes that can serve all other groups.
    ///
    /// Group 0 always counts, so a node that is cut off itself is not ready.
    private func countsForReadiness(_ group: GroupReplica) -> Bool {
        guard readiness.isLongLeaderless, remote.isScattered, group.id != .controller, isLeaderless(group) else {
            return isComplete(group)
        }
        let voters = voterNodes(in: group)
        return voters.count(where: isReachable) * 2 > voters.count
    }

    /// Whether this node lacks what its groups have committed, or cannot know yet.
    var isBehind: Bool {
        !readiness.hasCaughtUp || hasStoodStill || !ownShortfalls.isEmpty
    }

    /// Whether the tick that is due is so late that others may have gone on without this node.
    var hasStoodStill: Bool {
        clock.monotonicNanoseconds > host.pace.due + settings.group.silenceNanoseconds
    }

    /// Looks whether this node is still level with its groups' leaders; where not, whether it is again.
    func followReadiness(_ now: UInt64) {
        let isCutOff = readiness.note(isLeaderless: sortedGroups.contains(where: isLeaderless), at: now)
        if readiness.hasCaughtUp {
            if isCutOff, completeGroups.contains(where: isLeaderless) {
                loseTouch("a group had no leader for a while")
            } else if let (group, shortfall) = ownShortfalls.first {
                loseTouch("it lacks \(Self.text(shortfall)) of group \(group.id)")
            }
        }
        if readiness.isToAsk { catchUp() }
    }

    /// What this node has may be old: it is not ready before it has asked.
    func loseTouch(_ reason: String) {
        guard readiness.loseTouch(), !isStopping, !participation.isRetired else { return }
        log.notice("not ready until this node has caught up", metadata: ["reason": "\(reason)"])
    }

    /// Finds out whether what was written while the node was away is applied here; asks again where that takes longer than a request may.
    private func catchUp() {
        let served = completeGroups.filter { isServing($0.id) }
        guard !isStopping, served.allSatisfy({ $0.isLeader || $0.leaderNode != nil }) else { return }
        let question = readiness.ask()
        barrier(served) { [self] error in readiness.answer(question, isLevel: error == nil) }
    }

    /// What this node lacks, as its groups' leaders say.
    private var ownShortfalls: [(group: GroupReplica, shortfall: ReplicaStandings.Shortfall)] {
        sortedGroups.compactMap { group in group.ownShortfall.flatMap { countsForReadiness(group) ? (group, $0) : nil }
        }
    }

    /// What this node lacks, for people.
    var behindText: String {
        let lacks = ownShortfalls.map { "group \($0.group.id) lacks \(Self.text($0.shortfall))" }
        let indexes = sortedGroups.map { "group \($0.id) is at \($0.appliedIndex)" }.joined(separator: ", ")
        let text = "this node is applying the writes that it missed, and will be ready afterwards: \(indexes)"
        return lacks.isEmpty ? text : text + "; \(lacks.joined(separator: ", "))"
    }

    /// What a replica lacks, as the end of a sentence.
    static func text(_ shortfall: ReplicaStandings.Shortfall) -> String {
        let entries = shortfall.entries == 1 ? "1 entry" : "\(shortfall.entries) entries"
        return shortfall.needsSnapshot ? "\(entries) and needs a snapshot" : entries
    }
}
