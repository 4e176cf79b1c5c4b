package import KVAdminModel
import KVBase
import KVController
import KVEnvironment
package import KVNodeCore
import KVPlacement
import KVReplication
import KVRouting
import Logging

/// Derives the active alarms from the node's state.
///
/// SENDABLE: touched on the home scheduler only.
package final class Alarms: @unchecked Sendable {
    private let core: NodeCore
    private let lockResolver: LockResolver
    private let clockKeeper: ClockKeeper
    private let shardMover: ShardMover
    private let placementRunner: PlacementRunner
    private let readinessWatch: ReadinessWatch
    private let standby: StandbyKeeper

    init(
        _ core: NodeCore,
        _ lockResolver: LockResolver,
        _ clockKeeper: ClockKeeper,
        _ shardMover: ShardMover,
        _ placementRunner: PlacementRunner,
        _ readinessWatch: ReadinessWatch,
        _ standby: StandbyKeeper
    ) {
        self.core = core
        self.lockResolver = lockResolver
        self.clockKeeper = clockKeeper
        self.shardMover = shardMover
        self.placementRunner = placementRunner
        self.readinessWatch = readinessWatch
        self.standby = standby
    }

    package func setHostAlarm(_ alarm: NodeAlarm, _ text: String?) {
        core.home.perform { [self] in
            switch core.health.setHostAlarm(alarm, text) {
            case .unchanged: break
            case .raised(let text):
                core.log.warning("alarm raised", metadata: ["alarm": "\(alarm.rawValue)", "reason": "\(text)"])
            case .cleared:
                core.log.notice("alarm cleared", metadata: ["alarm": "\(alarm.rawValue)"])
            }
        }
    }

    package func setHostDisks(_ disks: [NodeStatus.Disk]) {
        core.home.perform { [self] in core.health.disks = disks }
    }

    package var standingAlarms: [(alarm: NodeAlarm, text: String)] {
        var found = core.health.eventAlarms
        if !core.lifecycle.isFormed { found.append((.notFormed, core.cluster.unformedText)) }
        if let failure = core.host.disk.failure {
            let text =
                "\(failure.rawValue), so this node leaves its work to healthy nodes, if there are any: check the disk"
            found.append((.diskFailing, text))
        } else if core.lifecycle.isFormed, readinessWatch.isBehind, !core.lifecycle.isStopping,
            !core.lifecycle.participation.isRetired,
            !core.groups.sorted.contains(where: core.cluster.isLeaderless)
        {
            found.append((.catchingUp, readinessWatch.behindText))
        }
        if core.host.log.isOutOfInodes {
            let text = "the log's disk is out of inodes (see df -i), so this node accepts only deletes; "
            found.append((.logDiskFull, text + "remove a few files of other programs, or enlarge the file system"))
        } else if core.host.log.isDiskFull {
            found.append(
                (
                    .logDiskFull,
                    "the log's disk is full: this node refuses all writes except deletions. Delete keys or free up space"
                )
            )
        }
        if core.health.writeStall.isLasting, core.host.disk.failure == nil {
            let text =
                "writes are waiting for flushes or compactions on this node: check its disk, raise"
                + " storage.threads.background, or reduce the load"
            found.append((.writesStalled, text))
        }
        for (target, reason) in core.snapshots.givenUp.ordered(by: { $0.key < $1.key }) {
            let text = "the snapshot of group \(target.group) for node \(target.node) was abandoned: \(reason)"
            found.append((.snapshotGivenUp, text))
        }
        for group in core.groups.sorted {
            if core.lifecycle.isFormed, !core.lifecycle.isStopping, !core.lifecycle.participation.isRetired,
                group.stopReason == nil,
                group.quarantine == nil,
                core.cluster.isLeaderless(group)
            {
                let text =
                    "group \(group.id) has no leader that this node knows, so writes fail here: a majority of its nodes must be running and"
                    + " reach each other\(unreached(in: group))"
                found.append((.leaderless, text))
            }
            if let reason = group.quarantine {
                found.append((.replicaQuarantined, "group \(group.id) is being rebuilt on this node: \(reason)"))
            }
            if let seconds = group.commitStalledSeconds {
                let text =
                    "group \(group.id), which this node leads, has committed nothing for \(seconds) s although writes are waiting:"
                    + " run 'kvctl member transfer-leader', and check the logs of this node and its followers"
                found.append((.commitStalled, text))
            }
            for node in group.differingNodes {
                let text =
                    "group \(group.id) on node \(node) has data that differs from the majority's or this leader's: check that node's log and disk"
                found.append((.replicaQuarantined, text))
            }
            for hosted in group.tablets {
                guard let problem = hosted.tablet.problem else { continue }
                found.append((.tabletFailing, "group \(group.id) shard \(hosted.shard): \(problem)"))
            }
            for hosted in group.tablets where hosted.tablet.isCleaningPaused {
                let text =
                    "group \(group.id) shard \(hosted.shard): the disk has no room to remove the rows that a split has left;"
                    + " free up space, and cleaning resumes automatically"
                found.append((.cleaningPaused, text))
            }
            if let problem = group.adoptionProblem {
                let text = "group \(group.id) cannot take over or split a shard and will retry: \(problem)"
                found.append((.tabletFailing, text))
            }
        }
        if let text = lackOfVoters { found.append((.fewVoters, text)) }
        if let text = lastingLocks { found.append((.slotsLocked, text)) }
        for text in shardMover.moving.alarmTexts { found.append((.moveGivenUp, text)) }
        for text in clockKeeper.clockProblems { found.append((.clockBehind, text)) }
        if !readinessWatch.aloneAmongOthers.isEmpty {
            let names = readinessWatch.aloneAmongOthers.map { "\($0)" }.joined(separator: ", ")
            let text =
                "this node is a cluster by itself, but node \(names) of another cluster treats it as a member. If this node has the data that"
                + " you want, for example after a restore, stop those nodes. If this host lost its data, stop it, move its data directory"
                + " aside, start it with --join and run 'kvctl member replace \(core.settings.node) \(core.settings.node) HOST:PORT' in the other cluster"
            found.append((.aloneAmongOthers, text))
        }
        if !core.lifecycle.participation.isSuperseded {
            for text in core.peers.related.alarmTexts(now: core.clock.monotonicNanoseconds) {
                found.append((.clusterDiverged, text))
            }
        }
        for (node, original, copy) in core.peers.duplicates.copies(now: core.clock.monotonicNanoseconds) {
            let text =
                "node \(node) runs twice, at \(original) and at \(copy): a machine or its data directory was copied. The cluster uses"
                + " the first process. Stop the second, or give it an empty data directory and its own node.id"
            found.append((.nodeDuplicated, text))
        }
        return found + placementRunner.placing.alarms + standby.alarms + core.health.hostAlarms
    }

    /// Says that the groups cannot get their configured number of voters; only the leader of group 0 does.
    private var lackOfVoters: String? {
        let state = core.controller.state
        guard core.groups[.controller]?.isLeader == true, let (count, wanted) = state.lackOfVoters else { return nil }
        let site = state.standbyNodes.isEmpty ? "the cluster" : "the main site"
        let remedy =
            state.standbyNodes.isEmpty ? "" : ", or let the standby vote with 'kvctl zone standby ZONE --cancel'"
        return
            "each group should have \(wanted) voters, but \(site) has only \(count == 1 ? "1 node" : "\(count) nodes"),"
            + " so the loss of one more host can stop writes or lose them. Add hosts\(remedy)"
    }

    /// Describes the shards that one transaction round has kept locked for too long; nil if there are none.
    private var lastingLocks: String? {
        // A transaction ends within one request timeout. Allow a second timeout for a failover of the coordinator.
        let (now, allowance) = (core.clock.monotonicNanoseconds, 2 * core.settings.group.requestTimeoutNanoseconds)
        let lasting = lockResolver.lockedShards.filter { now >= $0.since + allowance }
        guard let since = lasting.map(\.since).min() else { return nil }
        let shards = lasting.map { "\($0.shard)" }.joined(separator: ", ")
        let group = core.cluster.shardMap.owner(of: .ofCoordinator).group
        return "a transaction across groups has locked slots of shard \(shards) for \((now - since) / 1_000_000_000) s,"
            + " so requests for their keys fail. Only group \(group) knows its outcome: start or reconnect a majority of"
            + " that group's nodes. If they are lost, run 'kvctl group recover \(group)'"
    }

    /// A suffix for the alarm text that lists the group's disconnected nodes.
    private func unreached(in group: GroupReplica) -> String {
        let missing = group.configuration.replicas.compactMap { group.node(of: $0) }
            .filter { $0 != core.settings.node && !core.cluster.isConnected($0) }
        return missing.isEmpty ? "" : "; not connected: node " + missing.map { "\($0)" }.joined(separator: ", ")
    }
}
