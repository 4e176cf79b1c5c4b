import KVBase
import KVEnvironment
import KVRequests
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
    /// No group has the shard, so a recovery has ordered it to be rebuilt.
    case remains(ShardRemains)
    /// The data is no longer on this node and must come from the group's leader.
    case gone(String)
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

/// One attempt to apply a committed step of a move or a split, which may have to wait for another tablet.
struct ShardOrderStep {
    /// The interval at which a blocked `ShardOrder` is retried.
    private static let checkNanoseconds: UInt64 = 2_000_000
    /// How long a replica waits for the source group to freeze a shard on this node (see `ShardSource.late`).
    ///
    /// After that, the replica fetches a snapshot instead.
    private static let lateSourceNanosecondsMax: UInt64 = 10_000_000_000

    let group: GroupReplica
    let entry: Entry
    let step: ShardOrderEntry

    private var now: UInt64 { group.host.clock.monotonicNanoseconds }

    /// Adopts the shard or starts waiting for it; returns whether the adoption is complete.
    func adopt(from former: GroupID, revision: UInt64, chainedHash: UInt64) -> Bool {
        let isDone = group.tablet(of: step.shard).map { $0.presentEpoch >= step.epoch } ?? false
        if !isDone { takeOver(from: former, revision: revision, chainedHash: chainedHash) }
        group.handover.adoptionAttempted(isDone: isDone, at: now)
        return isDone
    }

    private func takeOver(from former: GroupID, revision: UInt64, chainedHash: UInt64) {
        var source = group.observer?.source(of: step.shard, step.epoch, in: former) ?? .awaited
        // A standby's copy of group 0 settles the move only after this adoption, so it never calls the source late.
        if case .awaited = source, group.host.applyGate != nil, group.isLearner { source = .late }
        switch source {
        case .late where group.handover.isAdoptionStalled(longerThan: Self.lateSourceNanosecondsMax, at: now):
            group.quarantine(lacking: step.shard, "group \(former) has not caught up here")
        case .awaited, .late: group.block(forNanoseconds: Self.checkNanoseconds)
        case .gone(let reason): group.quarantine(lacking: step.shard, reason)
        case .remains(let remains):
            link(step.shard, step.epoch) { [group, entry, epoch = step.epoch] path, finish in
                remains.write(
                    into: path,
                    for: group,
                    adopt: { $0.adopted(at: entry, under: epoch) },
                    completion: finish
                )
            }
        case .ready(let frozen):
            let mark = frozen.tablet.mark
            let agrees = mark.revision == revision && mark.chainedHash == chainedHash
            guard agrees || group.settings.plantedBugs.contains(.skipsMoveCheck) else {
                let reason = "this node's copy of shard \(step.shard) in group \(former) differs from the majority's"
                return group.quarantine(reason)
            }
            link(frozen, as: step.shard, mark.adopted(at: entry, under: step.epoch))
        }
    }

    /// Whether a `release` command must wait, because the new group's local replica has not adopted the shard yet.
    func waitsToRelease() -> Bool {
        guard case .release(let next) = step.order, let held = group.tablet(of: step.shard),
            held.presentEpoch == step.epoch, !held.isReleased
        else { return false }
        let newOwner = group.observer?.taking(step.shard, step.epoch, by: next) ?? .settled
        // During a recovery no new owner catches up, and the plan may need this copy.
        let isDue =
            (newOwner == .settled || !group.core.isFenced)
            && group.handover.mayRelease(step.shard, newOwner: newOwner, at: now)
        // If another tablet holds a later entry, the wait has ended before, and the log can no longer end here.
        let isReplay = entry.index < group.heldIndex && newOwner != .underWay
        let gate = group.isLearner ? group.host.discardGate : nil
        if isDue || isReplay, gate?.mayRelease(held, of: group) != false { return false }
        group.block(forNanoseconds: Self.checkNanoseconds)
        return true
    }

