package import KVBase
import KVController
import KVEnvironment
import KVNodeCore
package import KVReplication
import KVRequests
import KVStorage
import Logging

/// Carries out the moves and splits of shards that group 0 has planned.
///
/// - The source group's leader freezes the shard, resumes it if the move is aborted, and finally releases its data.
/// - The target group's leader has its replicas adopt the shard.
/// - Group 0 changes the owner or aborts the move.
/// - For a split, the owner's leader logs one entry, and then reports to group 0.
///
/// Only timers are kept in memory between steps, so any leader can resume a move. The decision to finish or abort takes
/// effect when group 0 has logged it. See docs/design/core.md, "Moving shards".
///
/// With placement off, the leader of group 0 decides, based on its local replicas of both groups. With placement on, it
/// may not have those replicas. The source's leader then decides, and the target's leader reports when the move has
/// settled. The leader of group 0 only aborts a move if the source does not report in time.
///
/// SENDABLE: touched on the home scheduler only.
package final class ShardMover: @unchecked Sendable {
    private let core: NodeCore
    private let replicaKeeper: ReplicaKeeper
    private let kept: KeptTablets

    private(set) var moving: MovingShards

    init(_ core: NodeCore, _ replicaKeeper: ReplicaKeeper, _ kept: KeptTablets) {
        (self.core, self.kept) = (core, kept)
        self.replicaKeeper = replicaKeeper
        moving = MovingShards(frozenNanosecondsMax: core.settings.moveFreezeNanosecondsMax)
    }

    // MARK: Moves

    /// Takes the next step of each move; called on every tick, and cheap if nothing moves.
    package func pursueMoves(isTimeToLook: Bool) {
        assert(core.home.isCurrentOrIdle)
        if isTimeToLook {
            replicaKeeper.syncGroups()
            if core.host.discardGate == nil { kept.remove(neededBefore: .max) }
            moving.expireAlarms(now: core.clock.monotonicNanoseconds)
        }
        guard core.groups.mayHaveMovingShards || isTimeToLook, core.lifecycle.isFormed, !core.lifecycle.isStopping
        else { return }
        let state = core.controller.state
        guard state.hasMoves, let map = state.shardMap else {
            return noteMoves(areRunning: false)
        }
        let isPlaced = state.placement != nil
        let owned = Dictionary(grouping: (0..<map.shardCount).map { ShardID(UInt32($0)) }) { map.owner(of: $0).group }
        let open = state.movingShards + state.unsettledShards
        let awaitingAgreement = Set(open.map { map.owner(of: $0).group })
        var isBusy = !open.isEmpty
        for group in core.groups.sorted where group.id != .controller {
            if pursueMoves(of: group, owning: owned[group.id] ?? [], map) { isBusy = true }
            if isPlaced ? awaitingAgreement.contains(group.id) : isBusy { group.compareSoon() }
        }
        judgeMoves(state, map)
        if reportSplit(map) { isBusy = true }
        noteMoves(areRunning: isBusy)
    }

    private func noteMoves(areRunning: Bool) {
        core.groups.mayHaveMovingShards = areRunning
        // Report the end of all moves only after group 0's log is fully applied, because until then this node may not
        // know every move.
        guard !areRunning, let control = core.groups[.controller], control.appliedIndex == control.lastIndex else {
            return
        }
        for group in core.groups.sorted { group.movesHaveEnded() }
    }

    /// Proposes at most one step if this node leads the group; returns whether the group has a step left.
    private func pursueMoves(of group: GroupReplica, owning owned: [ShardID], _ map: ShardMap) -> Bool {
        let state = core.controller.state
        var mayPropose = group.hasAppliedItsTerm && !group.isTransferring && !group.hasControlInFlight
        var hasStep = false
        for shard in Set(owned).union(group.tablets.filter { !$0.isReleased }.map(\.shard)).ordered() {
            let tablet = group.tablet(of: shard)
            let holding = tablet.map {
                ShardHolding(epoch: $0.presentEpoch, isFrozen: $0.isFrozen, isReleased: $0.isReleased)
            }
            guard let next = state.course(of: shard, in: group.id, holding: holding, isSafe: true) else { continue }
            hasStep = true
            if case .freeze(let epoch) = next, let tablet {
                // Delay the freeze while writes are waiting for storage to catch up. Those writes were accepted before
                // the move, and should finish first.
                guard isFlushed(tablet, group, ahead: epoch), !group.isStorageBehind else { continue }
                // Keep the shard unfrozen, and therefore available, until the target group has a leader.
                if state.placement != nil, let move = state.moves[shard], !canReceiveShard(move.target) { continue }
            }
            // A split hard-links the tablet's SSTables, which requires a flush. Do not propose the split while storage
            // is behind or full, because the group would stall until that flush can finish.
            if case .split(_, let epoch, isRepeat: false) = next, let tablet {
                guard isFlushed(tablet, group, ahead: epoch), !group.isStorageBehind, !group.refusesWrites else {
                    continue
                }
            }
            if mayPropose, propose(next, shard, group, owner: map.owner(of: shard).group) { mayPropose = false }
        }
        return hasStep
    }

    /// Proposes the next step for a shard; returns whether it did.
    private func propose(_ next: ShardCourse, _ shard: ShardID, _ group: GroupReplica, owner: GroupID) -> Bool {
        switch next {
        case .freeze(let epoch):
            if owner != group.id, group.proposeUnlocking(outdated: shard) { return true }
            guard group.propose(.freeze, shard: shard, epoch: epoch) else { return false }
        case .split(let split, let epoch, let isRepeat):
            guard group.propose(.split(split, isRepeat: isRepeat), shard: shard, epoch: epoch) else { return false }
        case .resume(let epoch, let since): group.propose(.resume(since: since), shard: shard, epoch: epoch)
        case .adopt(let arrival):
            let order = ShardOrder.adopt(
                from: arrival.source,
                revision: arrival.revision,
                chainedHash: arrival.chainedHash
            )
            group.propose(order, shard: shard, epoch: arrival.epoch)
        case .release(let epoch):
            let state = core.controller.state
            guard state.placement == nil ? isTaken(shard, by: owner) : state.isSettled(shard, epoch) else {
                return false
            }
            group.propose(.release(to: owner), shard: shard, epoch: epoch)
        }
        if case .adopt(let arrival) = next, arrival.remains != nil {
            // The lost writes of the shard may have had higher versions.
            let jump = ShardOrder.continueRevisions(from: core.host.clock.wallMilliseconds * 1_000)
            group.propose(jump, shard: shard, epoch: arrival.epoch)
        } else {
            for (served, epoch) in next.revivedShards(of: shard) { group.proposeMissedJump(of: served, epoch: epoch) }
        }
        let step = if case .split(let split, _, _) = next { "split at slot \(split.cut)" } else { "\(next)" }
        core.log.info(
            "proposed the next step of a shard move or split",
            metadata: ["shard": "\(shard)", "group": "\(group.id)", "next": "\(step)"]
        )
        return true
    }

    /// Flushes a tablet once before a freeze or a split; returns true when the flush has finished or has taken too long.
    private func isFlushed(_ hosted: HostedTablet, _ group: GroupReplica, ahead epoch: Epoch) -> Bool {
        let step = moving.flushStep(
            hosted.shard,
            epoch,
            applied: group.appliedIndex,
            firstUnflushed: hosted.tablet.firstUnflushedIndex,
            now: core.clock.monotonicNanoseconds
        )
        if step == .begin { hosted.tablet.flush() }
        return step == .done
    }

    /// Whether a majority of the owning group's replicas have adopted the shard.
    private func isTaken(_ shard: ShardID, by owner: GroupID) -> Bool {
        guard let group = core.groups[owner], let tablet = group.tablet(of: shard), !tablet.isReleased,
            let arrival = core.controller.state.arrivals[shard], tablet.presentEpoch >= arrival.epoch
        else { return false }
        return group.isAgreed(shard)
    }

    package func source(of shard: ShardID, _ epoch: Epoch, in group: GroupID) -> ShardSource {
        assert(core.home.isCurrentOrIdle)
        if group == .controller { return remains(of: shard, epoch) }
        let isSettled = core.controller.state.isSettled(shard, epoch)
        var pending: ShardSource = isSettled ? .late : .awaited
        if core.host.applyGate?.hasGivenUp(on: group) == true {
            pending = .gone("the standby gets no more entries of group \(group)")
        }
        guard let former = core.groups[group] else {
            // A standby settles a move only after this adoption, and would stand still meanwhile.
            let isDue = isSettled || core.host.standbyNodes.contains(core.settings.node)
            return isDue && isElsewhere(group) ? .gone("group \(group) has no replica on this node") : pending
        }
        guard let tablet = former.tablet(of: shard) else { return pending }
        if core.settings.plantedBugs.contains(.skipsMoveCheck), !tablet.isReleased { return .ready(tablet) }
        // If the source group's local replica is unusable or lagging, keep waiting. A quarantined replica will be
        // rebuilt from a snapshot. If the replica has stopped, other nodes lead until this node is replaced.
        guard former.quarantine == nil, former.stopReason == nil, tablet.presentEpoch >= epoch else { return pending }
        guard tablet.presentEpoch == epoch, tablet.isFrozen, !tablet.isReleased else {
            return .gone("group \(group) has already released the shard on this node")
        }
        return .ready(tablet)
    }

    /// The data with which a recovery has told the shard's owner to rebuild the shard.
    private func remains(of shard: ShardID, _ epoch: Epoch) -> ShardSource {
        let state = core.controller.state
        guard let map = state.shardMap, let arrival = state.arrivals[shard], arrival.epoch >= epoch else {
            return .awaited
        }
        guard arrival.epoch == epoch, map.owner(of: shard).epoch == epoch else {
            return .gone("the shard has changed again")
        }
        guard case .keptTablet(let time) = arrival.remains else {
            return .remains(ShardRemains(of: shard, among: map.ranges, kept: nil))
        }
        let copies = kept.all.filter { $0.covers(shard, among: map.ranges) && (time == 0 || $0.loggedTime == time) }
        // Other nodes may have kept older tablets.
        guard state.voterNodes(of: map.owner(of: shard).group) == [core.settings.node],
            let copy = copies.max(by: { $0.version < $1.version })
        else { return .gone("this node does not have the tablet that the recovery chose") }
        let tablet = (kept.directory(of: copy), copy.slots(initialCount: map.ranges.initialCount))
        return .remains(ShardRemains(of: shard, among: map.ranges, kept: tablet))
    }

    package func taking(_ shard: ShardID, _ epoch: Epoch, by group: GroupID) -> ShardTaking {
        assert(core.home.isCurrentOrIdle)
        // The target group may not be open on this node yet.
        guard let next = core.groups[group] else { return isElsewhere(group) ? .settled : .awaited }
        if next.isTakingOver { return .underWay }
        if let tablet = next.tablet(of: shard), tablet.presentEpoch >= epoch { return .settled }
        return next.stopReason == nil && next.quarantine == nil ? .awaited : .settled
    }

    /// Whether group 0 has removed a group, or has placed it on other nodes only.
    private func isElsewhere(_ group: GroupID) -> Bool {
        let state = core.controller.state
        return state.placement != nil && group < state.nextGroup
            && state.replica(of: group, on: core.settings.node) == nil
    }

    // MARK: Verdicts

    /// Tells group 0 if a leader on this node has applied the planned split; returns whether it has.
    private func reportSplit(_ map: ShardMap) -> Bool {
        guard let split = core.cluster.unreportedSplit, core.groups[map.owner(of: split.shard).group]?.isLeader == true
        else {
            return false
        }
        core.controllerClient.tellController(.shardSplit(cut: split.cut))
        return true
    }

    /// Decides whether to finish or abort each running move, and reports the shards that have settled.
    private func judgeMoves(_ state: ControllerState, _ map: ShardMap) {
        for (shard, abortText) in moving.conclude(by: state, now: core.clock.monotonicNanoseconds) {
            if let abortText {
                core.log.warning("a shard move was aborted", metadata: ["shard": "\(shard)", "reason": "\(abortText)"])
            } else {
                core.log.notice(
                    "a shard has moved",
                    metadata: ["shard": "\(shard)", "to": "\(map.owner(of: shard).group)"]
                )
            }
        }
        for shard in state.movingShards {
            if let move = state.moves[shard] { judge(shard, move, from: map.owner(of: shard).group) }
        }
        for shard in state.unsettledShards.ordered() {
            guard let epoch = state.arrivals[shard]?.epoch, let owner = core.groups[map.owner(of: shard).group],
                owner.isLeader, hasSettled(shard, epoch, in: owner)
            else { continue }
            core.controllerClient.tellController(.shardSettled(shard, epoch))
        }
    }

    /// Whether a group has a leader that can log the adoption of a shard.
    private func canReceiveShard(_ group: GroupID) -> Bool {
        core.leaders.leader(of: group).map(core.cluster.isReachable) == true
    }

    private func judge(_ shard: ShardID, _ move: ControllerState.Move, from owner: GroupID) {
        guard let control = core.groups[.controller] else { return }
        if core.controller.state.placement != nil {
            let source = core.groups[owner].flatMap { $0.isLeader ? $0 : nil }
            guard source != nil || control.isLeader else { return moving.stopWatching(shard) }
            if let command = verdict(on: shard, move, from: owner, seenAt: source) {
                core.controllerClient.tellController(command)
            }
        } else if !control.isLeader {
            moving.stopWatching(shard)
        } else if control.hasAppliedItsTerm, !control.hasControlInFlight, !control.isTransferring,
            let command = verdict(on: shard, move, from: owner, seenAt: core.groups[owner])
        {
            control.proposeControl(command.encoded)
        }
    }

    /// The command that ends a move; nil if the move needs more time.
    private func verdict(
        on shard: ShardID,
        _ move: ControllerState.Move,
        from owner: GroupID,
        seenAt source: GroupReplica?
    ) -> ControllerCommand? {
        var progress = MovingShards.Progress.notFrozen
        var mark = TabletMark()
        if let source, let tablet = source.tablet(of: shard), tablet.isFrozen, tablet.presentEpoch == move.epoch {
            mark = tablet.tablet.mark
            progress = source.isAgreed(shard) && canReceiveShard(move.target) ? .ready : .frozen
        }
        let reason: String
        switch moving.judge(shard, move.epoch, progress, now: core.clock.monotonicNanoseconds) {
        case .wait: return nil
        case .finish: return .shardMoved(shard, move.epoch, revision: mark.revision, chainedHash: mark.chainedHash)
        case .abortFrozenTooLong:
            reason =
                "the replicas of group \(owner) have not agreed on the frozen data, or group \(move.target) has no leader"
        case .abortNotFrozen: reason = "the shard was not frozen in time"
        }
        let text =
            "the move of shard \(shard) to group \(move.target) was aborted: \(reason); the shard stays in its group"
        moving.noteAbort(of: shard, text: text)
        return .moveGivenUp(shard, move.epoch)
    }

    private func hasSettled(_ shard: ShardID, _ epoch: Epoch, in owner: GroupReplica) -> Bool {
        if core.settings.plantedBugs.contains(.settlesTooEarly) { return true }
        guard isTaken(shard, by: owner.id) else { return false }
        let hasStragglers = owner.nodesBehind(on: shard).contains(where: core.cluster.isReachable)
        return moving.maySettle(shard, epoch, hasStragglers: hasStragglers, now: core.clock.monotonicNanoseconds)
    }
}
