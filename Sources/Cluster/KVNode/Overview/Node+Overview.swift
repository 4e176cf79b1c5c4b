import KVBase
import KVController
import KVReplication
package import KVService

// Describes the cluster for the console, and answers the peers that do so.

extension Node: OverviewService {
    /// A page that asks every second shows a frozen node within two.
    private static let summaryTimeoutNanoseconds: UInt64 = 700_000_000
    private static let sizeLifeNanoseconds: UInt64 = 5_000_000_000

    /// Sets the source of the numbers that only the host process knows; it is called on the home scheduler.
    ///
    /// Any thread.
    package func setProcessReader(_ read: @escaping @Sendable () -> NodeSummary.Process) {
        onHome { [self] in readProcess = read }
    }

    package func overview(knownLayout: String?, completion: @escaping @Sendable (ClusterOverview) -> Void) {
        onHome { [self] in
            let ids = Set(members.keys)
            summaries.keep(where: ids.contains)
            let peers = ids.filter { $0 != settings.node && canCall($0) }
            for peer in summaries.begin(among: Array(peers), now: clock.monotonicNanoseconds) { askForSummary(peer) }
            let answer: SummaryRounds.Waiter = { [self] in completion(describeCluster(knownLayout: knownLayout)) }
            if !summaries.hold(answer) { answer() }
        }
    }

    private func askForSummary(_ peer: NodeID) {
        call(peer, .summary, [NodeSummary.version], timeoutNanoseconds: Self.summaryTimeoutNanoseconds) {
            [self] result in
            let answer: SummaryRounds.Answer =
                switch result {
                case .success(let payload): (try? .summary(NodeSummary(decoding: payload))) ?? .refused
                case .failure(let error): error.code == .timeout ? .timedOut : .refused
                }
            for waiter in summaries.take(answer, from: peer) { waiter() }
        }
    }

    private func describeCluster(knownLayout: String?) -> ClusterOverview {
        var overview = ClusterOverview(node: settings.node)
        overview.clusterName = settings.clusterName
        overview.layoutTag = "\(identity.cluster).\(controller.appliedIndex)"
        if overview.layoutTag != knownLayout { overview.layout = layout }
        var led: [NodeID: [GroupID]] = [:]
        for group in controller.state.groups.keys.ordered() {
            if let leader = reachableLeader(of: group) { led[leader, default: []].append(group) }
        }
        overview.members = Set(members.keys).union([settings.node]).ordered().map { id in
            var member = describeMember(id)
            member.leads = led[id] ?? []
            return member
        }
        return overview
    }

    private func describeMember(_ id: NodeID) -> ClusterOverview.Member {
        let (known, stored, isOwn) = (summaries.known[id], controller.state.nodes[id], id == settings.node)
        var member = ClusterOverview.Member(
            id: id,
            contact: !isReachable(id) ? .down : known?.isSilent == true ? .silent : .up
        )
        if member.contact == .up { member.summary = isOwn ? makeSummary() : known?.summary }
        member.zone = isOwn ? settings.zone : known?.summary?.zone ?? stored?.zone ?? ""
        let addresses = isOwn ? settings.addresses : connected[id]?.addresses ?? stored?.addresses
        member.httpAddress = addresses?["http"] ?? ""
        if let stored {
            member.change =
                stored.isLeaving ? "leaving" : isAwaited(id) ? "awaited" : stored.isDraining ? "draining" : ""
        }
        return member
    }

    private var layout: ClusterOverview.Layout {
        let state = controller.state
        let groups = state.groups.sorted { $0.key < $1.key }.map { id, placements in
            func nodes(where isListed: (ControllerState.Placement) -> Bool) -> [NodeID] {
                Set(placements.values.filter(isListed).map(\.node)).ordered()
            }
            var group = ClusterOverview.Group(id: id)
            group.nodes = nodes { _ in true }
            group.voters = nodes { $0.isVoter && !$0.isArriving && !isAwaited($0.node) }
            group.arriving = nodes { $0.isArriving }
            group.leaving = nodes { $0.isLeaving }
            return group
        }
        let moves = state.moves.ordered { $0.key < $1.key }.map {
            ShardReassignment($0.key, from: shardMap.owner(of: $0.key).group, to: $0.value.target)
        }
        return ClusterOverview.Layout(groups: groups, owners: shardMap.owners.map(\.group), moves: moves)
    }

    func makeSummary(version: UInt8 = NodeSummary.version) -> NodeSummary {
        var summary = NodeSummary()
        (summary.softwareVersion, summary.zone, summary.isReady) = (settings.softwareVersion, settings.zone, isReady)
        if let readProcess { summary.process = readProcess() }
        let now = clock.monotonicNanoseconds
        if now >= summaries.ownSize.validUntil { summaries.ownSize = (usedBytes, now + Self.sizeLifeNanoseconds) }
        summary.dataBytes = summaries.ownSize.bytes
        if let disk = health.disks.first(where: { $0.place == "data" }) {
            (summary.diskFreeBytes, summary.diskSizeBytes) = (disk.freeBytes, disk.sizeBytes)
        }
        // A node with many groups repeats an alarm for each, which must not crowd out the other kinds.
        var kinds: Set<NodeAlarm> = []
        let alarms = standingAlarms.map { (isFirst: kinds.insert($0.alarm).inserted, raised: $0) }
        summary.alarms = (alarms.filter(\.isFirst) + alarms.filter { !$0.isFirst }).prefix(NodeSummary.listedMax).map {
            NodeSummary.Alarm(name: $0.raised.alarm.rawValue, text: $0.raised.text)
        }
        summary.snapshots = Array(outgoingSnapshots.prefix(NodeSummary.listedMax))
        summary.slowRequests = host.timings.slow.newestFirst.prefix(NodeSummary.slowMax).map { slow in
            var shown = NodeSummary.Slow(
                finishedAt: slow.finishedAt,
                operation: slow.served?.command ?? slow.operationText,
                key: slow.keyText,
                microseconds: slow.nanoseconds / 1_000,
                stage: slow.knownStages.max { $0.nanoseconds < $1.nanoseconds }?.name ?? ""
            )
            if version > 0 { shown.user = slow.served?.user ?? "" }
            return shown
        }
        return summary
    }
}
