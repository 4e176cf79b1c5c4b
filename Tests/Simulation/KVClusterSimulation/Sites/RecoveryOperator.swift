import KVAdminModel
import KVBase
import KVController
import KVNode
import KVOperations
import KVReplication
import KVRequests
import KVSimulation

/// An operator who runs `kvctl cluster recover` until the cluster serves, while the survivors lose power.
///
/// If a standby node has lost its disk, the operator gives up its slots; the lost nodes never help out.
final class RecoveryOperator {
    /// The data that a preview promises to keep.
    struct Promise {
        let preview: ClusterRecovery
        /// In virtual nanoseconds; a later request may have reached the recovered cluster.
        let acceptedAt: UInt64
        /// The committed entries that the preview keeps.
        var kept = SiteHistory.Cut()
        /// The recovery point in virtual time.
        var point: UInt64?
        /// Whether no data group continues from a voter.
        var isFromStandby = true
        var keepsLaterWrites = false

        var hasCommonCut: Bool {
            isFromStandby && preview.startsNewCluster && preview.standbyInconsistency == nil && keepsTransactionsWhole
                && !keepsLaterWrites
        }
        var keepsTransactionsWhole: Bool { !preview.warnings.contains { $0.contains("transaction") } }

        func isFor(any nodes: [String]) -> Bool { nodes.contains(where: preview.survivors.contains) }

        func loses(_ slot: Slot) -> Bool {
            preview.lostSlots.map { $0.split(separator: "-").compactMap { UInt16($0) } }
                .contains { ($0[0]...$0[1]).contains(slot.rawValue) }
        }
    }

    /// The accepted preview that loses most; nil if the old cluster goes on.
    private(set) var promise: Promise?
    /// The previews that were `promise` before; survivors that cannot reach each other may each have accepted one.
    private var earlierPromises: [Promise] = []
    /// The ends from which groups have continued in the old cluster; a later preview no longer shows that loss.
    private var carriedOut: [GroupID: LogIndex] = [:]
    private(set) var counts: [SiteCount: Int] = [:]
    /// Whether no standby node has lost its disk since the standby last caught up.
    var isStandbyIntact = true
    var keepsLaterWrites = false
    /// If the survivors were the standby until a switch began: their recovery point at that time, which still holds.
    var pointBeforeSwitch: UInt64?
    private unowned let placed: ScriptedCluster
    private let standby: StandbyWatch
    private let fences: FenceWatch
    private let randomness: SeededRandomness
    private let survivors: [NodeID]
    private let old: String
    /// Starts the lost nodes, and repairs their links.
    private let bringBack: () -> Void
    private var areLostNodesBack = false
    private var pointBeforeCall: UInt64?

    init(_ placed: ScriptedCluster, _ standby: StandbyWatch, survivors: [NodeID], bringBack: @escaping () -> Void) {
        (self.placed, self.standby, self.survivors, self.bringBack) = (placed, standby, survivors, bringBack)
        (randomness, old) = (placed.world.randomness.split(), placed.state.cluster?.description ?? "")
        fences = FenceWatch(placed.cluster, old: placed.state.cluster)
    }

    /// Returns the members of the cluster that serves in the end.
    func run(lostNodesReturn: Bool) throws -> [NodeID] {
        if lostNodesReturn { fences.onFirstFence = { [unowned self] in interruptByReturn() } }
        defer { fences.isEnabled = false }
        for id in survivors where randomness.chance(0.25) {
            counts[.survivorRestarted, default: 0] += 1
            placed.world.after(UInt64(randomness.below(1_500_000_000))) { [self] in cutPower(of: id) }
        }
        var (last, deadline) = ("no answer", placed.world.now + 90_000_000_000)
        while placed.world.now < deadline {
            try placed.run(for: .milliseconds(100))
            if let violation = fences.violation { throw violation }
            do {
                pointBeforeCall = standby.reportedPoint(on: survivors)
                let report = try placed.callRecovery(at: randomness.pick(survivors) ?? survivors[0])
                if report.detail != exchange(&last, with: report.detail) { placed.watch.trace("\(report)") }
                if let members = try follow(report) { return members }
            } catch let error as ServiceError { last = error.message }
        }
        throw SiteInvariant.ends.violation("\(last)\n\(placed.watch.summary)")
    }

    /// Checks the standby's promise against a preview or a refusal in the old cluster.
    private func checkTakeover(_ report: ClusterRecovery) throws {
        let running = survivors.filter { placed.cluster.host($0).node != nil }
        guard isStandbyIntact, report.cluster == old, Set(report.survivors) == Set(running.map(\.description)),
            report.startsNewCluster || report.detail.contains("backup"), promise == nil,
            running.allSatisfy({ placed.cluster.host($0).node?.control.standby.inspection != nil }),
            let point = pointBeforeCall, standby.reportedPoint(on: running) ?? 0 >= point
        else { return }
        try SiteInvariant.takesOver.require(
            report.stage == .preview && report.recoveryPointMs ?? 0 >= point,
            "the standby reports \(point), but the answer is \(report)\n\(placed.watch.summary)"
        )
    }

