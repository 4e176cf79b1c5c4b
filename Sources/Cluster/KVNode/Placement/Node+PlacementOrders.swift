package import KVAdminModel
import KVBase
import KVController
import KVPlacement
import KVReplication
package import KVRequests
package import KVService

// Answers administrators' questions and orders about placement. Each one begins with a new round of reports.

extension Node: PlacementAdministration {
    /// The leader may have to wait for two rounds of reports.
    private static let statusTimeoutNanoseconds: UInt64 = 2_500_000_000

    /// The warning for `member add` if the cluster cannot grow without dividing a group that must stay whole.
    var noteOnDividing: String? { situation.noteOnDividing }

    /// Why the other nodes cannot take the data of a node that is to be removed; nil if they can.
    func refusalOfEmptying(_ node: NodeID) -> String? { situation.refusalOfEmptying(node, isRemoval: true) }

    package func placement(completion: @escaping @Sendable (Result<ClusterPlacement, ServiceError>) -> Void) {
        onHome { [self] in
            if let retirement { return completion(.failure(retirement)) }
            let leader = controllerLeader ?? settings.node
            call(leader, .placement, [], timeoutNanoseconds: Self.statusTimeoutNanoseconds) { [self] answer in
                if let status = try? ClusterPlacement(decoding: answer.get()) { return completion(.success(status)) }
                collectReports { [self] in completion(.success(placementWithoutDriver)) }
            }
        }
    }

    /// As leader of group 0, tells another node the status of placement.
    func describePlacement(reply: @escaping CallCompletion) {
        collectReports { [self] in
            guard groups[.controller]?.hasAppliedItsTerm == true, controller.state.cluster != nil else {
                return reply(.failure(ServiceError(.notLeader, "node \(settings.node) does not lead group 0")))
            }
            let status = placing.driver.status(situation)
            if !status.isAtRest { placing.pace.hurry() }
            reply(.success(withOlderNodes(status).encoded))
        }
    }

    private var placementWithoutDriver: ClusterPlacement {
        var status = withOlderNodes(situation.overview)
        status.driver = nil
        let text = "node \(settings.node) cannot ask the leader of group 0, which runs the driver; see 'kvctl status'"
        if status.isEnabled { status.waiting = [ClusterPlacement.Wait(.replicas, isBlocked: false, text)] }
        return status
    }

    /// Nodes of an older release send no reports, although they are reachable.
    private func withOlderNodes(_ reported: ClusterPlacement) -> ClusterPlacement {
        var status = reported
        let ids = status.nodes.map { NodeID(reported: $0.id) }
        for (index, id) in ids.enumerated() where isConnected(id) && !canCall(id) {
            status.nodes[index].isReachable = true
        }
        return status
    }

    package func placementPlan(completion: @escaping @Sendable (Result<PlacementPlan, ServiceError>) -> Void) {
        withFreshReports(completion) { [self] _ in forecast(situation, after: [], completion) }
    }

    package func changePlacement(
        _ change: PlacementChange,
        isDryRun: Bool,
        completion: @escaping @Sendable (Result<PlacementPlan, ServiceError>) -> Void
    ) {
        withFreshReports(completion) { [self] control throws(ServiceError) in
            let before = situation
            let commands = try commands(for: change, in: before)
            guard !isDryRun, let last = commands.last else { return forecast(before, after: commands, completion) }
            log.notice("changing the placement", metadata: ["change": "\(change)"])
            placing.driver.endRests()
            // Group 0 is idle and the commands were checked together, so the outcome of the last one stands for all.
            for command in commands.dropLast() { control.proposeControl(command.encoded) }
            order(last, control) { [self] error in
                if let error { return completion(.failure(error)) }
                onHome { [self] in forecast(before, after: commands, completion) }
            }
        }
    }

    private func commands(
        for change: PlacementChange,
        in present: Situation
    ) throws(ServiceError) -> [ControllerCommand] {
        guard case .turnOn = change, !isPlaced else { return try present.commands(for: change) }
        if let error = refusalOfConcurrentChange(besides: nil) { throw error }
        let rise = try rise(to: PlacementPolicy.featureLevel, for: "placement")
        var raised = present
        _ = raised.state.apply(rise)
        return try [rise] + raised.commands(for: change)
    }

    /// Runs `body` if this node leads group 0, once new reports have arrived and no command is in progress.
    private func withFreshReports(
        _ completion: @escaping @Sendable (Result<PlacementPlan, ServiceError>) -> Void,
        _ body: @escaping @Sendable (GroupReplica) throws(ServiceError) -> Void
    ) {
        let run: @Sendable () -> Void = { [self] in
            do throws(ServiceError) { try body(controllerForOrders()) } catch { completion(.failure(error)) }
        }
        onHome { [self] in
            guard groups[.controller]?.isLeader == true else { return run() }
            collectReports { [self] in whenControllerIsIdle(run) }
        }
    }

    /// The forecast of a large cluster takes too long for the home scheduler.
    private func forecast(
        _ situation: Situation,
        after commands: [ControllerCommand],
        _ completion: @escaping @Sendable (Result<PlacementPlan, ServiceError>) -> Void
    ) {
        environment.scanners.submit { [driver = placing.driver] in
            completion(.success(driver.forecast(situation, after: commands)))
        }
    }
}
