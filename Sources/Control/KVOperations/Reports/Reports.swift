import KVBase
import KVController
import KVEnvironment
import KVNodeCore
package import KVPlacement
import KVReplication
import KVRouting
import KVService
import KVShard

/// Makes this node's report, and collects the reports of all members.
///
/// SENDABLE: touched on the home scheduler only.
package final class Reports: @unchecked Sendable {
    private static let reportTimeoutNanoseconds: UInt64 = 1_000_000_000
    /// Up to this much disk space is reserved for the log and compactions, and is not reported as capacity.
    private static let spareDiskBytesMax: UInt64 = 1 << 30
    private static let handedNanoseconds: UInt64 = 3_600_000_000_000
    /// How long a node that was unfit to lead gets no leaders back for being in a preferred zone.
    private static let steppedAwayNanoseconds: UInt64 = 60_000_000_000

    private let core: NodeCore
    private let router: Router

    /// The `placement.*` settings, which can change while the node runs.
    var placementSettings: PlacementSettings
    private var polls = ReportPolls()
    private var standbyReports = StandbyReports()
    /// When an operator last chose each group's leader.
    private var handedAt: [GroupID: UInt64] = [:]
    private var steppedAwayAt: UInt64?
    private var multiSlot: (count: UInt64, at: UInt64)?

    init(_ core: NodeCore, _ router: Router) {
        self.core = core
        self.router = router
        placementSettings = core.settings.placement
    }

    /// The newest report about a group; nil if no leader has reported lately.
    func report(of id: GroupID) -> GroupReport? {
        assert(core.home.isCurrentOrIdle)
        if let group = core.groups[id], group.isLeader { return report(asLeaderOf: group) }
        return polls.observations(now: core.clock.monotonicNanoseconds).groups[id]
    }

    /// Collects new reports if placement is on, and then calls `completion`.
    func refreshReports(then completion: @escaping @Sendable () -> Void) {
        assert(core.home.isCurrentOrIdle)
        if core.cluster.isPlaced { collectReports(then: completion) } else { completion() }
    }

    /// Asks every member for its report, and calls `completion` when all have answered or timed out.
    ///
    /// The standby's reports may be those of the previous poll.
    func collectReports(then completion: @escaping @Sendable () -> Void) {
        assert(core.home.isCurrentOrIdle)
        // A full queue means that reports are being collected continuously. The latest reports are then recent enough,
        // so call `completion` without waiting.
        guard polls.enqueue(completion) else { return completion() }
        beginPollOfReports()
    }

    private func beginPollOfReports() {
        let asked = Set(core.controller.state.nodes.keys).union([core.settings.node]).ordered()
        guard polls.begin() else { return }
        let optional = core.cluster.sites.standby.filter { !core.cluster.mayDepend(on: $0) }
        let known = standbyReports.known(among: optional, now: core.clock.monotonicNanoseconds)
        let unawaited = core.cluster.silentStandbyNodes.union(known).ordered()
        for node in unawaited where standbyReports.beginAsking(node) { askInBackground(node) }
        let awaited = asked.filter { !unawaited.contains($0) }
        core.calls.callAll(awaited, .report, [NodeReport.version], timeoutNanoseconds: Self.reportTimeoutNanoseconds) {
            [self] answers in
            var reports: [NodeID: NodeReport] = [:]
            for (node, answer) in answers { reports[node] = try? NodeReport(decoding: answer.get()) }
            let (ranges, now) = (core.controller.state.shardMap?.ranges, core.clock.monotonicNanoseconds)
            for node in awaited where optional.contains(node) {
                standbyReports.note(reports[node], from: node, now: now)
            }
            for node in unawaited where core.cluster.isConnected(node) { reports[node] = standbyReports[node] }
            let standby = core.controller.state.standbyNodes
            for waiter in polls.end(with: reports, asked: asked, standby: standby, ranges: ranges, now: now) {
                waiter()
            }
            beginPollOfReports()
        }
    }

    private func askInBackground(_ node: NodeID) {
        core.calls.call(node, .report, [NodeReport.version], timeoutNanoseconds: Self.reportTimeoutNanoseconds) {
            [self] answer in
            standbyReports.note(
                try? NodeReport(decoding: answer.get()),
                from: node,
                now: core.clock.monotonicNanoseconds
            )
        }
    }

    /// Tells the driver that an operator chose a group's leader, so that balancing leaves the group alone.
    func noteLeaderChosenByHand(of group: GroupID) { noteHandover(of: group, now: core.clock.monotonicNanoseconds) }

    /// Lets the driver move the leaders that an operator has chosen.
    func forgetLeadersChosenByHand() { handedAt = [:] }

    /// Tells the driver that this node gave up a leadership because it was unfit.
    package func noteStepAway() { steppedAwayAt = core.clock.monotonicNanoseconds }

    /// Why the latest reports forbid splitting a shard, with the remedy; nil if they allow it.
    func refusalOfSplit(_ shard: ShardID) -> String? {
        assert(core.home.isCurrentOrIdle)
        let latest = observations(now: core.clock.monotonicNanoseconds)
        return Situation(state: core.controller.state, observations: latest, settings: placementSettings)
            .refusalOfSplit(
                shard
            )
    }

    // MARK: This node's report

    /// The size of this node's tablets.
    var usedBytes: UInt64 { core.groups.sorted.reduce(0) { shardBytes(of: $1).values.reduce($0, +) } }

    package func makeReport() -> NodeReport {
        assert(core.home.isCurrentOrIdle)
        let now = core.clock.monotonicNanoseconds
        noteMultiSlotRequests(now: now)
        var report = NodeReport()
        report.zone = core.settings.zone
        report.usedBytes = usedBytes
        report.capacityBytes = capacityBytes(holding: report.usedBytes)
        report.isStopping = core.lifecycle.shutdown.phase != .running
        report.isLogFull = core.host.log.isDiskFull
        report.hasSteppedAway =
            !core.controller.state.zoneRoles.preferred.isEmpty
            && steppedAwayAt.map { now - $0 < Self.steppedAwayNanoseconds } == true
        report.stoppedGroups = core.groups.sorted.filter { $0.stopReason != nil }.map(\.id)
        report.multiSlotAgeSeconds = multiSlotAgeSeconds(now: now)
        report.handedGroups = handedGroups(now: now)
        report.groups = core.groups.sorted.filter(\.isLeader).map(self.report(asLeaderOf:))
        for group in core.groups.sorted where group.stopReason == nil {
            for hosted in group.tablets where !hosted.isReleased {
                let bytes = hosted.tablet.foreignBytes
                if bytes > 0 { report.foreignBytes[hosted.shard] = bytes }
            }
        }
        return report
    }

    /// Returns this node's storage capacity: the size of its data plus the free disk space, minus a reserve.
    ///
    /// The disk's total size would be misleading, because other programs may be using most of the disk.
    private func capacityBytes(holding used: UInt64) -> UInt64 {
        let offered = placementSettings.capacityBytes
        guard let disk = core.health.disks.first(where: { $0.place == "data" }), disk.sizeBytes > 0 else {
            return offered
        }
        let spare = min(Self.spareDiskBytesMax, disk.sizeBytes / 20, disk.freeBytes)
        return min(max(used + disk.freeBytes - spare, 1), offered == 0 ? .max : offered)
    }

    private func shardBytes(of group: GroupReplica) -> [ShardID: UInt64] {
        var sizes: [ShardID: UInt64] = [:]
        for hosted in group.tablets where group.id != .controller && !hosted.isReleased {
            let statistics = hosted.tablet.statistics
            sizes[hosted.shard] = statistics.ownBytes
        }
        return sizes
    }

    private func report(asLeaderOf group: GroupReplica) -> GroupReport {
        let (configuration, progress, shortfalls) = (group.configuration, group.progress, group.shortfalls)
        var report = GroupReport(id: group.id, leader: core.settings.node, term: group.term)
        report.servedCost = UInt64(truncatingIfNeeded: group.servedCost)
        report.logTime = group.logTime
        report.knowsStandings = shortfalls != nil
        report.shardBytes = shardBytes(of: group)
        for hosted in group.tablets where hosted.tablet.mark.flags.contains(.holdsEtcd) {
            report.keyspaceBytes[hosted.shard] = hosted.tablet.indivisibleBytes
        }
        for id in configuration.replicas {
            guard let node = group.node(of: id) else { continue }
            let role: GroupReport.Role =
                configuration.voters.contains(id) ? .voter : configuration.outgoing.contains(id) ? .outgoing : .learner
            let shortfall = shortfalls?.first { $0.replica == id }
            var replica = GroupReport.Replica(id: id, node: node, role: role)
            replica.lag = group.lastIndex - min(progress.first { $0.replica == id }?.match ?? 0, group.lastIndex)
            replica.isCaughtUp = id == group.replica || (shortfalls != nil && shortfall == nil)
            replica.isSilent = shortfall?.isSilent ?? false
            replica.needsSnapshot = shortfall?.needsSnapshot ?? false
            if replica.needsSnapshot {
                let delivery = core.snapshots.deliveries.first { $0.target.group == group.id && $0.target.node == node }
                replica.arrivedBytes = delivery?.arrivedBytes ?? 0
            }
            report.replicas.append(replica)
        }
        return report
    }

    private func noteHandover(of group: GroupID, now: UInt64) {
        handedAt = handedAt.filter { now - $0.value < Self.handedNanoseconds }
        handedAt[group] = now
    }

    private func handedGroups(now: UInt64) -> [GroupID] {
        handedAt.filter { now - $0.value < Self.handedNanoseconds }.keys.ordered()
    }

    /// Records the current time if multi-slot requests were served since the last call.
    ///
    /// Doing this periodically saves each request from reading the clock.
    func noteMultiSlotRequests(now: UInt64) {
        assert(core.home.isCurrentOrIdle)
        let count = router.multiSlotRequests.values.reduce(0, +)
        if count > multiSlot?.count ?? 0 { multiSlot = (count, now) }
    }

    private func multiSlotAgeSeconds(now: UInt64) -> UInt64? { multiSlot.map { (now - $0.at) / 1_000_000_000 } }

    /// The members' latest reports, unless they are too old.
    func observations(now: UInt64) -> Observations { polls.observations(now: now) }

    func forgetReports() { polls.forget() }
}
