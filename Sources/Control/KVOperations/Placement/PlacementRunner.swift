package import KVAdminModel
import KVBase
import KVController
import KVEnvironment
package import KVNodeCore
import KVPlacement
import KVReplication
package import KVRequests
package import KVService
import Logging

/// Runs the placement driver at the leader of group 0, and answers administrators' requests about placement.
///
/// Each run and each request begins with a new cycle of reports.
///
/// SENDABLE: touched on the home scheduler only.
package final class PlacementRunner: @unchecked Sendable {
    /// The timeout of a request for the placement status.
    ///
    /// It is long enough for the leader to finish the current cycle of reports and then collect a new one.
    private static let statusTimeoutNanoseconds: UInt64 = 2_500_000_000

    private let core: NodeCore
    private let reports: Reports
    private let memberList: MemberList
    private let standby: StandbyKeeper

    private(set) var placing = PlacementWork()

    init(_ core: NodeCore, _ reports: Reports, _ memberList: MemberList, _ standby: StandbyKeeper) {
        self.core = core
        self.reports = reports
        self.memberList = memberList
        self.standby = standby
    }

    // MARK: The driver

    package func setPlacementSettings(_ new: PlacementSettings) {
        core.home.perform { [self] in
            reports.placementSettings = new
            placing.pace.hurry()
        }
    }

    /// The inputs of the placement driver, including the latest reports from the nodes.
    private var situation: Situation {
        let now = core.clock.monotonicNanoseconds
        let observations = reports.observations(now: now)
        var situation = Situation(
            state: core.controller.state,
            observations: observations,
            settings: reports.placementSettings
        )
        situation.now = now
        situation.wallMilliseconds = core.host.clock.wallMilliseconds
        situation.clockToleranceMilliseconds = SteadyTime.slewMillisecondsMax
        situation.wrongClocks = core.host.wrongClocks
        (situation.neededStandbyNodes, situation.neededStandbyReplicas) = (standby.neededNodes, standby.neededReplicas)
        situation.plantedBugs = core.settings.plantedBugs
        return situation
    }

    /// Runs the placement driver if its next run is due; called every few ticks.
    package func drivePlacement(now: UInt64) {
        assert(core.home.isCurrentOrIdle)
        reports.noteMultiSlotRequests(now: now)
        guard core.cluster.isPlaced, let control = core.groups[.controller] else { return }
        let term = control.isLeader ? control.term : nil
        if term != placing.term {
            placing.lead(in: term)
            reports.forgetReports()
        }
        let trigger = DriverPace.Trigger(
            appliedIndex: control.appliedIndex,
            connectedCount: core.cluster.connected.count
        )
        guard control.hasAppliedItsTerm, core.lifecycle.shutdown.phase == .running,
            placing.pace.begin(trigger, now: now)
        else {
            return
        }
        reports.collectReports { [self] in
            core.controllerClient.whenControllerIsIdle { [self] in
                guard placing.term == term else { return }
                let began = core.clock.monotonicNanoseconds
                let isAtRest = runDriver()
                let now = core.clock.monotonicNanoseconds
                placing.pace.finish(isAtRest: isAtRest, tookNanoseconds: now - began, now: now)
            }
        }
    }

    /// Runs the placement driver's next steps, and returns true if the driver is idle.
    private func runDriver() -> Bool {
        guard core.lifecycle.shutdown.phase == .running, let control = try? core.controllerClient.controllerForOrders(),
            !control.isTransferring
        else {
            return false
        }
        let situation = situation
        let decision = placing.driver.decide(situation)
        placing.note(decision)
        for command in decision.commands { control.proposeControl(command.encoded) }
        for step in decision.steps {
            core.log.info("began a placement step", metadata: ["group": "\(step.group)", "reason": "\(step.text)"])
            if step.kind == .lead, let source = step.source, let target = step.target {
                requestLeadership(of: step.group, for: target, from: source)
            }
        }
        return decision.status.isAtRest
    }

    /// Suspends the driver, so that an operator's change can run first.
    func pauseDriver(until time: UInt64) { placing.pace.pause(until: time) }

    /// Asks a group's leader, which may be this node, to transfer leadership to `target`.
    ///
    /// The leader does not reply to this request.
    private func requestLeadership(of group: GroupID, for target: NodeID, from leader: NodeID) {
        core.calls.tell(leader, .leadership, LeadershipRequest(group: group, target: target).encoded)
    }

    // MARK: Administration

    /// The warning that `member add` shows if using more nodes would require dividing a group that must stay whole.
    var noteOnDividing: String? { situation.noteOnDividing }

    /// Returns the reason why the remaining nodes could not take over the data of `node` after its removal, or nil if
    /// they could.
    func refusalOfEmptying(_ node: NodeID) -> String? { situation.refusalOfEmptying(node, isRemoval: true) }

    func refusalOfReplacing(_ node: NodeID) -> String? { situation.refusalOfReplacing(node) }

    func noteOrder(_ command: ControllerCommand) { standby.noteOrder(command) }

    package func placement(completion: @escaping @Sendable (Result<ClusterPlacement, ServiceError>) -> Void) {
        core.home.perform { [self] in
            if let retirement = core.lifecycle.retirement { return completion(.failure(retirement)) }
            let leader = core.cluster.controllerLeader ?? core.settings.node
            core.calls.call(leader, .placement, [], timeoutNanoseconds: Self.statusTimeoutNanoseconds) {
                [self] answer in
                if let status = try? ClusterPlacement(decoding: answer.get()) { return completion(.success(status)) }
                reports.collectReports { [self] in completion(.success(placementWithoutDriver)) }
            }
        }
    }

    /// Answers another node's request for the placement status; fails unless this node leads group 0.
    package func describePlacement(reply: @escaping CallCompletion) {
        assert(core.home.isCurrentOrIdle)
        reports.collectReports { [self] in
            guard core.groups[.controller]?.hasAppliedItsTerm == true, core.controller.state.cluster != nil else {
                return reply(.failure(ServiceError(.notLeader, "node \(core.settings.node) does not lead group 0")))
            }
            let status = placing.driver.status(situation)
            if !status.isAtRest { placing.pace.hurry() }
            reply(.success(status.encoded))
        }
    }

    private var placementWithoutDriver: ClusterPlacement {
        var status = situation.overview
        status.driver = nil
        let text =
            "node \(core.settings.node) cannot ask the leader of group 0, which runs the driver; see 'kvctl status'"
        if status.isEnabled { status.waiting = [ClusterPlacement.Wait(.replicas, isBlocked: false, text)] }
        return status
    }

    /// Lists the zones; fails with `notLeader` if a connected peer leads group 0.
    package func zones(completion: @escaping @Sendable (Result<ClusterZones, ServiceError>) -> Void) {
        core.home.perform { [self] in
            if let retirement = core.lifecycle.retirement { return completion(.failure(retirement)) }
            if let leader = core.cluster.controllerLeader, core.cluster.isConnected(leader) {
                return completion(.failure(ServiceError(.notLeader, "node \(leader) leads group 0", leader: leader)))
            }
            reports.collectReports { [self] in
                let (present, leads) = (situation, core.groups[.controller]?.hasAppliedItsTerm == true)
                let status = leads ? placing.driver.status(present) : placementWithoutDriver
                if leads, !status.isAtRest { placing.pace.hurry() }
                completion(.success(present.zones(with: status)))
            }
        }
    }

    package func placementPlan(completion: @escaping @Sendable (Result<PlacementPlan, ServiceError>) -> Void) {
        withFreshReports(completion) { [self] _ in forecast(situation, after: [], completion) }
    }

    package func changePlacement(
        _ change: ParsedPlacementChange,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<PlacementPlan, ServiceError>) -> Void
    ) {
        if case .zones(.cancelStandby(let zones)) = change {
            return whenStandbyCanSpare(zones) { [self] in order(change, isDryRun: isDryRun, completion) }
        }
        guard case .zones(.switchSites(let main, _)) = change else {
            return order(change, isDryRun: isDryRun, completion)
        }
        withFreshReports(completion) { [self] _ throws(ServiceError) in
            let before = situation
            let commands = try commands(for: change, in: before)
            core.environment.scanners.submit { [self, driver = placing.driver] in
                if let reason = driver.refusalOfSwitch(in: before, by: commands) {
                    return completion(.failure(ServiceError(.conflict, reason)))
                }
                guard !commands.isEmpty, !before.isReversal(to: main) else {
                    return order(change, isDryRun: isDryRun, completion)
                }
                standby.awaitReadiness { [self] in order(change, isDryRun: isDryRun, readiness: $0, completion) }
            }
        }
    }

    /// Lets a command that follows a drain succeed, although the drained nodes have yet to pass their recovery point on.
    private func whenStandbyCanSpare(_ zones: Set<String>, completion: @escaping @Sendable () -> Void) {
        core.home.perform { [self] in
            let state = core.controller.state
            let leaving = state.standbyNodes.filter { zones.contains(state.nodes[$0]?.zone ?? "") }
            standby.awaitDeparture(of: leaving == state.standbyNodes ? [] : leaving, completion: completion)
        }
    }

    private func order(
        _ change: ParsedPlacementChange,
        isDryRun: Bool,
        readiness: SwitchReadiness? = nil,
        _ completion: @escaping @Sendable (Result<PlacementPlan, ServiceError>) -> Void
    ) {
        withFreshReports(completion) { [self] control throws(ServiceError) in
            var present = situation
            present.standbyShortfall = readiness.flatMap(standby.shortfall)
            let before = present
            let commands = try commands(for: change, in: before)
            guard !isDryRun, let last = commands.last else { return forecast(before, after: commands, completion) }
            core.log.notice("changing the placement", metadata: ["change": "\(change)"])
            placing.driver.endRests()
            // Wait only for the result of the last command. The commands were validated together, and group 0 has no
            // other command in progress.
            for command in commands.dropLast() { control.proposeControl(command.encoded) }
            core.controllerClient.order(last, control) { [self] error in
                if let error { return completion(.failure(error)) }
                core.home.perform { [self] in forecast(before, after: commands, completion) }
            }
        }
    }

    private func commands(
        for change: ParsedPlacementChange,
        in present: Situation
    ) throws(ServiceError) -> [ControllerCommand] {
        let commands = try present.commands(for: change)
        // Without placement, only the commands that turn it on are accepted.
        if !commands.isEmpty, !core.cluster.isPlaced, let error = memberList.refusalOfConcurrentChange(besides: nil) {
            throw error
        }
        return commands
    }

    /// Runs `body` if this node leads group 0, once new reports have arrived and no command is in progress.
    private func withFreshReports(
        _ completion: @escaping @Sendable (Result<PlacementPlan, ServiceError>) -> Void,
        _ body: @escaping @Sendable (GroupReplica) throws(ServiceError) -> Void
    ) {
        let run: @Sendable () -> Void = { [self] in
            do throws(ServiceError) { try body(core.controllerClient.controllerForOrders()) } catch {
                completion(.failure(error))
            }
        }
        core.home.perform { [self] in
            guard core.groups[.controller]?.isLeader == true else { return run() }
            reports.collectReports { [self] in core.controllerClient.whenControllerIsIdle(run) }
        }
    }

    /// Computes the plan on a worker, because a large cluster would block the home scheduler for too long.
    private func forecast(
        _ situation: Situation,
        after commands: [ControllerCommand],
        _ completion: @escaping @Sendable (Result<PlacementPlan, ServiceError>) -> Void
    ) {
        core.environment.scanners.submit { [driver = placing.driver] in
            completion(.success(driver.forecast(situation, after: commands)))
        }
    }
}

extension PlacementRunner {
    var handlers: [AdminHandler] {
        [
            AdminHandler(\.placement.status) { _ in try await awaitResult(self.placement) },
            AdminHandler(\.placement.plan) { _ in try await awaitResult(self.placementPlan) },
            AdminHandler(\.placement.change) { body, _ in try await self.change(body.parsed(), body.dryRun) },
            AdminHandler(\.zones.list) { _ in try await awaitResult(self.zones) },
            AdminHandler(\.zones.standby) { body, _ in try await self.change(.zones(body.parsed()), body.dryRun) },
            AdminHandler(\.zones.switchSites) { body, _ in try await self.change(.zones(body.parsed()), body.dryRun) },
            AdminHandler(\.zones.prefer) { body, _ in try await self.change(.zones(body.parsed()), body.dryRun) },
        ]
    }

    private func change(_ wanted: ParsedPlacementChange, _ isDryRun: Bool?) async throws -> PlacementPlan {
        try await awaitResult { changePlacement(wanted, isDryRun: isDryRun == true, completion: $0) }
    }
}
