import KVAdminModel
import KVBase
import KVController
import KVNode
import KVNodeCore
import KVRequests
import KVService
import KVSimulation

/// One random run that loses a site; `SitePlan` derives its layout and its course from the seed.
///
/// 1. A standby joins and catches up, while clients, an operator and perhaps the backups work.
/// 2. In some runs, faults strike both sites. When they end, the standby must catch up again.
/// 3. The main site, or a majority of it, dies or is cut off. It may run again with older or empty disks. An operator
///    recovers the cluster.
/// 4. The old nodes may return. The cluster must serve, come to rest, and hold what the preview promised.
final class SiteRun {
    static let clockOffsetMillisecondsMax = 20

    private let plan: SitePlan
    private let placed: ScriptedCluster
    private let randomness: SeededRandomness
    private let bank: SiteBank
    private let standby: StandbyWatch
    private let faults: SiteFaults
    private let admin: SiteOperator
    private var backups: SiteBackups?
    private var totals = SimulationTotals()
    /// The last recovery point that the standby reported before the sites were switched.
    private var pointBeforeSwitch: UInt64?

    private var cluster: SimulatedCluster { placed.cluster }
    private var state: ControllerState { placed.state }

    init(seed: UInt64, _ options: SimulationOptions) throws {
        plan = SitePlan(seed: seed, options)
        placed = try ScriptedCluster(seed: seed, plan.options, configure: plan.configure)
        randomness = placed.world.randomness.split()
        bank = SiteBank(placed.cluster)
        standby = StandbyWatch(placed, bank, standbyHosts: plan.standbyHosts)
        (faults, admin) = (SiteFaults(placed), SiteOperator(placed, furtherNode: plan.furtherNode))
    }

    func run() throws -> SimulationTotals {
        // The jobs and callbacks form cycles, which would keep every seed's cluster in memory.
        defer {
            cluster.network.onSend = { _, _, _ in }
            cluster.end()
        }
        do {
            try begin()
            if plan.outrunsLog { try outrunLog() }
            if plan.hasStorm { try weatherStorm() }
            let images = plan.relapse == .olderImages ? try takeImages() : [:]
            let exchange = try plan.standbySuccessor.map(beginExchange)
            let lost = try loseSite()
            exchange?.end()
            totals.sites.merge(exchange?.counts ?? [:], uniquingKeysWith: +)
            if let relapse = plan.relapse { try run(lost, from: images, relapse) }
            let (members, promise) = try recover(from: lost)
            try resume(with: members)
            try audit(promise)
            try backups?.audit(isNewCluster: promise?.preview.startsNewCluster == true, mayFork: !images.isEmpty)
        } catch let error as ServiceError {
            throw SimulationViolation("a healthy cluster serves requests", "\(error)\n\(placed.watch.summary)")
        }
        totals.runs = 1
        bank.add(to: &totals)
        for counts in [standby.counts, faults.counts, admin.counts] { totals.sites.merge(counts, uniquingKeysWith: +) }
        return totals
    }

    private func count(_ event: SiteCount, if happened: Bool = true) {
        totals.sites[event, default: 0] += happened ? 1 : 0
    }

    private func pause(upTo milliseconds: Int) throws {
        try placed.run(for: .microseconds(randomness.below(milliseconds * 1_000)))
    }

    // MARK: Before the loss

    private func begin() throws {
        placed.watch.trace("\(plan)")
        for host in cluster.hosts {
            host.clock.wallOffsetMilliseconds += UInt64(randomness.below(Self.clockOffsetMillisecondsMax))
        }
        if plan.takesBackups { backups = try SiteBackups(placed) }
        count(.backedUp, if: plan.takesBackups)
        try addStandby(plan.standbyNodes)
        standby.isIntact = { [unowned admin] in !admin.hasWipedStandbyNode }
        standby.begin()
        placed.separate(plan.standbyHosts, byRoundTrip: plan.roundTrip)
        bank.begin()
        admin.begin()
    }

    private func addStandby(_ ids: [NodeID]) throws {
        let zones = Set(ids.compactMap { cluster.settings[$0]?.zone })
        try cluster.insist("zones \(zones) are the standby", placed.wait) { [self] in
            state.zoneRoles.standby.isSuperset(of: zones)
        } order: { [self] in
            cluster.leader(of: .controller)?.node?.changePlacement(.zones(.standby(zones)), isDryRun: false) { _ in }
        }
        for id in ids {
            try placed.order {
                $0.change(.add(id, peerAddress: ScriptedCluster.address(id), staysLearner: false), completion: $1)
            }
            placed.start(id)
        }
        try placed.wait("nodes \(ids) join") { state.standbyNodes == ids }
        try standby.awaitCatchingUp()
    }

