package import KVBase
import KVLog
import KVRaft
package import KVReplication
package import KVStorage

// Builds each group's state machine and Raft core from its manifest and the log.

extension NodeOpener {
    /// Opens a group that was added at run time and has no tablet yet.
    ///
    /// Call this method on the home scheduler.
    ///
    /// - Throws: if the store cannot be read.
    @export(interface)
    package func openAdded(
        _ id: GroupID,
        _ store: GroupStore,
        _ nodeLog: NodeLog,
        _ shared: SharedResources,
        _ reporter: FlushReporter
    ) throws -> OpenedGroup {
        let home = TabletHome(group: id, lease: store.lease, shared: shared, reporter: reporter)
        return try openGroup(id, store, makeMachine([]), tabletOpener(home), nodeLog, nil)
    }

    /// The state machine of a group that can own shards.
    func makeMachine(_ tablets: [HostedTablet]) -> ShardGroupMachine {
        let shards = ShardGroupMachine(
            tablets,
            readers: environment.readers,
            preparers: environment.preparers,
            home: environment.home
        )
        shards.plant(settings.plantedBugs, localClock: environment.clock)
        return shards
    }

    func openGroup(
        _ id: GroupID,
        _ store: GroupStore,
        _ machine: any GroupStateMachine,
        _ openTablet: @escaping TabletOpener,
        _ nodeLog: NodeLog,
        _ found: RecoveredLog.Group?
    ) throws -> OpenedGroup {
        let membership = try GroupMembership(decoding: store.state.membership)
        let stored = store.state.replica
        // A founding replica's id equals its node's id. A removed replica keeps running until a member tells it to
        // stop, because its vote may be needed until all members know of the removal.
        let replica =
            stored > 0
            ? ReplicaID(stored) : membership.replica(on: settings.node) ?? ReplicaID(settings.node.rawValue)
        let truncation = TruncationPoint(index: store.state.truncatedIndex, term: store.state.truncatedTerm)
        var hard = found?.hardState ?? HardState()
        hard.term = max(hard.term, truncation.term, store.state.recoveryTerm)
        // The stored commit index may cover entries that were lost in a torn write. Lowering it is safe, because the
        // leader will send its commit index again.
        hard.commit = max(truncation.index, min(hard.commit, found?.lastIndex ?? truncation.index))
        for hosted in machine.tablets
        where hosted.tablet.mark.appliedIndex > max(found?.lastIndex ?? 0, truncation.index) {
            throw NodeError(
                "shard \(hosted.shard) of group \(id) holds index \(hosted.tablet.mark.appliedIndex), but the log ends at"
                    + " \(found?.lastIndex ?? 0): acknowledged entries are lost. This node cannot vote safely: move its"
                    + " data directory away and replace the node"
            )
        }
        // Only committed entries are applied, so a tablet's applied index is a lower bound for the commit index.
        let held = machine.tablets.map(\.tablet.mark.appliedIndex).max() ?? 0
        // The stored membership is also known to be committed, so the commit index must be at least the membership's
        // index. Otherwise a leader could not send a snapshot until it commits another entry. That would deadlock if
        // the commit needs the follower that is waiting for the snapshot.
        hard.commit = max(hard.commit, held, min(store.state.membershipIndex, found?.lastIndex ?? 0))
        var tail = RecoveredTail(truncation: truncation, bytesMax: settings.group.logBytesInMemoryMax)
        try nodeLog.forEachEntry(id, from: truncation.index + 1) { entry in
            tail.take(entry)
            return true
        }
        let restored = RestoredState(
            replica: replica,
            hardState: hard,
            configuration: membership.configuration,
            truncatedIndex: truncation.index,
            truncatedTerm: truncation.term,
            evictedTerms: tail.terms,
            evictedThrough: tail.evictedThrough,
            evictedConfigurations: tail.configurations,
            // For an empty deque, `Array.init` writes to the storage that all empty arrays share, which is a data race.
            entries: tail.entries.map(\.self),
            applied: settings.plantedBugs.contains(.appliedIndexApart) ? hard.commit : truncation.index,
            lastTime: tail.lastTime
        )
        let core = try RaftCore(raftSettings(id), restored: restored, seed: environment.randomness.next())
        return OpenedGroup(
            id: id,
            core: core,
            store: store,
            membership: membership,
            machine: machine,
            openTablet: openTablet
        )
    }

    private func raftSettings(_ id: GroupID) -> RaftSettings {
        var raft = RaftSettings()
        raft.electionTicks = settings.group.electionTicks
        raft.heartbeatTicks = settings.group.heartbeatTicks
        // Keep the idle heartbeat interval short enough that a follower can miss one heartbeat without starting an
        // election.
        raft.restingHeartbeatTicks = min(2 * settings.group.heartbeatTicks, settings.group.electionTicks * 2 / 5)
        raft.messageBytesMax = settings.group.appendBytesMax
        raft.inflightMessagesMax = settings.group.appendsInFlightMax
        raft.inflightBytesMax = settings.group.appendBytesInFlightMax
        raft.uncommittedBytesMax = settings.group.uncommittedBytesMax
        raft.group = id
        raft.tellsCommitAtTicks = true
        raft.asksQuickestForReads = settings.group.asksQuickestForReads
        raft.countsAskerForReads = settings.group.followerReads
        if settings.group.leases {
            raft.isLeaseEnabled = true
            raft.leaseNanoseconds = RaftSettings.leaseNanoseconds(
                ticks: raft.electionTicks,
                of: settings.group.tickNanoseconds
            )
        }
        raft.plantedBugs = settings.plantedBugs
        return raft
    }
}
