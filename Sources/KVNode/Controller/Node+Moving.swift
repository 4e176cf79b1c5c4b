package import KVBase
import KVController
package import KVReplication
package import KVService
import KVStorage

// Carries out the shard moves that group 0 has planned.
//
// - The source group's leader freezes the shard, resumes it if the move is aborted, and finally releases its data.
// - The target group's leader has its replicas adopt the shard.
// - The leader of group 0 changes the owner once a majority of the source agrees on the frozen data, or aborts a slow move.
//
// Only times are remembered between steps, so any leader can resume a move. See docs/design.md, "Moving shards".

extension Node {
    // MARK: Moves

    /// Takes the next step of each move; called on every tick, and cheap if nothing moves.
    func pursueMoves(isTimeToLook: Bool) {
        if isTimeToLook {
            syncGroups()
            moving.expireAlarms(now: clock.monotonicNanoseconds)
        }
        guard moving.isBusy || isTimeToLook, isFormed, !isStopping else { return }
        let state = controller.state
        guard state.hasMoves, let map = state.shardMap else {
            moving.isBusy = false
            return
        }
        var isBusy = !state.moves.isEmpty
        for group in sortedGroups where group.id != .controller {
            let isFree = group.hasAppliedItsTerm && !group.isTransferring && !group.hasControlInFlight
            var hasProposed = false
            for number in 0..<map.shardCount {
                let shard = ShardID(UInt32(number))
                let tablet = group.tablet(of: shard)
                let holding = tablet.map {
                    ShardHolding(epoch: $0.presentEpoch, isFrozen: $0.isFrozen, isReleased: $0.isReleased)
                }
                guard let next = state.course(of: shard, in: group.id, holding: holding, isSafe: true) else { continue }
                isBusy = true
                if case .freeze(let epoch) = next, let tablet {
                    // Writes that wait for storage were accepted before the move, so they go first.
                    guard isFlushed(tablet, group, ahead: epoch), !group.isStorageBehind else { continue }
                }
                guard isFree, !hasProposed else { continue }
                hasProposed = propose(next, shard, group, owner: map.owner(of: shard).group)
            }
            if isBusy { group.compareSoon() }
        }
        decide(state, map)
        moving.isBusy = isBusy
    }

    /// Proposes the next step for a shard; returns whether it did.
    private func propose(_ next: ShardCourse, _ shard: ShardID, _ group: GroupReplica, owner: GroupID) -> Bool {
        switch next {
        case .freeze(let epoch): group.propose(.freeze, shard: shard, epoch: epoch)
        case .resume(let epoch, let since): group.propose(.resume(since: since), shard: shard, epoch: epoch)
        case .adopt(let arrival):
            let order = ShardOrder.adopt(
                from: arrival.source,
                revision: arrival.revision,
                chainedHash: arrival.chainedHash
            )
            group.propose(order, shard: shard, epoch: arrival.epoch)
        case .release(let epoch):
            guard isTaken(shard, by: owner) else { return false }
            group.propose(.release(to: owner), shard: shard, epoch: epoch)
        }
        log.info(
            "proposed the next step of a shard move",
            metadata: ["shard": "\(shard)", "group": "\(group.id)", "next": "\(next)"]
        )
        return true
    }

    /// Flushes a tablet once before its freeze; returns true when the flush has finished or taken too long.
    private func isFlushed(_ hosted: HostedTablet, _ group: GroupReplica, ahead epoch: Epoch) -> Bool {
        let step = moving.flushStep(
            hosted.shard,
            epoch,
            applied: group.appliedIndex,
            firstUnflushed: hosted.tablet.firstUnflushedIndex,
            now: clock.monotonicNanoseconds
        )
        if step == .begin { hosted.tablet.flush() }
        return step == .done
    }

