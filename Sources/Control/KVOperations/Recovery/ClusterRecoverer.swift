package import KVAdminModel
package import KVBase
import KVController
import KVEnvironment
import KVNodeCore
import KVReplication
package import KVRequests
import KVService

/// Coordinates `kvctl cluster recover`: it surveys the survivors, and takes them through the planner's verdict.
///
/// A call starts from the survivors' stored records, so any later call can continue an interrupted one. A node that
/// is not the coordinator fails with `notLeader`, and names that node. See docs/design/recovery.md.
///
/// SENDABLE: touched on the home scheduler only.
package final class ClusterRecoverer: @unchecked Sendable {
    package typealias Completion = @Sendable (Result<ClusterRecovery, ServiceError>) -> Void

    /// How long a member must be disconnected before it counts as lost; peers redial within a second.
    private static let absenceNanosecondsMin: UInt64 = 2_000_000_000
    /// The same for a node that takes part in a recovery, and that may be opening much data.
    private static let restartNanosecondsMax: UInt64 = 30_000_000_000
    /// For this long, the preview points out that a lost node may still be restarting.
    private static let recentNanosecondsMax: UInt64 = 60_000_000_000

    private let core: NodeCore
    private let surveyor: Surveyor
    private let standby: StandbyKeeper
    private let startedAt: UInt64

    private var disconnectedAt: [NodeID: UInt64] = [:]
    /// Whether a call is giving orders to the survivors.
    private var isOrdering = false

    init(_ core: NodeCore, _ surveyor: Surveyor, _ standby: StandbyKeeper) {
        self.core = core
        self.surveyor = surveyor
        self.standby = standby
        startedAt = core.clock.monotonicNanoseconds
    }

    package func peerDisconnected(_ node: NodeID) { disconnectedAt[node] = core.clock.monotonicNanoseconds }

    /// The operator's choices next to the plan.
    package struct Choices: Sendable {
        package var needsConsistency = false
        package var acceptsLostSlots = false
        /// Whether the standby first applies its entries after the common cut, which changes the plan.
        package var keepsLaterWrites = false

        package init(needsConsistency: Bool = false, acceptsLostSlots: Bool = false, keepsLaterWrites: Bool = false) {
            (self.needsConsistency, self.acceptsLostSlots) = (needsConsistency, acceptsLostSlots)
            self.keepsLaterWrites = keepsLaterWrites
        }
    }

    /// Shows the preview or the progress, and starts the recovery if the preview has the plan `accepted`.
    package func recover(accepting accepted: String?, _ choices: Choices = Choices(), completion: @escaping Completion)
    {
        assess(completion) { [self] verdict, survivors in
            guard let accepted, let action = verdict.action else { return completion(.success(verdict.report)) }
            guard accepted == verdict.report.plan else { return completion(.failure(Self.outdated(accepted))) }
            guard verdict.report.lostSlots.isEmpty || choices.acceptsLostSlots else {
                return completion(.success(verdict.report))
            }
            if choices.needsConsistency, let reason = verdict.report.standbyInconsistency {
                let text =
                    "nothing was changed, because the standby may hold half of a transaction (\(reason)): to recover"
                    + " anyway, also send 'acceptInconsistent': true"
                return completion(.failure(ServiceError(.badRequest, text)))
            }
            if choices.keepsLaterWrites, verdict.report.groups.contains(where: { $0.laterIndex != nil }) {
                let waiting = verdict.report.at(.waiting, "waiting for the standby to apply its later writes")
                return standby.keepLaterWrites { completion(.success(waiting)) }
            }
            exclusively(completion) { [self] completion in
                switch action {
                case .propose(let commands): propose(commands, verdict.report, completion)
                case .rebuild(let rebuild): fence(rebuild.members.nodes, survivors, accepted, completion)
                }
            }
        }
    }

    private static func outdated(_ plan: String) -> ServiceError {
        ServiceError(.conflict, "plan \(plan) does not describe the survivors any more: look at a new preview")
    }

    private func exclusively(_ completion: @escaping Completion, _ body: (@escaping Completion) -> Void) {
        guard !exchange(&isOrdering, with: true) else {
            return completion(.failure(ServiceError(.unavailable, "another call is advancing the recovery; try again")))
        }
        body { [self] result in
            isOrdering = false
            completion(result)
        }
    }

    // MARK: Surveys

    /// Surveys this node and its peers; `completion` gets the result of the whole call if `next` is not reached.
    private func survey(_ completion: @escaping Completion, then next: @escaping @Sendable (Survivors) -> Void) {
        core.home.perform { [self] in
            if core.lifecycle.participation.isExcluded, let retirement = core.lifecycle.retirement {
                return completion(.failure(retirement))
            }
            let nodes = ([core.settings.node] + core.cluster.connected.keys).ordered()
            core.calls.callAll(nodes, .recoverySurvey, NodeSurvey.question) { answers in
                var surveys: [NodeSurvey] = []
                for (node, answer) in answers {
                    do { surveys.append(try NodeSurvey(decoding: answer.get())) } catch {
                        // The node may only be slow, so its replicas cannot be treated as lost.
                        return completion(.failure(Self.failure(of: node, to: "describe its replicas", error)))
                    }
                }
                next(Survivors(surveys))
            }
        }
    }

    private func assess(
        _ completion: @escaping Completion,
        then next: @escaping @Sendable (RecoveryPlanner.Verdict, Survivors) -> Void
    ) {
        survey(completion) { [self] survivors in
            let (cluster, committed) = (core.identity.cluster, survivors.nodes(where: \.record.isCommitted))
            guard committed.isEmpty else {
                let text = "waiting for \(listText("node", committed)) to restart in the new cluster"
                return completion(.success(ClusterRecovery(.underWay, text, in: cluster)))
            }
            guard let control = survivors.coordinator else {
                let text =
                    "no running node has an intact replica of group 0\(survivors.adviceOnStopped([])). Start another"
                    + " node, or restore a backup"
                return completion(.success(ClusterRecovery(.blocked, text, in: cluster)))
            }
            guard control.node == core.settings.node else {
                let text = "node \(control.node) has the newest state of group 0, and coordinates the recovery"
                return completion(.failure(ServiceError(.notLeader, text, leader: control.node)))
            }
            let hasStandby = survivors.replicas(of: .controller).contains { $0.survey.standbyIndex != nil }
            guard hasStandby, survivors.controllerLeader == nil else {
                return plan(survivors, through: control.survey.end.index, standby: nil, completion, then: next)
            }
            standby.settle { [self] in
                plan(survivors, through: control.survey.end.index, standby: $0, completion, then: next)
            }
        }
    }

    private func plan(
        _ survivors: Survivors,
        through index: LogIndex,
        standby: SettledStandby?,
        _ completion: @escaping Completion,
        then next: @escaping @Sendable (RecoveryPlanner.Verdict, Survivors) -> Void
    ) {
        surveyor.loggedState(through: index) { [self] result in
            do throws(ServiceError) {
                let state = try result.get()
                var planner = RecoveryPlanner(cluster: core.identity.cluster, state: state, survivors: survivors)
                (planner.mayReturn, planner.standby) = (recentlyAbsent(of: state, survivors), standby)
                let now = core.clock.monotonicNanoseconds
                planner.recentlyLost = Set(disconnectedAt.filter { now < $0.value + Self.recentNanosecondsMax }.keys)
                next(planner.verdict, survivors)
            } catch { completion(.failure(Self.failure(of: core.settings.node, to: "plan", error))) }
        }
    }

    private func recentlyAbsent(of state: ControllerState, _ survivors: Survivors) -> Set<NodeID> {
        let (expected, now) = (survivors.expectedNodes, core.clock.monotonicNanoseconds)
        return Set(state.nodes.keys).filter { node in
            let patience = expected.contains(node) ? Self.restartNanosecondsMax : Self.absenceNanosecondsMin
            return core.cluster.isConnected(node) || now < (disconnectedAt[node] ?? startedAt) + patience
        }
    }

    private static func failure(of node: NodeID, to task: String, _ error: any Error) -> ServiceError {
        let reason = (error as? ServiceError)?.message ?? "\(error)"
        return ServiceError(.unavailable, "node \(node) failed to \(task) (\(reason)); try again, or stop that node")
    }

    // MARK: Orders

    private func propose(_ commands: [ControllerCommand], _ report: ClusterRecovery, _ completion: @escaping Completion)
    {
        do throws(ServiceError) {
            let control = try core.controllerClient.controllerForOrders()
            guard let last = commands.last else { return completion(.success(report)) }
            commands.forEach(standby.noteOrder)
            for command in commands.dropLast() { control.proposeControl(command.encoded) }
            core.controllerClient.order(last, control) { error in
                completion(error.map { .failure($0) } ?? .success(report.at(.underWay, report.detail)))
            }
        } catch { completion(.failure(error)) }
    }

    /// Fences the survivors, and then makes the final plan, because their logs could change until now.
    private func fence(
        _ nodes: [NodeID],
        _ survivors: Survivors,
        _ accepted: String,
        _ completion: @escaping Completion
    ) {
        let ballot = survivors.nextBallot(random: core.environment.randomness.next())
        send(.fence(ballot: ballot, survivors: nodes), to: nodes, "store the fence", completion) { [self] in
            assess(completion) { [self] verdict, fenced in
                guard case .rebuild(let rebuild) = verdict.action else { return completion(.success(verdict.report)) }
                guard verdict.report.plan == accepted else { return completion(.failure(Self.outdated(accepted))) }
                let busy = rebuild.members.nodes { $0.isBusy || $0.record.ballot != ballot }
                guard busy.isEmpty else {
                    let text =
                        "waiting for \(listText("node", busy)) to finish writing; if that takes long, check the disk"
                    return completion(.success(verdict.report.at(.waiting, text)))
                }
                let random = core.environment.randomness.next()
                let lastWriteMs = verdict.report.groups.map(\.lastTimeMs).filter { $0 > 0 }.max()
                let sharedUntilMs = verdict.report.recoveryPointMs ?? lastWriteMs ?? core.host.clock.wallMilliseconds
                let cluster = fenced.successor(
                    of: core.identity.cluster,
                    for: nodes,
                    random: random,
                    sharedUntilMs: sharedUntilMs
                )
                let report = verdict.report.at(.preview, RecoveryPlanner.rebuildText)
                commit(rebuild.plan(for: cluster, ballot: ballot), report, completion)
            }
        }
    }

    private func commit(_ plan: RecoveryPlan, _ report: ClusterRecovery, _ completion: @escaping Completion) {
        send(.prepare(plan), to: plan.survivors, "store the plan", completion) { [self] in
            // One success is enough, because the other survivors follow when they meet the new cluster.
            core.calls.callAll(plan.survivors, .recoveryOrder, RecoveryOrder.commit(ballot: plan.ballot).encoded) {
                answers in
                let isCommitted = answers.contains { (try? $0.answer.get()) != nil }
                let text = isCommitted ? report.detail : "no survivor has confirmed the start of the recovery yet"
                completion(.success(report.at(isCommitted ? .underWay : .waiting, text)))
            }
        }
    }

    private func send(
        _ order: RecoveryOrder,
        to nodes: [NodeID],
        _ task: String,
        _ completion: @escaping Completion,
        then next: @escaping @Sendable () -> Void
    ) {
        core.calls.callAll(nodes, .recoveryOrder, order.encoded) { answers in
            for case (let node, .failure(let error)) in answers {
                return completion(.failure(Self.failure(of: node, to: task, error)))
            }
            next()
        }
    }

    // MARK: Cancelling

    /// Lifts the fence of all reachable nodes, if no node can have passed the point of no return.
    package func cancel(completion: @escaping Completion) {
        survey(completion) { [self] before in
            if let refusal = Self.refusalOfCancelling(before) { return completion(.failure(refusal)) }
            exclusively(completion) { [self] completion in
                // A higher ballot keeps a concurrent call from committing its plan.
                let nodes = before.nodes(where: \.record.isFenced)
                let ballot = before.nextBallot(random: core.environment.randomness.next())
                send(.fence(ballot: ballot, survivors: nodes), to: nodes, "stop the recovery", completion) { [self] in
                    let absent = Set(before.surveys.flatMap(\.record.survivors)).subtracting(before.nodes)
                    lift(ballot, of: nodes, absent: absent.ordered(), completion)
                }
            }
        }
    }

    private func lift(_ ballot: UInt64, of nodes: [NodeID], absent: [NodeID], _ completion: @escaping Completion) {
        survey(completion) { [self] survivors in
            if let refusal = Self.refusalOfCancelling(survivors) { return completion(.failure(refusal)) }
            guard survivors.surveys.allSatisfy({ [0, ballot].contains($0.record.ballot) }) else {
                return completion(
                    .failure(ServiceError(.unavailable, "another call is advancing the recovery; try again"))
                )
            }
            send(.lift(ballot: ballot), to: nodes, "lift the fence", completion) { [self] in
                var text =
                    nodes.isEmpty ? "no running node is fenced" : "lifted the fence of \(listText("node", nodes))"
                if !absent.isEmpty {
                    text += ". A node that is down keeps its fence: start \(listText("node", absent)), and cancel again"
                }
                var report = ClusterRecovery(.cancelled, text, in: core.identity.cluster)
                report.fenced = nodes.map(\.description)
                completion(.success(report))
            }
        }
    }

    private static func refusalOfCancelling(_ survivors: Survivors) -> ServiceError? {
        let remedy = "run 'kvctl cluster recover' to finish it"
        if survivors.surveys.contains(where: { $0.record.isCommitted || ($0.record.isArriving && !$0.record.isFenced) })
        {
            return ServiceError(.conflict, "the recovery is past the point of no return: \(remedy)")
        }
        guard !survivors.unaccountedNodes.isEmpty else { return nil }
        let missing = listText("node", survivors.unaccountedNodes)
        return ServiceError(
            .conflict,
            "the recovery may be past the point of no return: start \(missing), or \(remedy)"
        )
    }
}