    private func follow(_ report: ClusterRecovery) throws -> [NodeID]? {
        try checkTakeover(report)
        try SiteInvariant.takesOver.require(pointBeforeSwitch == nil || report.lostSlots.isEmpty, "\(report)")
        let isOlderImage = report.standbyInconsistency?.contains("older disk image") == true
        try SiteInvariant.takesOver.require(!isOlderImage, "no standby node has an older disk, but \(report)")
        switch report.stage {
        case .serving:
            // A survivor that was down during the cancelling comes back with its fence.
            if report.cluster == old, survivors.map(placed.cluster.host).contains(where: fences.hasFence) { return nil }
            let members = report.survivors.compactMap { UInt64($0) }.map { NodeID($0) }
            if report.cluster == old, promise?.preview.startsNewCluster == true { promise = nil }
            if let latest = promise, !latest.isFor(any: report.survivors) {
                promise = earlierPromises.last { $0.isFor(any: report.survivors) } ?? latest
            }
            return members
        case .preview: try accept(report)
        case .blocked where !report.fenced.isEmpty && report.withoutMajority.isEmpty:
            _ = try placed.cancelRecovery(at: survivors[0])
            counts[.cancelled] = 1
        case .blocked where report.detail.contains("use it alone"): stop { !placed.state.isStandby($0.id) }
        // An intact standby has every slot, so the operator waits for its nodes to meet.
        case .blocked where report.plan != nil && isStandbyIntact && promise == nil: break
        case .blocked where report.plan != nil:
            try SiteInvariant.ends.require(
                standby.consistentNodes?.allSatisfy(survivors.contains) != true,
                "the standby is consistent, but \(report.detail)"
            )
            counts[.slotsLost] = 1
            try accept(report)
        case .blocked where report.detail.contains("stop the nodes that you want to give up"):
            // The other survivors may not know a replacement that has no data yet.
            stop { $0.node?.hostedReplica(of: .controller)?.appliedIndex == 0 }
        case .underWay where promise?.preview.startsNewCluster == false: carriedOut = promise?.kept ?? [:]
        case .blocked, .waiting, .electing, .underWay, .cancelled: break
        }
        return nil
    }

    /// Gives up some survivors, as a refusal advises.
    private func stop(where isGivenUp: (SimulatedCluster.Host) -> Bool) {
        placed.kill(survivors.map(placed.cluster.host).filter { $0.node != nil && isGivenUp($0) }.map(\.id))
    }

    private func accept(_ preview: ClusterRecovery) throws {
        if promise == nil {
            standby.end()
            placed.permitDataLoss()
            fences.begin()
            planInterruptions()
        }
        // A preview of the new cluster says nothing about the old cluster's writes.
        if preview.cluster == old, promise.map({ preview.losesNoMore(than: $0.preview) }) != true {
            if let promise { earlierPromises.append(promise) }
            promise = try promise(of: preview)
        }
        let choices = ClusterRecoverer.Choices(acceptsLostSlots: true, keepsLaterWrites: keepsLaterWrites)
        if randomness.chance(0.3) {
            counts[.doubled] = 1
            for id in survivors {
                placed.world.after(UInt64(randomness.below(10_000_000))) { [unowned placed] in
                    placed.tell(id) { $0.control.clusterRecoverer.recover(accepting: preview.plan, choices) { _ in } }
                }
            }
        }
        _ = try placed.callRecovery(at: randomness.pick(survivors) ?? survivors[0], accepting: preview.plan, choices)
    }

    private func promise(of preview: ClusterRecovery) throws -> Promise {
        var promise = Promise(preview: preview, acceptedAt: placed.world.now)
        promise.keepsLaterWrites = keepsLaterWrites
        if preview.groups.contains(where: { $0.laterIndex != nil }) { counts[.cutAtOneTime] = 1 }
        promise.point = (preview.recoveryPointMs ?? pointBeforeSwitch).map(standby.time)
        for line in preview.groups {
            guard let group = UInt32(line.id).map({ GroupID($0) }) else { continue }
            let host = line.survivor.flatMap { UInt64($0) }.map { placed.cluster.host(NodeID($0)) }
            let replica = host?.node?.hostedReplica(of: group)
            let (committed, isVoter) = (replica?.commitIndex ?? 0, replica?.isLearner == false)
            if isVoter, group != .controller { promise.isFromStandby = false }
            // Outside the standby, a log may end with entries that a later leader has replaced.
            var index = min(line.lastIndex, committed)
            if let host, let replica, replica.isLearner, host.node?.control.standby.inspection != nil {
                index = standby.history.sharedIndex(of: group, through: line.lastIndex, loggedTime: line.lastTimeMs)
                // A wrong time in the preview must not excuse the loss of entries that the replica was seen to have.
                index = max(index, min(line.lastIndex, standby.reachedIndex(of: replica, on: host.id)))
            }
            promise.kept[group] = line.losesNothing ? carriedOut[group] ?? .max : index
            if line.lastIndex < committed { counts[.droppedCommitted] = 1 }
        }
        if promise.isFromStandby, promise.keepsTransactionsWhole, let flaw = standby.history.flaw(of: promise.kept) {
            throw SiteInvariant.cut.violation("at \(promise.kept): \(flaw)")
        }
        return promise
    }

    // MARK: Interruptions

    private func planInterruptions() {
        for id in survivors where randomness.chance(0.3) {
            let host = placed.cluster.host(id)
            placed.cluster.losePower(host, inOperation: 1 + randomness.below(70)) { [self] in
                counts[.interrupted] = 1
                startLater(host)
            }
        }
    }

    /// Restarts the survivors just after the first fence, and lets the old leaders reach them again.
    private func interruptByReturn() {
        placed.world.after(UInt64(randomness.below(4_000_000))) { [self] in
            guard fences.isEnabled, !exchange(&areLostNodesBack, with: true) else { return }
            for id in survivors { cutPower(of: id) }
            bringBack()
        }
    }

    private func cutPower(of id: NodeID) {
        guard fences.isEnabled else { return }
        placed.crash(id)
        startLater(placed.cluster.host(id))
    }

    private func startLater(_ host: SimulatedCluster.Host) {
        placed.world.after(UInt64(randomness.below(400_000_000))) { [unowned placed] in placed.cluster.start(host) }
    }
}