    /// Lets the operator work and the paces vary for a while, with or without faults.
    private func disturb(hasFaults: Bool, switches: Bool, mayReplace: Bool, then last: () throws -> Void) throws {
        let driver = FaultDriver(placed.world, cluster, plan.options)
        admin.isPaused = false
        if switches {
            standby.allowsVotes = true
            let patienceEnd = placed.world.now + 3_000_000_000
            // The switch is refused until the standby has caught up, so it gets as much time as that.
            let wait: ApplicationWorkload.Wait = { [self] goal, _, isDone in
                try placed.wait(goal, seconds: StandbyWatch.catchUpSecondsMax, until: isDone)
            }
            try cluster.insist("the sites switch", wait) { [self] in
                state.isStandby(plan.mainNodes[0])
            } order: { [self] in
                // A switch needs a standby that has caught up, so an operator stops other changes if it is refused.
                admin.isPaused = placed.world.now > patienceEnd
                pointBeforeSwitch = standby.reportedPoint(on: plan.standbyNodes) ?? pointBeforeSwitch
                admin.switchSites()
            }
            admin.isPaused = false
            count(.switched)
        }
        faults.varyPaces()
        if hasFaults {
            driver.begin()
            faults.strikeRepeatedly()
        }
        // A switch takes about a second, so the loss of the old site must come early.
        let pace = plan.losesOldSite ? 4 : 1
        try pause(upTo: 1_000 / pace)
        if mayReplace, randomness.chance(0.2) { admin.replaceStandbyNode() }
        try pause(upTo: 1_500 / pace)
        try last()
        placed.watch.trace("the faults end")
        admin.isPaused = true
        faults.end()
        driver.end()
        for host in cluster.hosts where !host.disk.hasCrashed { host.disk.faults.crashAt = nil }
        totals.add(driver.allTotals)
    }

    /// Keeps the data groups' logs from the standby until one is truncated, and lets that group return first.
    private func outrunLog() throws {
        admin.isPaused = true
        try placed.wait("the moves end") { state.moves.isEmpty && state.unsettledShards.isEmpty }
        try standby.awaitCatchingUp()
        let ends = standby.history.newest
        func deafen(_ groups: [GroupID], for duration: Duration) {
            for id in plan.standbyNodes {
                for group in groups { placed.deafen(id, to: group, for: duration) }
            }
        }
        var truncated: GroupID? {
            state.dataGroups.first {
                cluster.leader(of: $0)?.node?.hostedReplica(of: $0)?.firstIndex ?? 0 > ends[$0, default: 0] + 5
            }
        }
        deafen(state.dataGroups, for: .seconds(5))
        try placed.run(for: .seconds(4), inStepsOf: .milliseconds(50)) { truncated != nil }
        deafen(state.dataGroups, for: .milliseconds(700))
        if let truncated { deafen([truncated], for: .zero) }
        try pause(upTo: 1_000)
    }

    private func weatherStorm() throws {
        try disturb(hasFaults: true, switches: plan.switchesSites, mayReplace: true) {}
        bank.pauseMaxMilliseconds *= 4
        try standby.awaitCatchingUp()
        try backups?.awaitCatchingUp()
        bank.pauseMaxMilliseconds /= 4
        admin.hasWipedStandbyNode = false
        count(.caughtUp)
    }

    private func beginExchange(for successor: NodeID) throws -> StandbyExchange {
        admin.isPaused = false
        return try StandbyExchange(placed, successor: successor)
    }

    /// Copies the main site's disks, and lets the standby get later entries of every group.
    private func takeImages() throws -> [NodeID: SimulatedFileSystem] {
        admin.isPaused = true
        let images = Dictionary(uniqueKeysWithValues: plan.mainNodes.map { ($0, placed.disk(of: $0).copy()) })
        let goal = bank.acknowledgedTransfers + 10
        try placed.wait("the cluster takes transfers") { bank.acknowledgedTransfers >= goal }
        try standby.awaitCatchingUp()
        return images
    }