extension ClusterRecoverer {
    var handlers: [AdminHandler] {
        [
            AdminHandler(\.recovery.preview) { _ in
                try await awaitResult { self.recover(accepting: nil, completion: $0) }
            },
            AdminHandler(\.recovery.accept) { body, call in
                guard let plan = body.plan else {
                    throw ServiceError(.badRequest, "'plan' is required: take it from GET /admin/v1/recovery")
                }
                let choices = Choices(
                    needsConsistency: body.acceptInconsistent != true,
                    acceptsLostSlots: body.acceptLostSlots == true,
                    keepsLaterWrites: body.keepLaterWrites == true
                )
                let report = try await awaitResult { self.recover(accepting: plan, choices, completion: $0) }
                if report.stage == .blocked {
                    let remedy =
                        report.lostSlots.isEmpty ? "" : ". To give up the slots, also send 'acceptLostSlots': true"
                    throw ServiceError(.conflict, report.detail + remedy)
                }
                if report.groups.isEmpty { call.noteDryRun() }
                return report
            },
            AdminHandler(\.recovery.cancel) { call in
                let report = try await awaitResult { self.cancel(completion: $0) }
                if report.stage == .blocked { throw ServiceError(.conflict, report.detail) }
                if report.fenced.isEmpty { call.noteDryRun() }
                return report
            },
        ]
    }
}
