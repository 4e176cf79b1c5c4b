import KVBase
import KVController
import KVNodeCore
import KVRaft
import KVReplication
import KVRequests
import KVShard

/// Describes this node's replicas for the coordinator of a recovery; workers read the unapplied entries.
///
/// SENDABLE: touched on the home scheduler only.
final class Surveyor: @unchecked Sendable {
    typealias Completion<Value> = @Sendable (Result<Value, ServiceError>) -> Void

    private static let pageBytes = 1 << 20

    private let core: NodeCore
    private let groupRecoverer: GroupRecoverer
    private let shardMover: ShardMover
    private let kept: KeptTablets

    init(_ core: NodeCore, _ groupRecoverer: GroupRecoverer, _ shardMover: ShardMover, _ kept: KeptTablets) {
        (self.core, self.kept) = (core, kept)
        self.groupRecoverer = groupRecoverer
        self.shardMover = shardMover
    }

    func survey(with record: RecoveryRecord, listsCopies: Bool, completion: @escaping Completion<NodeSurvey>) {
        assert(core.home.isCurrentOrIdle)
        var survey = NodeSurvey(node: core.settings.node, incarnation: core.identity.incarnation, record: record)
        survey.connected = core.cluster.connected.keys.ordered()
        survey.isBusy =
            core.controller.state.groups.keys.contains(where: core.groups.isOpening)
            || core.groups.sorted.contains { $0.stopReason == nil && !$0.hasSettledLog }
        if listsCopies { survey.copies = kept.all + standbyTablets.map(TabletCopy.init) }
        if let gate = core.host.applyGate as? CauseGate {
            (survey.conflicts, survey.pointTime) = (gate.conflicts, gate.pointTime)
        }
        survey.initialShardCount = UInt64(core.controller.state.shardMap?.ranges.initialCount ?? 0)
        var ends: [GroupID: LogIndex] = [:]
        for group in core.groups.sorted {
            survey.replicas[group.id] = appliedPart(of: group)
            // The standby may lack the causes of the entries that it has not applied.
            var end = survey.replicas[group.id]?.standbyIndex ?? core.host.log.lastIndex(group.id)
            if core.settings.plantedBugs.contains(.recoversEntryWithoutCause) { end = max(end, group.commitIndex) }
            if group.stopReason == nil, end > group.appliedIndex { ends[group.id] = end }
        }
        addTails(ends.ordered { $0.key < $1.key }[...], to: survey, completion)
    }

    /// Turns the copies that a survey lists into kept tablets, which outlast the replicas.
    func keepCopies(completion: @escaping @Sendable (_ areKept: Bool) -> Void) {
        assert(core.home.isCurrentOrIdle)
        kept.keep(standbyTablets, completion: completion)
    }

    /// A replica that does not continue its group may still have the newest copy of a shard.
    private var standbyTablets: [HostedTablet] {
        guard core.host.applyGate != nil else { return [] }
        return core.groups.data.flatMap { $0.usable($0.tablets) }
    }

    /// Computes the state of group 0 after its log through `end`.
    func loggedState(through end: LogIndex, completion: @escaping Completion<ControllerState>) {
        assert(core.home.isCurrentOrIdle)
        let first = max(core.controller.appliedIndex + 1, core.groups[.controller]?.firstIndex ?? 1)
        fold(.controller, from: first, through: end, core.controller.state, { $0.apply(logged: $1) }, completion)
    }

    private func appliedPart(of group: GroupReplica) -> ReplicaSurvey {
        var survey = ReplicaSurvey(summary: groupRecoverer.describe(group))
        let applied = group.appliedIndex
        survey.end = LogEnd(
            term: core.host.log.term(group.id, at: applied) ?? 0,
            index: applied,
            milliseconds: core.groups.shardMachine(of: group.id)?.loggedTime ?? core.controller.loggedTime
        )
        (survey.term, survey.heldIndex, survey.commitIndex) = (group.term, group.heldIndex, group.commitIndex)
        survey.controllerIndex = group.membershipStamp?.controllerIndex ?? 0
        (survey.lowestPeerReplica, survey.termStarts) = (group.lowestPeerReplica, group.termStarts)
        survey.isIntact = group.stopReason == nil && !group.isQuarantined
        survey.isServing = group.hasAppliedItsTerm && !group.mayBeReplaced
        if core.host.applyGate != nil, group.isLearner {
            (survey.standbyIndex, survey.isIntact) = (group.heldIndex, group.hasSoundData)
        }
        for hosted in group.tablets where group.id != .controller {
            survey.tablets[hosted.shard] = ReplicaSurvey.Tablet(
                epoch: hosted.presentEpoch,
                slots: hosted.tablet.mark.slots,
                isFrozen: hosted.isFrozen,
                isReleased: hosted.isReleased
            )
        }
        return survey
    }

