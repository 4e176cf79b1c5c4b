import KVBase
import KVController
import KVPlacement
import KVRaft
import KVReplication
import KVRequests
import KVStorage

// Makes this node's report, and collects the reports of all members.

extension Node {
    private static let reportTimeoutNanoseconds: UInt64 = 1_000_000_000
    /// The most disk space that is left out of the capacity, for the log and for compactions.
    private static let spareDiskBytesMax: UInt64 = 1 << 30

    /// The newest report about a group; nil if no leader has reported lately.
    func report(of id: GroupID) -> GroupReport? {
        if let group = groups[id], group.isLeader { return report(asLeaderOf: group) }
        return placing.reports.observations(now: clock.monotonicNanoseconds).groups[id]
    }

    /// Collects new reports if placement is on, and then calls `completion`.
    func refreshReports(then completion: @escaping @Sendable () -> Void) {
        if isPlaced { collectReports(then: completion) } else { completion() }
    }

    /// Asks every member for its report, and calls `completion` when all have answered or timed out.
    func collectReports(then completion: @escaping @Sendable () -> Void) {
        // With that many callers, the last round is recent.
        guard placing.reports.enqueue(completion) else { return completion() }
        beginRoundOfReports()
    }

    private func beginRoundOfReports() {
        let asked = Set(controller.state.nodes.keys).union([settings.node]).ordered()
        guard placing.reports.begin(asking: asked) else { return }
        for node in asked {
            call(node, .report, [], timeoutNanoseconds: Self.reportTimeoutNanoseconds) { [self] answer in
                let report = try? NodeReport(decoding: answer.get())
                guard let waiters = placing.reports.take(report, from: node, now: clock.monotonicNanoseconds) else {
                    return
                }
                for waiter in waiters { waiter() }
                beginRoundOfReports()
            }
        }
    }

    /// Tells the driver that an operator chose a group's leader, so that balancing leaves the group alone.
    func noteLeaderChosenByHand(of group: GroupID) { placing.noteHandover(of: group, now: clock.monotonicNanoseconds) }

    // MARK: This node's report

    /// The size of this node's tablets.
    var usedBytes: UInt64 { sortedGroups.reduce(0) { shardBytes(of: $1).values.reduce($0, +) } }

    func makeReport() -> NodeReport {
        let now = clock.monotonicNanoseconds
        placing.noteMultiSlotRequests(remote.multiSlotRequests, now: now)
        var report = NodeReport()
        report.zone = settings.zone
        report.usedBytes = usedBytes
        report.capacityBytes = capacityBytes(holding: report.usedBytes)
        report.isStopping = shutdown.phase != .running
        report.isLogFull = host.log.isDiskFull
        report.stoppedGroups = sortedGroups.filter { $0.stopReason != nil }.map(\.id)
        report.multiSlotAgeSeconds = placing.multiSlotAgeSeconds(now: now)
        report.handedGroups = placing.handedGroups(now: now)
        report.groups = sortedGroups.filter(\.isLeader).map(self.report(asLeaderOf:))
        return report
    }

    /// The files of other programs are left out, so a large disk that is mostly in use still takes a little data.
    private func capacityBytes(holding used: UInt64) -> UInt64 {
        let offered = placing.settings.capacityBytes
        guard let disk = health.disks.first(where: { $0.place == "data" }), disk.sizeBytes > 0 else {
            return offered
        }
        let spare = min(Self.spareDiskBytesMax, disk.sizeBytes / 20, disk.freeBytes)
        return min(max(used + disk.freeBytes - spare, 1), offered == 0 ? .max : offered)
    }

    private func shardBytes(of group: GroupReplica) -> [ShardID: UInt64] {
        var sizes: [ShardID: UInt64] = [:]
        for hosted in group.tablets where group.id != .controller && !hosted.isReleased {
            let statistics = hosted.tablet.statistics
            sizes[hosted.shard] = statistics.bytesPerLevel.reduce(UInt64(statistics.activeMemtableBytes), +)
        }
        return sizes
    }

    private func report(asLeaderOf group: GroupReplica) -> GroupReport {
        let (configuration, progress, shortfalls) = (group.configuration, group.progress, group.shortfalls)
        var report = GroupReport(id: group.id, leader: settings.node, term: group.term)
        report.logTime = group.logTime
        report.knowsStandings = shortfalls != nil
        report.shardBytes = shardBytes(of: group)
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
                let delivery = snapshots.deliveries.first { $0.target.group == group.id && $0.target.node == node }
                replica.arrivedBytes = delivery?.arrivedBytes ?? 0
            }
            report.replicas.append(replica)
        }
        return report
    }
}
