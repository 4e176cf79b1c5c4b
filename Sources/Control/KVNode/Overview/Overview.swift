import KVBase
import KVController
import KVEnvironment
import KVReplication
import KVService

/// Describes the cluster for the console, and gives peers this node's summary.
///
/// SENDABLE: touched on the home scheduler only.
final class Overview: @unchecked Sendable {
    /// How long to wait for a node's summary.
    ///
    /// With this timeout, a console that polls every second shows a frozen node within two seconds.
    private static let summaryTimeoutNanoseconds: UInt64 = 700_000_000
    private static let sizeLifeNanoseconds: UInt64 = 5_000_000_000

    private let settings: NodeSettings
    private let identity: NodeIdentity
    private let home: any Scheduler
    private let clock: any Clock
    private let host: GroupHost
    private let controller: ControllerStateMachine
    private let health: HealthReports
    private let cluster: ClusterView
    private let calls: PeerCalls
    private let leaders: LeaderDirectory
    private let reports: Reports
    private let readinessWatch: ReadinessWatch
    private let alarms: Alarms
    private let statusReporter: StatusReporter

    private var summaries = SummaryRounds()
    private var readProcess: (@Sendable () -> NodeSummary.Process)?

    init(
        _ context: NodeContext,
        _ host: GroupHost,
        _ controller: ControllerStateMachine,
        _ health: HealthReports,
        _ cluster: ClusterView,
        _ calls: PeerCalls,
        _ leaders: LeaderDirectory,
        _ reports: Reports,
        _ readinessWatch: ReadinessWatch,
        _ alarms: Alarms,
        _ statusReporter: StatusReporter
    ) {
        settings = context.settings
        identity = context.identity
        home = context.home
        clock = context.clock
        self.host = host
        self.controller = controller
        self.health = health
        self.cluster = cluster
        self.calls = calls
        self.leaders = leaders
        self.reports = reports
        self.readinessWatch = readinessWatch
        self.alarms = alarms
        self.statusReporter = statusReporter
    }

    func setProcessReader(_ read: @escaping @Sendable () -> NodeSummary.Process) {
        home.perform { [self] in readProcess = read }
    }

    func overview(knownLayout: String?, completion: @escaping @Sendable (ClusterOverview) -> Void) {
        home.perform { [self] in
            let ids = Set(cluster.members.keys)
            summaries.keep(where: ids.contains)
            let peers = ids.filter { $0 != settings.node && calls.canCall($0) }
            for peer in summaries.begin(among: Array(peers), now: clock.monotonicNanoseconds) { askForSummary(peer) }
            let answer: SummaryRounds.Waiter = { [self] in completion(describeCluster(knownLayout: knownLayout)) }
            if !summaries.hold(answer) { answer() }
        }
    }

    private func askForSummary(_ peer: NodeID) {
        calls.call(peer, .summary, [NodeSummary.version], timeoutNanoseconds: Self.summaryTimeoutNanoseconds) {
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
            if let leader = leaders.reachableLeader(of: group) { led[leader, default: []].append(group) }
        }
        overview.members = Set(cluster.members.keys).union([settings.node]).ordered().map { id in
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
            contact: !cluster.isReachable(id) ? .down : known?.isSilent == true ? .silent : .up
        )
        if member.contact == .up { member.summary = isOwn ? makeSummary() : known?.summary }
        member.zone = isOwn ? settings.zone : known?.summary?.zone ?? stored?.zone ?? ""
        member.httpAddress = cluster.addresses(of: id)["http"] ?? ""
        if let stored {
            member.change =
                stored.isLeaving ? "leaving" : cluster.isAwaited(id) ? "awaited" : stored.isDraining ? "draining" : ""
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
            group.voters = nodes { $0.isVoter && !$0.isArriving && !cluster.isAwaited($0.node) }
            group.arriving = nodes { $0.isArriving }
            group.leaving = nodes { $0.isLeaving }
            return group
        }
        let moves = state.moves.ordered { $0.key < $1.key }.map {
            ShardReassignment($0.key, from: cluster.shardMap.owner(of: $0.key).group, to: $0.value.target)
        }
        return ClusterOverview.Layout(groups: groups, owners: cluster.shardMap.owners.map(\.group), moves: moves)
    }

    func makeSummary(version: UInt8 = NodeSummary.version) -> NodeSummary {
        var summary = NodeSummary()
        (summary.softwareVersion, summary.zone, summary.isReady) = (
            settings.softwareVersion, settings.zone, readinessWatch.isReady
        )
        if let readProcess { summary.process = readProcess() }
        let now = clock.monotonicNanoseconds
        if now >= summaries.ownSize.validUntil {
            summaries.ownSize = (reports.usedBytes, now + Self.sizeLifeNanoseconds)
        }
        summary.dataBytes = summaries.ownSize.bytes
        if let disk = health.disks.first(where: { $0.place == "data" }) {
            (summary.diskFreeBytes, summary.diskSizeBytes) = (disk.freeBytes, disk.sizeBytes)
        }
        // List one alarm of each kind first, so that an alarm raised for many groups does not crowd out the others.
        var kinds: Set<NodeAlarm> = []
        let ranked = alarms.standingAlarms.map { (isFirst: kinds.insert($0.alarm).inserted, raised: $0) }
        summary.alarms = (ranked.filter(\.isFirst) + ranked.filter { !$0.isFirst }).prefix(NodeSummary.listedMax).map {
            NodeSummary.Alarm(name: $0.raised.alarm.rawValue, text: $0.raised.text)
        }
        summary.snapshots = Array(statusReporter.outgoingSnapshots.prefix(NodeSummary.listedMax))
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