    /// Whether a majority of the owner's replicas has taken a shard over.
    private func isTaken(_ shard: ShardID, by owner: GroupID) -> Bool {
        guard let group = groups[owner], let tablet = group.tablet(of: shard), !tablet.isReleased,
            let arrival = controller.state.arrivals[shard], tablet.presentEpoch >= arrival.epoch
        else { return false }
        return group.isAgreed(shard)
    }

    /// As leader of group 0, finishes or aborts the current move.
    private func decide(_ state: ControllerState, _ map: ShardMap) {
        guard let (shard, move) = state.currentMove, let control = groups[.controller], control.hasAppliedItsTerm,
            !control.hasControlInFlight, !control.isTransferring
        else {
            if state.moves.isEmpty || groups[.controller]?.isLeader != true { moving.stopWatching() }
            return
        }
        let owner = map.owner(of: shard).group
        var progress = MovingShards.Progress.notFrozen
        var mark = TabletMark()
        if let source = groups[owner], let tablet = source.tablet(of: shard), tablet.isFrozen,
            tablet.presentEpoch == move.epoch
        {
            mark = tablet.tablet.mark
            let isReady = source.isAgreed(shard) && groups[move.target]?.leaderNode.map(isReachable) == true
            progress = isReady ? .ready : .frozen
        }
        switch moving.judge(shard, move.epoch, progress, now: clock.monotonicNanoseconds) {
        case .wait: break
        case .finish:
            let command = ControllerCommand.shardMoved(
                shard,
                move.epoch,
                revision: mark.revision,
                chainedHash: mark.chainedHash
            )
            control.proposeControl(command.encoded)
            log.notice("a shard has moved", metadata: ["shard": "\(shard)", "to": "\(move.target)"])
        case .abortFrozenTooLong:
            let reason =
                "the replicas of group \(owner) have not agreed on the frozen data, or group \(move.target) has no leader"
            giveUp(shard, move, control, reason)
        case .abortNotFrozen: giveUp(shard, move, control, "the shard was not frozen in time")
        }
    }

    private func giveUp(_ shard: ShardID, _ move: ControllerState.Move, _ control: GroupReplica, _ reason: String) {
        control.proposeControl(ControllerCommand.moveGivenUp(shard, move.epoch).encoded)
        let text =
            "the move of shard \(shard) to group \(move.target) was aborted: \(reason); the shard stays in its group"
        moving.noteAbort(of: shard, text: text, now: clock.monotonicNanoseconds)
        log.warning("a shard move was aborted", metadata: ["shard": "\(shard)", "reason": "\(reason)"])
    }
}

// MARK: Requests between groups

extension Node {
    package func source(of shard: ShardID, _ epoch: Epoch, in group: GroupID) -> ShardSource {
        guard let former = groups[group] else { return .awaited }
        guard let tablet = former.tablet(of: shard) else { return .awaited }
        if settings.plantedBugs.contains(.skipsMoveCheck), !tablet.isReleased { return .ready(tablet) }
        // A quarantined source gets a snapshot. A stopped one needs the node replaced, and other nodes lead meanwhile.
        guard former.quarantine == nil, former.stopReason == nil, tablet.presentEpoch >= epoch else { return .awaited }
        guard tablet.presentEpoch == epoch, tablet.isFrozen, !tablet.isReleased else {
            return .gone("group \(group) has already released the shard on this node")
        }
        return .ready(tablet)
    }

    package func taking(_ shard: ShardID, _ epoch: Epoch, by group: GroupID) -> ShardTaking {
        // It may not be open here yet.
        guard let next = groups[group] else { return .awaited }
        if next.isTakingOver { return .underWay }
        if let tablet = next.tablet(of: shard), tablet.presentEpoch >= epoch { return .settled }
        return next.stopReason == nil && next.quarantine == nil ? .awaited : .settled
    }

    package func shardMoves(_ bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, origin: Origin) {
        if let retirement { return origin.fail(retirement) }
        moving.isBusy = true
        hold(bytes, item: item, origin: origin)
    }
}