    /// Lets the lost main site run for a while with other disks; the standby must stay as it is.
    private func run(_ lost: [NodeID], from images: [NodeID: SimulatedFileSystem], _ relapse: SitePlan.Relapse) throws {
        guard !admin.hasWipedStandbyNode else { return }
        standby.end()
        placed.permitDataLoss()
        bank.isPaused = true
        let replicas = state.standbyNodes.compactMap { cluster.host($0).node?.hostedReplica(of: .controller) }
        standby.history.lastControllerIndex = replicas.map(\.commitIndex).max() ?? .max
        try placed.startAgain(lost, from: images)
        let (alarm, invariant): (NodeAlarm, SiteInvariant) =
            relapse == .emptyDisks ? (.foundedAgain, .foundedAgain) : (.clusterDiverged, .conflict)
        let isNamed = try placed.run(for: .seconds(20), inStepsOf: .milliseconds(50)) {
            lost.allSatisfy { cluster.host($0).node?.standingAlarms.contains { $0.alarm == alarm } == true }
        }
        try invariant.require(isNamed, placed.watch.summary)
        // The audit would find these keys in the recovered cluster.
        for number in 0..<20 {
            let isStored = (try? placed.put("ghost-\(number)", "", at: lost[0])) != nil
            try invariant.require(!isStored || relapse == .olderImages, "node \(lost[0]) writes")
        }
        try pause(upTo: 1_500)
        placed.kill(lost)
        bank.isPaused = false
        count(relapse == .emptyDisks ? .emptyDisks : .olderImages)
    }

    private func loseSite() throws -> [NodeID] {
        var lost: [NodeID] = []
        // If the only node that stays lost its disk, there would be nothing left to recover.
        let stayingCount = state.standbyNodes.count { state.nodes[$0]?.isLeaving == false }
        let mayReplace = plan.hasFaultsUntilLoss && min(stayingCount, plan.standbyNodes.count) > 1
        try disturb(
            hasFaults: plan.hasFaultsUntilLoss,
            switches: plan.switchesSites && !plan.hasStorm,
            mayReplace: mayReplace
        ) {
            // Moves and splits are short, so most losses are aimed at one.
            if randomness.chance(0.5) { admin.moveShard() }
            if randomness.chance(0.5) { admin.splitShard() }
            try pause(upTo: randomness.chance(0.5) ? 40 : 200)
            lost = chooseVictims()
            placed.watch.trace("nodes \(lost) are lost")
            cluster.network.reportsOtherClusters = true
            if plan.isCutOff { cluster.network.sever(lost) } else { placed.kill(lost) }
        }
        admin.abandonReplacing()
        bank.pauseMaxMilliseconds = 300
        count(plan.loss == .mainSite ? .mainSiteLost : .majorityLost)
        count(.oldSiteLost, if: plan.losesOldSite)
        count(.cutOff, if: plan.isCutOff)
        totals.sites[.groupAdded] = placed.watch.counts[.groupAdded]
        totals.sites[.groupRemoved] = placed.watch.counts[.groupRemoved]
        (totals.moves, totals.splits) = (
            placed.watch.counts[.shardMoved] ?? 0, state.shardMap?.ranges.splits.count ?? 0
        )
        return lost
    }

    private func chooseVictims() -> [NodeID] {
        if plan.losesOldSite { return plan.mainNodes }
        let main = Set(state.nodes.keys.filter { !state.isStandby($0) } + [plan.furtherNode].compactMap(\.self))
            .filter { $0 != plan.standbySuccessor }.sorted()
        guard plan.loss == .majority, let group = randomness.pick(state.groups.keys.sorted()) else { return main }
        let voters = state.voterNodes(of: group).filter(main.contains)
        let spared = voters.count > 2 ? randomness.pick(voters) : nil
        return spared == nil ? main : voters.filter { $0 != spared }
    }

    // MARK: The recovery

