package import KVNodeCore
package import KVRouting
package import KVService

/// Builds and holds the components that keep the cluster running, and that serve its operators.
///
/// A component holds only components that were built before it, so they form no retain cycle.
package final class ControlPlane {
    package let evictionKeeper: EvictionKeeper
    package let evictionOrders: EvictionOrders
    package let replicaKeeper: ReplicaKeeper
    package let membership: Membership
    package let handshakes: Handshakes
    package let secondFounding: SecondFounding
    package let clockKeeper: ClockKeeper
    package let shardMover: ShardMover
    package let founder: ClusterFounder
    package let levelKeeper: LevelKeeper
    package let users: UserAdministration
    package let ruleChanges: RuleChanges
    package let reports: Reports
    package let leadership: LeaderTransfers
    package let reconciliation: Reconciliation
    package let placementRunner: PlacementRunner
    package let administration: Administration
    package let adminRelay: AdminRelay
    package let shardOrders: ShardOrders
    package let backups: Backups
    package let tabletJobs: TabletJobs
    package let groupRecoverer: GroupRecoverer
    package let takeovers: Takeovers
    package let recoveryParticipant: RecoveryParticipant
    package let clusterRecoverer: ClusterRecoverer
    package let readinessWatch: ReadinessWatch
    package let sleepWatch: SleepWatch
    package let standby: StandbyKeeper
    package let alarms: Alarms
    package let keyUsage: KeyUsage
    package let statusReporter: StatusReporter
    package let slowRequestReporter: SlowRequestReporter
    package let metrics: MetricsCollector
    package let overview: Overview
    package let timeline: TimelineKeeper
    package let sentinel: SentinelRunner

    package init(_ core: NodeCore, _ services: ClusterServices, _ requests: RequestPath, parts: NodeParts) {
        evictionKeeper = EvictionKeeper(core)
        evictionOrders = EvictionOrders(core, evictionKeeper)
        replicaKeeper = ReplicaKeeper(core, leftovers: parts.leftovers)
        membership = Membership(core, requests.parking)
        handshakes = Handshakes(core, membership, recovery: parts.recovery)
        secondFounding = SecondFounding(core, requests.parking)
        clockKeeper = ClockKeeper(core)
        let keptTablets = KeptTablets(core)
        shardMover = ShardMover(core, replicaKeeper, keptTablets)
        founder = ClusterFounder(core)
        levelKeeper = LevelKeeper(core)
        users = UserAdministration(core)
        ruleChanges = RuleChanges(core, users)
        reports = Reports(core, requests.router)
        let quorumCheck = QuorumCheck(core, requests.cursors, reports)
        leadership = LeaderTransfers(core, reports, quorumCheck)
        standby = StandbyKeeper(core, keptTablets, reports)
        reconciliation = Reconciliation(core, handshakes, leadership, standby)
        let memberList = MemberList(core, reports)
        placementRunner = PlacementRunner(core, reports, memberList, standby)
        administration = Administration(core, reports, quorumCheck, memberList, placementRunner)
        adminRelay = AdminRelay(core)
        shardOrders = ShardOrders(core, reports, memberList)
        backups = Backups(core)
        tabletJobs = TabletJobs(core)
        groupRecoverer = GroupRecoverer(core, shardMover)
        takeovers = Takeovers(core)
        let surveyor = Surveyor(core, groupRecoverer, shardMover, keptTablets)
        recoveryParticipant = RecoveryParticipant(core, surveyor, standby, record: parts.recovery)
        clusterRecoverer = ClusterRecoverer(core, surveyor, standby)
        readinessWatch = ReadinessWatch(core)
        sleepWatch = SleepWatch(core)
        alarms = Alarms(core, requests.lockResolver, clockKeeper, shardMover, placementRunner, readinessWatch, standby)
        keyUsage = KeyUsage(core, services, requests.router, alarms)
        statusReporter = StatusReporter(core, readinessWatch, alarms, standby)
        slowRequestReporter = SlowRequestReporter(core)
        metrics = MetricsCollector(core, requests, evictionKeeper, shardMover, placementRunner, alarms, statusReporter)
        overview = Overview(core, reports, readinessWatch, alarms, statusReporter, standby)
        timeline = TimelineKeeper(core, services, FactReader(core, reports, placementRunner, overview))
        sentinel = SentinelRunner(core, requests.contactWatch, readinessWatch)
    }
}

extension ControlPlane {
    /// The components' handlers of administrative operations.
    package var adminHandlers: [AdminHandler] {
        administration.handlers + leadership.handlers + shardOrders.handlers + placementRunner.handlers
            + groupRecoverer.handlers + clusterRecoverer.handlers + secondFounding.handlers + levelKeeper.handlers
    }
}