    private func addTails(
        _ ends: ArraySlice<(key: GroupID, value: LogIndex)>,
        to survey: NodeSurvey,
        _ completion: @escaping Completion<NodeSurvey>
    ) {
        guard let (id, end) = ends.first, let applied = survey.replicas[id] else { return completion(.success(survey)) }
        let note: @Sendable (inout ReplicaSurvey, Entry) -> Void = { $0.note($1, of: id) }
        fold(id, from: applied.end.index + 1, through: end, applied, note) { [self] result in
            do throws(ServiceError) {
                var (next, replica) = (survey, try result.get())
                if let order = replica.orders.first, order.before.index < replica.commitIndex, !isHeldBack(order.entry)
                {
                    if !lacksSource(for: order.entry, in: replica) {
                        next.isBusy = next.isBusy || (replica.isIntact && replica.standbyIndex == nil)
                    } else if order.before.index == applied.end.index, let group = core.groups[id] {
                        // The replica's data is sound, even if it has given up waiting and asked for a snapshot.
                        replica.isIntact = group.stopReason == nil && group.rebuildReason == nil
                    }
                }
                next.replicas[id] = replica
                addTails(ends.dropFirst(), to: next, completion)
            } catch { completion(.failure(error)) }
        }
    }

    /// Whether an order releases a shard that its new owner has not adopted here; a fenced replica waits for the plan.
    private func isHeldBack(_ entry: ShardOrderEntry) -> Bool {
        guard case .release(let next) = entry.order else { return false }
        return shardMover.taking(entry.shard, entry.epoch, by: next) == .awaited
    }

    /// Whether an order adopts a shard whose frozen tablet is not on this node.
    private func lacksSource(for entry: ShardOrderEntry, in replica: ReplicaSurvey) -> Bool {
        guard case .adopt(let source, _, _) = entry.order, replica.tablets[entry.shard]?.epoch ?? Epoch(0) < entry.epoch
        else { return false }
        switch shardMover.source(of: entry.shard, entry.epoch, in: source) {
        case .ready, .remains: return false
        case .awaited, .late, .gone: return true
        }
    }

    private func fold<Value: Sendable>(
        _ group: GroupID,
        from first: LogIndex,
        through last: LogIndex,
        _ value: Value,
        _ add: @escaping @Sendable (inout Value, Entry) -> Void,
        _ completion: @escaping Completion<Value>
    ) {
        guard first <= last else { return completion(.success(value)) }
        core.host.log.read(group, from: first, to: last + 1, bytesMax: Self.pageBytes) { [self] result in
            switch result {
            case .success(let entries):
                var next = value
                for entry in entries { add(&next, entry) }
                fold(group, from: (entries.last?.index ?? last) + 1, through: last, next, add, completion)
            case .failure(let error):
                completion(.failure(ServiceError(.unavailable, "its log of group \(group) cannot be read: \(error)")))
            }
        }
    }
}

extension ReplicaSurvey {
    /// Extends the survey by the next entry of the log.
    fileprivate mutating func note(_ entry: Entry, of group: GroupID) {
        var time = end.milliseconds
        switch entry.kind {
        case .empty: break
        case .configuration: isChangingMembers = true
        case .commands:
            termStarts.note(entry, previousTime: time)
            time = max(time, entry.time)
            if group != .controller, let order = Order(entry.payload, after: end) { orders.append(order) }
        }
        end = LogEnd(term: entry.term, index: entry.index, milliseconds: time)
    }
}

extension ControllerState {
    /// Applies an entry of group 0's log.
    mutating func apply(logged entry: Entry) {
        // User management commands fail to decode here. Skipping them is safe, because they change no group.
        let command = try? entry.payload.withUnsafeBytes { try ControllerCommand($0) }
        if entry.kind == .commands, let command { _ = apply(command) }
    }
}