    private func recover(from lost: [NodeID]) throws -> ([NodeID], RecoveryOperator.Promise?) {
        let survivors = cluster.hosts.filter { $0.isWanted && !lost.contains($0.id) }.map(\.id)
        let recovery = RecoveryOperator(placed, standby, survivors: survivors) { [unowned self] in bringBack(lost) }
        (recovery.isStandbyIntact, recovery.keepsLaterWrites) = (!admin.hasWipedStandbyNode, plan.keepsLaterWrites)
        if plan.losesOldSite { recovery.pointBeforeSwitch = pointBeforeSwitch }
        let members = try recovery.run(lostNodesReturn: plan.oldNodesReturn == .duringRecovery)
        placed.watch.trace("nodes \(members) serve")
        totals.sites.merge(recovery.counts, uniquingKeysWith: +)
        standby.end()
        guard let promise = recovery.promise else { return (members, nil) }
        count(
            !promise.isFromStandby ? .fromVoters : promise.keepsTransactionsWhole ? .fromConsistent : .fromInconsistent
        )
        count(.duringRound, if: standby.history.hasOpenRound(at: promise.kept))
        if let kept = standby.history.controller.value(at: promise.kept[.controller] ?? 0) {
            count(.duringMove, if: !kept.moves.isEmpty || !kept.unsettledShards.isEmpty)
            count(.duringSplit, if: kept.plannedSplit != nil)
        }
        let old = lost.filter { !members.contains($0) }
        guard plan.oldNodesReturn != .never, promise.preview.startsNewCluster, !old.isEmpty else {
            return (members, promise)
        }
        bringBack(old)
        let haveStopped = try placed.run(for: .seconds(5), inStepsOf: .milliseconds(20)) {
            old.allSatisfy { cluster.host($0).node?.standingAlarms.contains { $0.alarm == .superseded } == true }
        }
        try SiteInvariant.superseded.require(haveStopped, placed.watch.summary)
        for id in old {
            try SiteInvariant.superseded.require((try? placed.put("ghost", "", at: id)) == nil, "node \(id) writes")
        }
        count(.oldSiteReturned)
        return (members, promise)
    }

    private func bringBack(_ ids: [NodeID]) {
        cluster.network.sever([])
        for id in ids { placed.start(id) }
    }

    /// Waits until the cluster takes writes, and has a standby again if it should have one.
    private func resume(with known: [NodeID]) throws {
        for host in cluster.hosts where !host.disk.hasCrashed { host.disk.faults.crashAt = nil }
        let newest = try placed.waitFor("group 0 has a leader", seconds: 20) {
            known.lazy.compactMap { self.cluster.host($0).node }.first { $0.reigns.first?.group == .controller }
        }
        let isMember = { (id: NodeID) in newest.controllerState.nodes[id]?.isLeaving == false }
        let members = cluster.hosts.filter { isMember($0.id) }.map(\.id)
        let others = cluster.hosts.map(\.id).filter { !members.contains($0) }
        placed.kill(others)
        cluster.network.sever([])
        count(
            .fromKeptTablet,
            if: newest.controllerState.arrivals.values.contains { $0.remains ?? .nothing != .nothing }
        )
        totals.addCounts(of: cluster, placed.watch.invariants)
        placed.watch.startAnew(from: newest)
        (bank.members, bank.pauseMaxMilliseconds) = (members, 60)
        for id in members where !cluster.host(id).isWanted { try readmit(id) }
        let goal = bank.acknowledgedTransfers + 3
        try placed.wait("the recovered cluster takes transfers", seconds: 30) { bank.acknowledgedTransfers >= goal }
        bank.isStopped = true
        if !state.standbyNodes.isEmpty { return try standby.awaitCatchingUp() }
        let zones = Set(members.map { cluster.settings[$0]?.zone })
        let hosts = others.filter { !zones.contains(cluster.settings[$0]?.zone) }.prefix(2)
        guard plan.rebuildsStandby, !hosts.isEmpty else { return }
        try placed.wait("the lost members are removed") { hosts.allSatisfy { state.nodes[$0] == nil } }
        for id in hosts { placed.wipe(id) }
        try addStandby(Array(hosts))
        count(.newStandby)
    }

    /// Brings back a member that the recovery has not given up.
    private func readmit(_ id: NodeID) throws {
        if !cluster.host(id).disk.exists(plan.options.dataDirectory), let old = state.nodes[id]?.incarnation {
            // One order at a time: a forced replacement that arrives late would remove the new incarnation too.
            let change = MemberChange.replace(id, by: id, peerAddress: ScriptedCluster.address(id))
            for _ in 0..<100 where state.nodes[id]?.incarnation == old {
                _ = try? placed.order { $0.change(change, completion: $1) }
                try placed.run(for: .milliseconds(100))
            }
            try placed.wait("node \(id) is replaced") { state.nodes[id]?.incarnation != old }
        }
        placed.start(id)
    }

    private func audit(_ promise: RecoveryOperator.Promise?) throws {
        try placed.waitForRest()
        try cluster.requireUnlocked(placed.wait)
        let request = ScanRequest(limit: 10_000)
        let page = try placed.ask(placed.leader(of: .controller)) { $0.scan(request, completion: $1) }.get()
        for event in try SiteAudit(bank: bank, history: standby.history, promise: promise).check(page.rows, state) {
            count(event)
        }
        try placed.checkReplicas()
    }
}
