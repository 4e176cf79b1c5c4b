import KVBase
import KVController
import KVReplication
import KVStorage

// Decides when a shard move finishes, is aborted, or is settled. A verdict counts only once group 0 has logged it.
//
// While placement is off, the leader of group 0 judges by its own replicas. With placement on it may have none, so the
// source's leader judges the move and the target's leader reports it settled. The leader of group 0 then only aborts a
// move whose source stays silent.

extension Node {
    /// Judges the started moves, and reports the shards that have settled.
    func judgeMoves(_ state: ControllerState, _ map: ShardMap) {
        for (shard, abortText) in moving.conclude(by: state, now: clock.monotonicNanoseconds) {
            if let abortText {
                log.warning("a shard move was aborted", metadata: ["shard": "\(shard)", "reason": "\(abortText)"])
            } else {
                log.notice("a shard has moved", metadata: ["shard": "\(shard)", "to": "\(map.owner(of: shard).group)"])
            }
        }
        for shard in state.movingShards {
            if let move = state.moves[shard] { judge(shard, move, from: map.owner(of: shard).group) }
        }
        for shard in state.unsettledShards.ordered() {
            guard let epoch = state.arrivals[shard]?.epoch, let owner = groups[map.owner(of: shard).group],
                owner.isLeader, hasSettled(shard, epoch, in: owner)
            else { continue }
            tellController(.shardSettled(shard, epoch))
        }
    }

    /// Whether a group has a leader that can log the adoption of a shard.
    func canReceiveShard(_ group: GroupID) -> Bool { leader(of: group).map(isReachable) == true }

    private func judge(_ shard: ShardID, _ move: ControllerState.Move, from owner: GroupID) {
        guard let control = groups[.controller] else { return }
        if controller.state.placement != nil {
            let source = groups[owner].flatMap { $0.isLeader ? $0 : nil }
            guard source != nil || control.isLeader else { return moving.stopWatching(shard) }
            if let command = verdict(on: shard, move, from: owner, seenAt: source) { tellController(command) }
        } else if !control.isLeader {
            moving.stopWatching(shard)
        } else if control.hasAppliedItsTerm, !control.hasControlInFlight, !control.isTransferring,
            let command = verdict(on: shard, move, from: owner, seenAt: groups[owner])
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
        switch moving.judge(shard, move.epoch, progress, now: clock.monotonicNanoseconds) {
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
        if settings.plantedBugs.contains(.settlesTooEarly) { return true }
        guard isTaken(shard, by: owner.id) else { return false }
        let hasStragglers = owner.nodesBehind(on: shard).contains(where: isReachable)
        return moving.maySettle(shard, epoch, hasStragglers: hasStragglers, now: clock.monotonicNanoseconds)
    }
}
