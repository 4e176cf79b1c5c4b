package import KVBase
import KVRaft
package import KVRequests
import KVShard
import KVStorage

// Moves shards between groups.
//
// Both groups are on the same nodes, so every node already has the shard's data. Once the tablet is frozen, the target
// group's replica hard-links the tables into a new tablet. No data is sent, so large shards move as fast as small ones.
//
// 1. The target group logs an `adopt` command. Applying it waits until the source group's local replica has frozen the
// shard at the same epoch.
//
// 2. The frozen tablet's revision and chained hash must match the source group's majority. Otherwise the target replica
// fetches a snapshot from its leader.
//
// 3. One synced edit of the manifest adds the new tablet to the group.

/// Whether the data of an incoming shard is available on this node.
package enum ShardSource: Sendable {
    /// The former group's replica on this node has not frozen the shard yet.
    case awaited
    /// The shard is not frozen on this node yet, although a majority of the new group has already adopted it.
    ///
    /// The replica waits a limited time and then fetches a snapshot.
    case late
    /// The frozen tablet.
    case ready(HostedTablet)
    /// The data is no longer on this node and must come from the group's leader.
    case gone(String)
}

extension GroupReplica {
    /// The interval at which a blocked `ShardOrder` is retried.
    private static let moveCheckNanoseconds: UInt64 = 2_000_000
    /// How long a replica waits for the source group to freeze a shard on this node (see `ShardSource.late`).
    ///
    /// After that, the replica fetches a snapshot instead.
    private static let lateSourceNanosecondsMax: UInt64 = 10_000_000_000

    /// Adopts the shard or starts waiting for it; returns whether the adoption is complete.
    func adopt(_ arrival: ShardOrderEntry, _ entry: Entry) -> Bool {
        let isDone = takeOver(arrival, entry)
        handover.adoptionAttempted(isDone: isDone, at: host.clock.monotonicNanoseconds)
        return isDone
    }

    private func takeOver(_ arrival: ShardOrderEntry, _ entry: Entry) -> Bool {
        guard case .adopt(let group, let revision, let chainedHash) = arrival.order else { return true }
        let present = tablet(of: arrival.shard)
        if let present, present.presentEpoch >= arrival.epoch { return true }
        let source = observer?.source(of: arrival.shard, arrival.epoch, in: group) ?? .awaited
        switch source {
        case .late
        where handover.isAdoptionStalled(longerThan: Self.lateSourceNanosecondsMax, at: host.clock.monotonicNanoseconds):
            quarantine("shard \(arrival.shard) is not available on this node: group \(group) has not caught up here")
        case .awaited, .late: block(forNanoseconds: Self.moveCheckNanoseconds)
        case .gone(let reason): quarantine("shard \(arrival.shard) is not available on this node: \(reason)")
        case .ready(let frozen):
            let mark = frozen.tablet.mark
            guard
                (mark.revision == revision && mark.chainedHash == chainedHash)
                    || settings.plantedBugs.contains(.skipsMoveCheck)
            else {
                quarantine("this node's copy of shard \(arrival.shard) in group \(group) differs from the majority's")
                return false
            }
            take(frozen, as: arrival, entry)
        }
        return false
    }

    private func take(_ frozen: HostedTablet, as arrival: ShardOrderEntry, _ entry: Entry) {
        var mark = frozen.tablet.mark
        mark.appliedIndex = entry.index
        mark.appliedTerm = entry.term
        mark.epoch = arrival.epoch
        mark.loggedTime = max(mark.loggedTime, entry.time)
        mark.flags.remove(.frozen)
        link(frozen, as: arrival.shard, mark)
    }

    /// Links a tablet's tables into a new tablet of this group, and pauses applying meanwhile.
    func link(_ source: HostedTablet, as shard: ShardID, _ mark: TabletMark) {
        let name = GroupManifestState.TabletName(shard: shard, epoch: mark.epoch, number: store.state.nextNumber)
        let (path, openTablet, home) = (store.path(name.directory), openTablet, host.home)
        handover.beginLinking()
        block { resume in
            let finish: @Sendable (Result<TabletMark, StorageError>) -> Void = { [weak self] made in
                // Tablets must be opened on a worker, and this closure runs on one.
                let opened = made.flatMap { _ in
                    Result { HostedTablet(name: name, tablet: try openTablet(path)) }.mapError {
                        $0 as? StorageError ?? .closed
                    }
                }
                home.execute { [weak self] in self?.adopted(opened, resume) }
            }
            if settings.plantedBugs.contains(.moveLosesLastWrites) {
                source.tablet.checkpoint(source.tablet.ticketOfTables, into: path, as: mark, finish)
            } else {
                source.tablet.checkpoint(into: path, as: mark, finish)
            }
        }
    }

