import KVBase
import KVController
import KVEnvironment
import KVNodeCore
import KVReplication
package import KVService

/// Describes the cluster for the console, and gives peers this node's summary.
///
/// SENDABLE: touched on the home scheduler only.
package final class Overview: @unchecked Sendable {
    /// How long to wait for a node's summary.
    ///
    /// With this timeout, a console that polls every second shows a frozen node within two seconds.
    private static let summaryTimeoutNanoseconds: UInt64 = 700_000_000
    private static let sizeLifeNanoseconds: UInt64 = 5_000_000_000

    private let core: NodeCore
    private let reports: Reports
    private let readinessWatch: ReadinessWatch
    private let alarms: Alarms
    private let statusReporter: StatusReporter
    private let standby: StandbyKeeper

    private var summaries = SummaryPolls()
    private var readProcess: (@Sendable () -> NodeSummary.Process)?

    init(
        _ core: NodeCore,
        _ reports: Reports,
        _ readinessWatch: ReadinessWatch,
        _ alarms: Alarms,
        _ statusReporter: StatusReporter,
        _ standby: StandbyKeeper
    ) {
        self.core = core
        self.reports = reports
        self.readinessWatch = readinessWatch
        self.alarms = alarms
        self.statusReporter = statusReporter
        self.standby = standby
    }

    package func setProcessReader(_ read: @escaping @Sendable () -> NodeSummary.Process) {
        core.home.perform { [self] in readProcess = read }
    }

    package func overview(knownLayout: String?, completion: @escaping @Sendable (ClusterOverview) -> Void) {
        core.home.perform { [self] in
            let ids = Set(core.cluster.members.keys)
            summaries.keep(where: ids.contains)
            let peers = ids.filter { $0 != core.settings.node && core.cluster.isReachable($0) }
            askForSummaries(summaries.begin(among: Array(peers), now: core.clock.monotonicNanoseconds))
            let answer: SummaryPolls.Waiter = { [self] in completion(describeCluster(knownLayout: knownLayout)) }
            if !summaries.hold(answer) { answer() }
        }
    }

    private func askForSummaries(_ peers: [NodeID]) {
        guard !peers.isEmpty else { return }
        func ask(_ nodes: [NodeID], then: @escaping @Sendable (PeerAnswers) -> Void) {
            let timeout = Self.summaryTimeoutNanoseconds
            core.calls.callAll(nodes, .summary, [NodeSummary.version], timeoutNanoseconds: timeout, completion: then)
        }
        // A node may be silent only in group 0, and its summary would then say why. So it is asked, but not awaited.
        let silent = core.cluster.silentStandbyNodes
        ask(peers.filter(silent.contains)) { [self] in summaries.note($0) }
        ask(peers.filter { !silent.contains($0) }) { [self] answers in
            for waiter in summaries.end(with: answers) { waiter() }
        }
    }

    private func describeCluster(knownLayout: String?) -> ClusterOverview {
        var overview = ClusterOverview(node: core.settings.node)
        overview.clusterName = core.settings.clusterName
        overview.standby = standby.status
        overview.layoutTag = "\(core.identity.cluster).\(core.controller.appliedIndex)"
        if overview.layoutTag != knownLayout { overview.layout = layout }
        var led: [NodeID: [GroupID]] = [:]
        for group in core.controller.state.groups.keys.ordered() {
            if let leader = core.leaders.reachableLeader(of: group) { led[leader, default: []].append(group) }
        }
        overview.members = core.cluster.membersAndSelf.map { id in
            var member = describeMember(id)
            member.leads = led[id] ?? []
            return member
        }
        return overview
    }

    private func describeMember(_ id: NodeID) -> ClusterOverview.Member {
        let (known, stored, isOwn) = (summaries.known[id], core.controller.state.nodes[id], id == core.settings.node)
        var member = ClusterOverview.Member(
            id: id,
            contact: !core.cluster.isReachable(id) ? .down : known?.isSilent == true ? .silent : .up
        )
        if member.contact == .up { member.summary = isOwn ? makeSummary() : known?.summary }
        member.zone = isOwn ? core.settings.zone : known?.summary?.zone ?? stored?.zone ?? ""
        member.httpAddress = core.cluster.addresses(of: id)["http"] ?? ""
        if let stored {
            member.change =
                stored.isLeaving
                ? "leaving" : core.cluster.isAwaited(id) ? "awaited" : stored.isDraining ? "draining" : ""
        }
        return member
    }

    private var layout: ClusterOverview.Layout {
        let state = core.controller.state
        let groups = state.groups.sorted { $0.key < $1.key }.map { id, placements in
            func nodes(where isListed: (ControllerState.Placement) -> Bool) -> [NodeID] {
                Set(placements.values.filter(isListed).map(\.node)).ordered()
            }
            var group = ClusterOverview.Group(id: id)
            group.nodes = nodes { _ in true }
            group.voters = nodes { $0.isVoter && !$0.isArriving && !core.cluster.isAwaited($0.node) }
            group.arriving = nodes { $0.isArriving }
            group.leaving = nodes { $0.isLeaving }
            return group
        }
        let moves = state.moves.ordered { $0.key < $1.key }.map {
            ShardReassignment($0.key, from: core.cluster.shardMap.owner(of: $0.key).group, to: $0.value.target)
        }
        return ClusterOverview.Layout(groups: groups, owners: core.cluster.shardMap.owners.map(\.group), moves: moves)
    }

    package func makeSummary(version: UInt8 = NodeSummary.version) -> NodeSummary {
        assert(core.home.isCurrentOrIdle)
        var summary = NodeSummary()
        (summary.softwareVersion, summary.zone, summary.isReady) = (
            core.settings.softwareVersion, core.settings.zone, readinessWatch.isReady
        )
        if let readProcess { summary.process = readProcess() }
        let now = core.clock.monotonicNanoseconds
        if now >= summaries.ownSize.validUntil {
            summaries.ownSize = (reports.usedBytes, now + Self.sizeLifeNanoseconds)
        }
        summary.dataBytes = summaries.ownSize.bytes
        if let disk = core.health.disks.first(where: { $0.place == "data" }) {
            (summary.diskFreeBytes, summary.diskSizeBytes) = (disk.freeBytes, disk.sizeBytes)
        }
        // List one alarm of each kind first, so that an alarm raised for many groups does not crowd out the others.
        var kinds: Set<NodeAlarm> = []
        let ranked = alarms.standingAlarms.map { (isFirst: kinds.insert($0.alarm).inserted, raised: $0) }
        summary.alarms = (ranked.filter(\.isFirst) + ranked.filter { !$0.isFirst }).prefix(NodeSummary.listedMax).map {
            NodeSummary.Alarm(name: $0.raised.alarm.rawValue, text: $0.raised.text)
        }
        summary.snapshots = Array(statusReporter.outgoingSnapshots.prefix(NodeSummary.listedMax))
        summary.slowRequests = core.host.timings.slow.newestFirst.prefix(NodeSummary.slowMax).map { slow in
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
