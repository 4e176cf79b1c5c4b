import KVBase

/// Builds and holds the components that keep the cluster running, and that serve its operators.
///
/// A component holds only components that were built before it, so they form no retain cycle.
final class ControlPlane {
    let evictionKeeper: EvictionKeeper
    let evictionOrders: EvictionOrders
    let replicaKeeper: ReplicaKeeper
    let membership: Membership
    let handshakes: Handshakes
    let clockKeeper: ClockKeeper
    let shardMover: ShardMover
    let founder: ClusterFounder
    let users: UserAdministration
    let ruleChanges: RuleChanges
    let reports: Reports
    let leadership: Leadership
    let reconciliation: Reconciliation
    let placementRunner: PlacementRunner
    let administration: Administration
    let adminRelay: AdminRelay
    let shardOrders: ShardOrders
    let backups: Backups
    let tabletJobs: TabletJobs
    let groupRecoverer: GroupRecoverer
    let takeovers: Takeovers
    let readinessWatch: ReadinessWatch
    let sleepWatch: SleepWatch
    let alarms: Alarms
    let keyUsage: KeyUsage
    let statusReporter: StatusReporter
    let slowRequestReporter: SlowRequestReporter
    let metrics: MetricsCollector
    let overview: Overview
    let timeline: TimelineKeeper
    let sentinel: SentinelRunner

    /// `leftovers` are the groups whose directory was being created or deleted when the node stopped.
    init(_ core: NodeCore, _ services: ClusterServices, _ requests: RequestPath, leftovers: Set<GroupID>) {
        evictionKeeper = EvictionKeeper(core)
        evictionOrders = EvictionOrders(core, evictionKeeper)
        replicaKeeper = ReplicaKeeper(core, leftovers: leftovers)
        membership = Membership(core, requests.parking)
        handshakes = Handshakes(core, membership)
        clockKeeper = ClockKeeper(core)
        shardMover = ShardMover(core, replicaKeeper)
        founder = ClusterFounder(core)
        users = UserAdministration(core)
        ruleChanges = RuleChanges(core, users)
        reports = Reports(core, requests.router)
        let quorumCheck = QuorumCheck(core, requests.cursors, reports)
        leadership = Leadership(core, reports, quorumCheck)
        reconciliation = Reconciliation(core, handshakes, leadership)
        let memberList = MemberList(core, reports)
        placementRunner = PlacementRunner(core, reports, memberList)
        administration = Administration(core, reports, quorumCheck, memberList, placementRunner)
        adminRelay = AdminRelay(core)
        shardOrders = ShardOrders(core, reports, memberList)
        backups = Backups(core)
        tabletJobs = TabletJobs(core)
        groupRecoverer = GroupRecoverer(core, shardMover)
        takeovers = Takeovers(core)
        readinessWatch = ReadinessWatch(core)
        sleepWatch = SleepWatch(core)
        alarms = Alarms(core, requests.lockResolver, clockKeeper, shardMover, placementRunner, readinessWatch)
        keyUsage = KeyUsage(core, services, requests.router, alarms)
        statusReporter = StatusReporter(core, readinessWatch, alarms)
        slowRequestReporter = SlowRequestReporter(core)
        metrics = MetricsCollector(core, requests, evictionKeeper, shardMover, placementRunner, alarms, statusReporter)
        overview = Overview(core, reports, readinessWatch, alarms, statusReporter)
        timeline = TimelineKeeper(core, services, FactReader(core, reports, placementRunner, overview))
        sentinel = SentinelRunner(core, requests.contactWatch, readinessWatch)
    }
}