    /// Adds the new tablet to the manifest, and then to the state machine.
    private func adopted(
        _ opened: Result<HostedTablet, StorageError>,
        _ resume: @escaping @Sendable ((any Error)?) -> Void
    ) {
        guard case .success(let arrived) = opened, stopReason == nil else {
            // The failure may be transient, like a full disk, so retry the adoption. Leftover files are removed before
            // the next attempt, or when the group is opened.
            if case .success(let arrived) = opened { arrived.tablet.close() }
            if case .failure(.file(let error)) = opened {
                handover.linkingFailed("\(error)")
            } else {
                handover.linkingFailed()
            }
            _ = host.home.schedule(afterNanoseconds: 50 * Self.moveCheckNanoseconds) { resume(nil) }
            return
        }
        store.change { state in
            state.tablets.removeAll { $0.shard == arrived.shard }
            state.tablets.append(arrived.name)
            state.nextNumber = max(state.nextNumber, arrived.name.number + 1)
            state.highestEpoch[arrived.shard] = arrived.epoch
        } completion: { [weak self] error in
            guard let self, let shards else { return }
            if let error {
                self.handover.linkingFailed()
                return self.stop("its manifest cannot be written: \(error)")
            }
            self.handover.linkingSucceeded()
            let former = self.tablet(of: arrived.shard)
            shards.take(arrived)
            if let former { self.remove([former]) }
            resume(nil)
        }
    }

    /// Whether a `release` command must wait, because the new group's local replica has not adopted the shard yet.
    func waitsToRelease(_ order: ShardOrderEntry) -> Bool {
        guard case .release(let group) = order.order,
            let held = tablet(of: order.shard), held.presentEpoch == order.epoch,
            !held.isReleased
        else { return false }
        let newOwner = observer?.taking(order.shard, order.epoch, by: group) ?? .settled
        if handover.mayRelease(order.shard, newOwner: newOwner, at: host.clock.monotonicNanoseconds) { return false }
        block(forNanoseconds: Self.moveCheckNanoseconds)
        return true
    }

    /// Starts creating the tablet for a split's upper half; returns true if applying must wait for that tablet.
    ///
    /// 1. The shard's tables are linked into a tablet for the upper half, which one synced edit adds to the manifest.
    /// 2. Only then is the entry applied, which narrows the old tablet. After a crash in between, replay finds the
    ///    upper half in the manifest, and only narrows.
    func waitsForUpperHalf(_ order: ShardOrderEntry, _ entry: Entry) -> Bool {
        guard let whole = tablet(of: order.shard), let upper = order.upperHalf(of: whole.tablet.mark, at: entry),
            tablet(of: upper.shard) == nil
        else { return false }
        if settings.plantedBugs.contains(.narrowsBeforeManifest) {
            _ = try? machine.apply(entry, wantsReplies: false) { _, _ in }
        }
        link(whole, as: upper.shard, upper.mark)
        return true
    }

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
    package func nodesBehind(on shard: ShardID) -> [NodeID] {
        let index = handover.lastOrder(about: shard, applied: appliedIndex)
        return configuration.replicas.filter {
            $0 != replica && leaderTerm?.healthReports.reportedIndex(of: $0) ?? 0 < index
        }
        .compactMap { membership.node(of: $0) }
    }

    /// As leader: proposes a split or a step of a move; returns false if it must first wait for the shard's locks.
    @discardableResult
    package func propose(_ order: ShardOrder, shard: ShardID, epoch: Epoch) -> Bool {
        var entry = EntryBuilder()
        entry.append(order, shard: shard, epoch: epoch)
        let heedsLocks = order.waitsForLocks && mayHaveLocks && !settings.plantedBugs.contains(.freezesLockedShard)
        if heedsLocks, lockKeeper?.holds(.order(order, shard, epoch), payload: entry.payload) == true { return false }
        proposeControl(entry.take())
        if case .split = order { leaderTerm?.splitPause.splitProposed(at: core.lastIndex) }
        return true
    }

    /// As leader: raises a shard's revision counter, in case a recent recovery skipped the shard because it was moving.
    ///
    /// Call this directly after proposing the `ShardOrder` that makes the shard serve again, so that no write is logged
    /// between the two.
    package func proposeMissedJump(of shard: ShardID, epoch: Epoch) {
        guard handover.mayHaveMissedJump else { return }
        propose(.continueRevisions(from: store.state.versionsFrom), shard: shard, epoch: epoch)
    }

    /// Records that no shard is moving, so that `proposeMissedJump` does nothing for moves that start later.
    package func movesHaveEnded() { handover.mayHaveMissedJump = false }

    /// Starts a round of heartbeats, because their responses carry the digests by which replicas are compared.
    package func compareSoon() {
        guard isLeader else { return }
        barrier { _ in }
    }
}

/// Whether a group's replica on this node is about to take a shard over.
package enum ShardTaking: Sendable {
    /// The replica does not need the shard's old tablet on this node.
    ///
    /// Either it has already adopted the shard, or it will never adopt that tablet.
    case settled
    /// The replica has not yet applied the `adopt` command for the shard.
    case awaited
    /// The replica is hard-linking the shard's tables into a new tablet.
    case underWay
}
