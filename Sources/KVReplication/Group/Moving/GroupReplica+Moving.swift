package import KVBase
import KVRaft
package import KVService
import KVStorage

// Shards that come from another group, and that leave for one.
//
// Every node has a replica of every group. So a shard that moves is on each node already, in a tablet of the group that has it: once that one
// is frozen, the other group's replica links its tables into a tablet of its own. No byte of it travels, and the time it takes does not grow
// with the shard.
//
// 1. The order to adopt is an entry of the new group's log. Applying it waits until the former group's replica on this node is frozen under
//    the same epoch.
// 2. Revision and chained hash must be those that a majority of the former group had when it was frozen. A replica that has others
//    fetches the group's snapshot.
// 3. One synced edit of the manifest makes the new tablet the group's.

/// Where a replica finds the data of a shard that comes to its group.
package enum ShardSource: Sendable {
    /// The former group's replica on this node is not as far yet.
    case awaited
    /// Here it is, frozen.
    case ready(HostedTablet)
    /// It is not here any more: the group's own leader has it.
    case gone(String)
}

extension GroupReplica {
    /// How long an order waits at most before it is looked at again.
    private static let moveCheckNanoseconds: UInt64 = 2_000_000
    /// How long a replica keeps what its shard's new group on this node has not taken over: a majority has it, so that one can fetch it.
    private static let releaseWaitNanosecondsMax: UInt64 = 3_000_000_000

    /// Takes the shard over, or waits until that can be; returns whether it is done.
    func adopt(_ arrival: ShardOrderEntry, _ entry: Entry) -> Bool {
        let isDone = takeOver(arrival, entry)
        if isDone {
            adoptWaitsSince = 0
        } else if adoptWaitsSince == 0 {
            adoptWaitsSince = host.clock.monotonicNanoseconds
        }
        return isDone
    }

    private func takeOver(_ arrival: ShardOrderEntry, _ entry: Entry) -> Bool {
        guard case .adopt(let group, let revision, let chainedHash) = arrival.order else { return true }
        let present = tablets.first { $0.shard == arrival.shard }
        if let present, present.presentEpoch >= arrival.epoch { return true }
        let source = observer?.source(of: arrival.shard, arrival.epoch, in: group) ?? .awaited
        switch source {
        case .awaited: blockForMove()
        case .gone(let reason): quarantine("shard \(arrival.shard) is not to be had on this node: \(reason)")
        case .ready(let frozen):
            let mark = frozen.tablet.mark
            guard
                (mark.revision == revision && mark.chainedHash == chainedHash)
                    || settings.plantedBugs.contains(.skipsMoveCheck)
            else {
                quarantine("group \(group) on this node has another shard \(arrival.shard) than the others")
                return false
            }
            take(frozen, as: arrival, entry)
        }
        return false
    }

    /// Looks again after a while.
    private func blockForMove() {
        block { [home = host.home] resume in
            _ = home.schedule(afterNanoseconds: Self.moveCheckNanoseconds) { resume(nil) }
        }
    }

    private func take(_ frozen: HostedTablet, as arrival: ShardOrderEntry, _ entry: Entry) {
        let name = GroupManifestState.TabletName(
            shard: arrival.shard,
            epoch: arrival.epoch,
            number: store.state.nextNumber
        )
        var mark = frozen.tablet.mark
        mark.appliedIndex = entry.index
        mark.appliedTerm = entry.term
        mark.epoch = arrival.epoch
        mark.loggedTime = max(mark.loggedTime, entry.time)
        mark.flags.remove(.frozen)
        let (path, openTablet, home) = (store.path(name.directory), openTablet, host.home)
        isAdopting = true
        block { resume in
            let finish: @Sendable (Result<TabletMark, StorageError>) -> Void = { [weak self] made in
                // On a worker, as opening wants it.
                let opened = made.flatMap { _ in
                    Result { HostedTablet(name: name, tablet: try openTablet(path)) }.mapError {
                        $0 as? StorageError ?? .closed
                    }
                }
                home.execute { [weak self] in self?.adopted(opened, resume) }
            }
            if settings.plantedBugs.contains(.moveLosesLastWrites) {
                frozen.tablet.checkpoint(frozen.tablet.ticketOfTables, into: path, as: mark, finish)
            } else {
                frozen.tablet.checkpoint(into: path, as: mark, finish)
            }
        }
    }

