package import KVBase
import KVRaft
package import KVRequests
import KVShard

// Proposes the steps of moves and splits, and reports their progress; `ShardOrderStep` applies them.

extension GroupReplica {
    /// Whether the tables of a moving or splitting shard are being linked into a new tablet.
    package var isTakingOver: Bool { handover.isLinking }

    /// Why the tables of a moving or splitting shard cannot be linked yet; nil if nothing is wrong.
    package var adoptionProblem: String? { handover.problem }

    /// A shard's tablet as of the last applied entry; nil if the group never had the shard.
    ///
    /// Home scheduler only.
    package func tablet(of shard: ShardID) -> HostedTablet? { tablets.first { $0.shard == shard } }

    /// Whether this replica's digest was verified against the majority's at or after the shard's last `ShardOrder`.
    ///
    /// Home scheduler only.
    package func isAgreed(_ shard: ShardID) -> Bool {
        health.verifiedIndex >= handover.lastOrder(about: shard, applied: appliedIndex)
    }

    /// As leader: the followers that are not yet known to have applied the shard's last `ShardOrder`.
    ///
    /// Standby replicas are omitted. If one misses the frozen shard, it takes a snapshot.
    package func nodesBehind(on shard: ShardID) -> [NodeID] {
        assert(host.home.isCurrentOrIdle)
        let index = handover.lastOrder(about: shard, applied: appliedIndex)
        return configuration.replicas.filter {
            $0 != replica && !StandbyPeers(of: self).contains($0)
                && leaderTerm?.followerHealth.reportedIndex(of: $0) ?? 0 < index
        }
        .compactMap { membership.node(of: $0) }
    }

    /// As leader: proposes a split or a step of a move; returns false if it must first wait for the shard's locks.
    @discardableResult
    package func propose(_ order: ShardOrder, shard: ShardID, epoch: Epoch) -> Bool {
        assert(host.home.isCurrentOrIdle)
        var entry = EntryBuilder()
        entry.append(order, shard: shard, epoch: epoch)
        let heedsLocks = order.waitsForLocks && mayHaveLocks && !settings.plantedBugs.contains(.freezesLockedShard)
        if heedsLocks, lockKeeper?.holds(.order(order, shard, epoch), payload: entry.payload) == true { return false }
        proposeControl(entry.take())
        if case .split = order { leaderTerm?.splitPause.splitProposed(at: core.lastIndex) }
        return true
    }

    /// As leader: proposes to drop the lock of a tablet that a newer copy has replaced; returns whether it is locked.
    ///
    /// The round's own steps go to the shard's owner, and a locked tablet cannot be frozen.
    package func proposeUnlocking(outdated shard: ShardID) -> Bool {
        assert(host.home.isCurrentOrIdle)
        guard let round = heldLocks.first(where: { $0.shard == shard })?.round,
            let epoch = tablet(of: shard)?.presentEpoch
        else { return false }
        var entry = EntryBuilder()
        let request = RoundCommand(round, .finish(nil)).batch(in: .ofCoordinator).bytes
        _ = request.withUnsafeBytes { entry.append($0, shard: shard, epoch: epoch) }
        proposeControl(entry.take())
        return true
    }

    /// As leader: raises a shard's revision counter, in case a recent recovery skipped the shard because it was moving.
    ///
    /// Call this directly after proposing the `ShardOrder` that makes the shard serve again, so that no write is logged
    /// between the two.
    package func proposeMissedJump(of shard: ShardID, epoch: Epoch) {
        assert(host.home.isCurrentOrIdle)
        guard handover.mayHaveMissedJump else { return }
        propose(.continueRevisions(from: store.state.versionsFrom), shard: shard, epoch: epoch)
    }

    /// Records that no shard is moving, so that `proposeMissedJump` does nothing for moves that start later.
    package func movesHaveEnded() { handover.mayHaveMissedJump = false }

    /// Starts a round of heartbeats, because their responses carry the digests by which replicas are compared.
    package func compareSoon() {
        assert(host.home.isCurrentOrIdle)
        guard isLeader else { return }
        barrier { _ in }
    }
}
