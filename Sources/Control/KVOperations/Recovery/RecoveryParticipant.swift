import KVBase
import KVController
import KVEnvironment
package import KVNodeCore
import KVReplication
import KVRequests
import KVStorage
package import KVTransport
import Logging

/// A survivor's part in `kvctl cluster recover`: it stores the coordinator's orders, and carries out the plan.
///
/// An order takes effect, and is answered, only once it is durable. See docs/design/recovery.md.
///
/// SENDABLE: touched on the home scheduler only.
package final class RecoveryParticipant: @unchecked Sendable {
    /// How much of the disk reserve a full disk gives up for the record and for the node's identity.
    private static let roomBytes: UInt64 = 1 << 20
    private static let retryNanoseconds: UInt64 = 1_000_000_000

    private let core: NodeCore
    private let surveyor: Surveyor
    private let standby: StandbyKeeper
    private let lostMembers: LostMembers

    private(set) var record: RecoveryRecord
    private var isWriting = false
    private var isRestartDue = false
    private var restart: (@Sendable () -> Void)?

    init(_ core: NodeCore, _ surveyor: Surveyor, _ standby: StandbyKeeper, record: RecoveryRecord) {
        self.core = core
        self.surveyor = surveyor
        self.standby = standby
        self.record = record
        lostMembers = LostMembers(core)
    }

    /// Sets the closure that stops this node and opens it again; any thread may call this.
    package func onRestartDue(_ restart: @escaping @Sendable () -> Void) {
        core.home.perform { [self] in
            self.restart = restart
            if isRestartDue { restart() }
        }
    }

    // MARK: Events

    /// Resumes the stored record; call it at the start, before the first tick or message.
    package func start() {
        assert(core.home.isCurrentOrIdle)
        lostMembers.start()
        guard !record.isEmpty, record.isCommitted || !core.settings.plantedBugs.contains(.followsOldLeaderAgain) else {
            return
        }
        follow(record, wasCommitted: false)
    }

    /// Lets the data groups run once this node has the new cluster's state of group 0.
    ///
    /// Until then, their leaders would follow the moves and memberships of the old cluster.
    package func noteControllerChange() {
        assert(core.home.isCurrentOrIdle)
        guard record.isArriving, !record.isCommitted, core.controller.appliedIndex >= record.awaitedIndex else {
            return
        }
        var next = record
        next.awaitedIndex = 0
        core.log.notice("serving in the recovered cluster", metadata: ["cluster": "\(core.identity.cluster)"])
        follow(next, wasCommitted: false)
        // If the write fails, the node merely arrives again after its next restart.
        store(next, completion: { _ in })
    }

    /// Returns whether a peer belongs to the cluster that this node's plan leads to, and then carries out that plan.
    ///
    /// The peer proves that the plan was committed, whatever this node has promised since.
    package func joins(clusterOf hello: PeerHello) -> Bool {
        assert(core.home.isCurrentOrIdle)
        guard record.plan?.cluster == hello.cluster, !core.lifecycle.participation.isExcluded else { return false }
        var next = record
        // If the write fails, the peer's next attempt to connect repeats it.
        if !exchange(&next.isCommitted, with: true) { store(next, completion: { _ in }) }
        return true
    }

    // MARK: The coordinator's calls

    package func survey(_ question: [UInt8], reply: @escaping CallCompletion) {
        assert(core.home.isCurrentOrIdle)
        // A replica that was being created when the fence arrived is not fenced yet.
        if core.lifecycle.isRecovering { fenceReplicas() }
        var shown = record
        if record.isEmpty { shown.survivors.removeAll { core.peers.seenLevels[$0] != nil } }
        surveyor.survey(with: shown, listsCopies: question == NodeSurvey.question) { reply($0.map(\.encoded)) }
    }

    package func obey(_ order: RecoveryOrder, reply: @escaping CallCompletion) throws {
        assert(core.home.isCurrentOrIdle)
        if core.lifecycle.participation.isExcluded, let retirement = core.lifecycle.retirement { throw retirement }
        let next = try record.obeying(order)
        if case .prepare(let plan) = order {
            for (id, step) in plan.steps[core.settings.node] ?? [:] where core.groups[id]?.heldIndex ?? 0 > step.end {
                throw ServiceError(.conflict, "it has applied further entries of group \(id)")
            }
            holdStandby(at: plan)
            if plan.needsKeptTablets(on: core.settings.node), next != record {
                return surveyor.keepCopies { [self] areKept in
                    guard areKept else {
                        return reply(.failure(ServiceError(.unavailable, "it cannot keep its tablets; check its disk")))
                    }
                    // Another order may have arrived meanwhile.
                    do throws(ServiceError) { store(try record.obeying(order), reply: reply) } catch {
                        reply(.failure(error))
                    }
                }
            }
        }
        store(next, reply: reply)
    }

    private func store(_ next: RecoveryRecord, reply: @escaping CallCompletion) {
        guard next != record else { return reply(.success([])) }
        store(next, completion: { reply($0.map { .failure($0) } ?? .success([])) })
    }

    // MARK: The record

    private func store(_ next: RecoveryRecord, completion: @escaping @Sendable (ServiceError?) -> Void) {
        guard !isWriting, !core.lifecycle.isStopping else {
            return completion(ServiceError(.unavailable, "it is stopping, or storing another order"))
        }
        isWriting = true
        let (fileSystem, path) = (core.environment.fileSystem, core.settings.recoveryPath)
        let storeLostMembers = next.isCommitted ? next.plan.map(lostMembers.storing) : nil
        withRoom { () throws in
            storeLostMembers?()
            if next.isEmpty {
                try fileSystem.removeDurably(path)
            } else {
                try fileSystem.replace(path, with: next.encoded)
            }
        } then: { [self] error in
            isWriting = false
            if let error {
                return completion(
                    ServiceError(.unavailable, "\(error). Check its disk, and free some space if it is full")
                )
            }
            follow(next, wasCommitted: record.isCommitted)
            completion(nil)
        }
    }

    /// Runs a job on a worker, after taking space from the reserve if the disk is full.
    private func withRoom(
        _ job: @escaping @Sendable () throws -> Void,
        then completion: @escaping PlanExecution.Completion
    ) {
        core.environment.errands.submit { [home = core.home, reserve = core.storage.shared.reserve] in
            reserve?.lend(Self.roomBytes)
            do {
                try job()
                home.execute { completion(nil) }
            } catch { home.execute { completion(error) } }
        }
    }

    private func follow(_ next: RecoveryRecord, wasCommitted: Bool) {
        if next.isFenced != core.lifecycle.isRecovering, !next.isArriving, !record.isArriving {
            core.log.warning("\(next.isFenced ? "fenced for a recovery of the cluster" : "the recovery was cancelled")")
        }
        record = next
        core.lifecycle.participation.isRecovering = !next.isEmpty
        fenceReplicas()
        holdStandby(at: next.plan)
        if let text = alarmText { core.health.raise(.recovering, text) } else { core.health.clear(.recovering) }
        if next.isCommitted, !wasCommitted, let plan = next.plan { carryOut(plan) }
        noteControllerChange()
    }

    private func fenceReplicas() {
        for group in core.groups.sorted {
            group.setFenced(record.isFenced || (record.isArriving && group.id != .controller))
        }
    }

    /// Keeps the standby replicas within a plan, even if a node that returns announces further causes.
    private func holdStandby(at plan: RecoveryPlan?) {
        standby.stop(at: plan?.steps[core.settings.node]?.mapValues(\.end) ?? [:])
    }

    private var alarmText: String? {
        if record.isCommitted { return "this node is carrying out the recovery of its cluster, and then restarts" }
        if record.isFenced {
            return
                "an unfinished recovery has fenced this node, so it serves no requests: run 'kvctl cluster recover' to"
                + " finish the recovery, or 'kvctl cluster recover --cancel'"
        }
        guard record.isArriving else { return nil }
        return "this node has entered the recovered cluster, and waits for the leader of group 0. If that takes long,"
            + " start the other survivors, or run 'kvctl cluster recover' again"
    }

    // MARK: Carrying out

    private func carryOut(_ plan: RecoveryPlan) {
        core.log.warning("carrying out the recovery of the cluster", metadata: ["cluster": "\(plan.cluster)"])
        for group in core.groups.sorted { group.logCommit() }
        core.host.submitWork()
        for group in core.groups.sorted { group.stop("the node is entering a recovered cluster") }
        withRoom {
        } then: { [self] _ in
            guard !core.lifecycle.isStopping else { return }
            PlanExecution(core: core, plan: plan).run { [self] error in
                if let error { return retry(plan, after: error) }
                isRestartDue = true
                restart?()
            }
        }
    }

    private func retry(_ plan: RecoveryPlan, after error: any Error) {
        let text =
            "this node cannot carry out the recovery, and keeps trying: \(error). Check its disk and restart it, or stop"
            + " it and run 'kvctl cluster recover' again"
        core.health.raise(.recovering, text)
        core.log.error("\(text)")
        _ = core.home.schedule(afterNanoseconds: Self.retryNanoseconds) { [weak self] in
            if let self, !core.lifecycle.isStopping { carryOut(plan) }
        }
    }
}

extension RecoveryPlan {
    fileprivate func needsKeptTablets(on node: NodeID) -> Bool {
        guard let last = commands.last,
            case .clusterRecovered(let layout) = try? last.withUnsafeBytes({ try ControllerCommand($0) })
        else { return false }
        return layout.remains.contains { shard, remains in
            remains != .nothing && layout.owners[shard].flatMap { layout.groups[$0.group] }?.node == node
        }
    }
}