    /// The tablet is there: the manifest is told, then the state machine.
    private func adopted(
        _ opened: Result<HostedTablet, StorageError>,
        _ resume: @escaping @Sendable ((any Error)?) -> Void
    ) {
        guard case .success(let arrived) = opened, stopReason == nil else {
            isAdopting = false
            // A full disk and the like pass: the order is looked at again. What was made is removed before the next try, or when the group is opened.
            if case .success(let arrived) = opened { arrived.tablet.close() }
            if case .failure(.file(let error)) = opened { adoptionProblem = "\(error)" }
            _ = host.home.schedule(afterNanoseconds: 50 * Self.moveCheckNanoseconds) { resume(nil) }
            return
        }
        store.change { state in
            state.tablets.removeAll { $0.shard == arrived.shard }
            state.tablets.append(arrived.name)
            state.nextNumber = max(state.nextNumber, arrived.name.number + 1)
            state.highestEpoch[arrived.shard] = arrived.epoch
        } completion: { [weak self] error in
            guard let self, let shards = self.machine as? ShardGroupMachine else { return }
            self.isAdopting = false
            if let error { return self.stop("its manifest cannot be written: \(error)") }
            self.adoptionProblem = nil
            let former = self.tablets.first { $0.shard == arrived.shard }
            shards.take(arrived)
            if let former { Self.remove([former], self.store.directory, self.host.fileSystem) }
            resume(nil)
        }
    }

    /// Whether an order to let a shard's data go waits, since the new group's replica on this node is about to take it over.
    func waitsToRelease(_ order: ShardOrderEntry) -> Bool {
        guard case .release(let group) = order.order,
            let held = tablets.first(where: { $0.shard == order.shard }), held.presentEpoch == order.epoch,
            !held.isReleased
        else { return false }
        let now = host.clock.monotonicNanoseconds
        let since = releaseWaits[order.shard] ?? now
        releaseWaits[order.shard] = since
        switch observer?.taking(order.shard, order.epoch, by: group) ?? .settled {
        case .settled: break
        case .awaited where now >= since + Self.releaseWaitNanosecondsMax: break
        case .awaited, .underWay:
            blockForMove()
            return true
        }
        releaseWaits[order.shard] = nil
        return false
    }

    /// Whether a shard's tablet is being made of another group's.
    package var isTakingOver: Bool { isAdopting }

    /// What the group holds of a shard as of the last applied entry; nil where it never had it.
    ///
    /// Home scheduler only.
    package func tablet(of shard: ShardID) -> HostedTablet? { tablets.first { $0.shard == shard } }

    /// Whether a majority is known to hold what this replica holds of a shard since the last order about it.
    ///
    /// Home scheduler only.
    package func isAgreed(_ shard: ShardID) -> Bool {
        // After a restart the order may not be applied again: then it is in what is applied by now.
        let index = ordered[shard] ?? appliedIndex
        ordered[shard] = index
        return verifiedIndex >= index
    }

    /// Proposes an order about a shard, as leader.
    package func propose(_ order: ShardOrder, shard: ShardID, epoch: Epoch) {
        var entry = EntryBuilder()
        entry.append(order, shard: shard, epoch: epoch)
        proposeControl(entry.take())
    }

    /// Has the replicas compared soon: what they say of their state goes with answers to heartbeats, and a round of reads has some.
    package func compareSoon() {
        guard isLeader else { return }
        barrier { _ in }
    }
}

/// Whether a group's replica on this node is about to take a shard over.
package enum ShardTaking: Sendable {
    /// It has, or never will from here.
    case settled
    /// Its log is not as far yet.
    case awaited
    /// It is at it.
    case underWay
}
