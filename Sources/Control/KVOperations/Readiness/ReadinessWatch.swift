import KVBase
import KVEnvironment
import KVNodeCore
package import KVReplication
import Logging

/// Decides whether this node is ready, which means that it has applied its groups' committed entries.
///
/// A node stops being ready if its process was paused, a group had no leader for a second, or a leader reports it as
/// behind. Its data may then be stale, so it must complete a read barrier in every group to become ready again.
/// A node is also not ready while one of its disks hangs or fails.
///
/// SENDABLE: touched on the home scheduler only.
package final class ReadinessWatch: @unchecked Sendable {
    private let core: NodeCore

    private var readiness = Readiness()
    private var nextLagNoticeAt: UInt64 = 0
    private var diskFailure: DiskHealth.Problem?

    init(_ core: NodeCore) {
        self.core = core
    }

    package var isReady: Bool {
        core.lifecycle.isFormed && !isBehind && !core.lifecycle.isStopping && aloneAmongOthers.isEmpty
            && core.host.disk.failure == nil && !core.cluster.isBelowFloor
            && completeGroups.allSatisfy {
                $0.stopReason == nil && $0.quarantine == nil && !core.cluster.isLeaderless($0)
            }
    }

    /// Whether a replica that counts for readiness knows no leader.
    var lacksLeader: Bool { completeGroups.contains(where: core.cluster.isLeaderless) }

    /// The replicas that count for readiness.
    ///
    /// Replicas that are being added or removed do not count, because other nodes serve their keys.
    private var completeGroups: [GroupReplica] { core.groups.sorted.filter(countsForReadiness) }

    /// Whether this replica must be caught up for the node to be ready.
    ///
    /// A group that has lost its majority is ignored. Otherwise, load balancers would drop nodes that can still serve
    /// all other groups. Group 0 always counts, so an isolated node is not ready.
    private func countsForReadiness(_ group: GroupReplica) -> Bool {
        guard readiness.isLongLeaderless, core.cluster.isScattered, group.id != .controller,
            core.cluster.isLeaderless(group)
        else {
            return core.cluster.isComplete(group)
        }
        let voters = core.cluster.voterNodes(in: group)
        return voters.count(where: core.cluster.isReachable) * 2 > voters.count
    }

    /// Whether this node lacks committed entries, or has not confirmed that it has them all.
    var isBehind: Bool {
        !readiness.hasCaughtUp || hasStoodStill || !ownShortfalls.isEmpty
    }

    /// Whether this process was paused for so long that its peers may have elected new leaders.
    package var hasStoodStill: Bool {
        core.clock.monotonicNanoseconds > core.host.pace.due + core.settings.group.silenceNanoseconds
    }

    /// Checks whether this node has fallen behind its groups' leaders, or has caught up again.
    package func followReadiness(_ now: UInt64) {
        assert(core.home.isCurrentOrIdle)
        let isCutOff = readiness.note(
            isLeaderless: core.groups.roster.awake.contains(where: core.cluster.isLeaderless),
            at: now
        )
        if readiness.hasCaughtUp {
            if isCutOff, lacksLeader {
                loseTouch("a group had no leader for a while")
            } else if let (group, shortfall) = ownShortfalls.first {
                // A lagging replica can pass the check in every tick, so this is logged once in ten seconds.
                if now < nextLagNoticeAt {
                    _ = readiness.loseTouch()
                } else {
                    nextLagNoticeAt = now + 10_000_000_000
                    loseTouch("it lacks \(shortfall.text) of group \(group.id)")
                }
            }
        }
        if readiness.isToAsk { catchUp() }
    }

    /// Checks the disks; after a failure, the node must catch up before it is ready again.
    package func followDisks(of replicas: [GroupReplica], at now: UInt64) {
        assert(core.home.isCurrentOrIdle)
        core.host.checkDisks(of: replicas, at: now)
        guard core.host.disk.failure != diskFailure else { return }
        diskFailure = core.host.disk.failure
        if let diskFailure {
            core.log.error("a disk hangs or fails", metadata: ["reason": "\(diskFailure.rawValue)"])
        } else {
            core.log.notice("the disks work again")
            loseTouch("a disk had failed")
        }
    }

    /// Marks the node as not ready until it has confirmed that its data is current.
    package func loseTouch(_ reason: String) {
        assert(core.home.isCurrentOrIdle)
        guard readiness.loseTouch(), !core.lifecycle.isStopping, !core.lifecycle.participation.isRetired else { return }
        core.log.notice("not ready until this node has caught up", metadata: ["reason": "\(reason)"])
    }

    /// Checks whether the node has caught up, by waiting for a read barrier in each group that serves requests.
    ///
    /// If the check times out, it is repeated on the next tick.
    private func catchUp() {
        let served = completeGroups.filter { core.cluster.isServing($0.id) }
        guard !core.lifecycle.isStopping, served.allSatisfy({ $0.isLeader || $0.leaderNode != nil }) else { return }
        let question = readiness.ask()
        ParallelBarriers.wait(
            for: served,
            nanoseconds: core.settings.group.requestTimeoutNanoseconds,
            on: core.host.home
        ) {
            [self] _, error in readiness.answer(question, isLevel: error == nil)
        }
    }

    /// The local replicas that their leaders report as lagging.
    private var ownShortfalls: [(group: GroupReplica, shortfall: ReplicaStandings.Shortfall)] {
        core.groups.roster.awake.compactMap { group in
            group.ownShortfall.flatMap { countsForReadiness(group) ? (group, $0) : nil }
        }
    }

    /// The text of the alarm `catching_up`.
    var behindText: String {
        let lacks = ownShortfalls.map { "group \($0.group.id) lacks \($0.shortfall.text)" }
        let indexes = core.groups.sorted.map { "group \($0.id) is at \($0.appliedIndex)" }.joined(separator: ", ")
        let text = "this node is applying the writes that it missed, and will be ready afterwards: \(indexes)"
        return lacks.isEmpty ? text : text + "; \(lacks.joined(separator: ", "))"
    }

    package var hasCaughtUp: Bool { readiness.hasCaughtUp }

    /// The nodes of other clusters that treat this node as a member; empty unless this is a single-node cluster.
    var aloneAmongOthers: [NodeID] {
        core.cluster.members.count == 1
            ? core.peers.unknownCallers.foreignNodes(now: core.clock.monotonicNanoseconds) : []
    }
}

extension ReplicaStandings.Shortfall {
    /// A description of what the replica is missing, such as "3 entries", for use after the word "lacks".
    var text: String {
        let count = entries == 1 ? "1 entry" : "\(entries) entries"
        return needsSnapshot ? "\(count) and needs a snapshot" : count
    }
}