    /// Starts creating the tablet for a split's upper half; returns true if applying must wait for that tablet.
    ///
    /// 1. The shard's tables are linked into a tablet for the upper half, which one synced edit adds to the manifest.
    /// 2. Only then is the entry applied, which narrows the old tablet. After a crash in between, replay finds the
    ///    upper half in the manifest, and only narrows.
    func waitsForUpperHalf() -> Bool {
        guard let whole = group.tablet(of: step.shard), let upper = step.upperHalf(of: whole.tablet.mark, at: entry),
            group.tablet(of: upper.shard) == nil
        else { return false }
        if group.settings.plantedBugs.contains(.narrowsBeforeManifest) {
            _ = try? group.machine.apply(entry, wantsReplies: false) { _, _ in }
        }
        link(whole, as: upper.shard, upper.mark)
        return true
    }

    private typealias Finish = @Sendable (Result<TabletMark, StorageError>) -> Void

    /// Links a tablet's tables into a new tablet of this group.
    private func link(_ source: HostedTablet, as shard: ShardID, _ mark: TabletMark) {
        link(shard, mark.epoch) { path, finish in
            if group.settings.plantedBugs.contains(.moveLosesLastWrites) {
                source.tablet.checkpoint(source.tablet.ticketOfTables, into: path, as: mark, finish)
            } else {
                source.tablet.checkpoint(into: path, as: mark, finish)
            }
        }
    }

    /// Has `write` create a new tablet of this group, and pauses applying meanwhile.
    private func link(_ shard: ShardID, _ epoch: Epoch, write: (_ path: String, @escaping Finish) -> Void) {
        let name = GroupManifestState.TabletName(shard: shard, epoch: epoch, number: group.store.state.nextNumber)
        let (path, openTablet, home) = (group.store.path(name.directory), group.openTablet, group.host.home)
        group.handover.beginLinking()
        group.block { resume in
            let finish: Finish = { [weak group] made in
                // Tablets must be opened on a worker, and this closure runs on one.
                let opened = made.flatMap { _ in
                    Result { HostedTablet(name: name, tablet: try openTablet(path)) }.mapError {
                        $0 as? StorageError ?? .closed
                    }
                }
                home.execute { [weak group] in if let group { Self.add(opened, to: group, resume) } }
            }
            write(path, finish)
        }
    }

    /// Adds the new tablet to the manifest, and then to the state machine.
    private static func add(
        _ opened: Result<HostedTablet, StorageError>,
        to group: GroupReplica,
        _ resume: @escaping @Sendable ((any Error)?) -> Void
    ) {
        guard case .success(let arrived) = opened, group.stopReason == nil else {
            // The failure may be transient, like a full disk, so retry the adoption. Leftover files are removed before
            // the next attempt, or when the group is opened.
            if case .success(let arrived) = opened { arrived.tablet.close() }
            if case .failure(.file(let error)) = opened {
                group.handover.linkingFailed("\(error)")
            } else {
                group.handover.linkingFailed()
            }
            _ = group.host.home.schedule(afterNanoseconds: 50 * checkNanoseconds) { resume(nil) }
            return
        }
        // The tablet brings the time of its former group. A replay cannot learn that from the tablet, which may have
        // later writes by then.
        let loggedTime = max(group.timeAtAppliedIndex, arrived.tablet.mark.loggedTime)
        group.store.change { state in
            (state.loggedTime, state.termStarts) = (loggedTime, group.termStarts)
            state.tablets.removeAll { $0.shard == arrived.shard }
            state.tablets.append(arrived.name)
            state.nextNumber = max(state.nextNumber, arrived.name.number + 1)
            state.highestEpoch[arrived.shard] = arrived.epoch
        } completion: { [weak group] error in
            guard let group, let shards = group.shards else { return }
            if let error {
                group.handover.linkingFailed()
                return group.stop("its manifest cannot be written: \(error)")
            }
            group.handover.linkingSucceeded()
            let former = group.tablet(of: arrived.shard)
            shards.take(arrived)
            // A kept tablet may be in the middle of a transaction.
            if shards.hasLocks, !group.settings.plantedBugs.contains(.freezesLockedShard) { group.noteLockChange() }
            if let former { group.retire([former]) }
            resume(nil)
        }
    }
}

extension TabletMark {
    /// The mark with which the group that logged `entry` continues a tablet.
    fileprivate func adopted(at entry: Entry, under epoch: Epoch) -> TabletMark {
        var mark = self
        (mark.appliedIndex, mark.appliedTerm, mark.epoch) = (entry.index, entry.term, epoch)
        mark.loggedTime = max(loggedTime, entry.time)
        mark.flags.remove(.frozen)
        return mark
    }
}
