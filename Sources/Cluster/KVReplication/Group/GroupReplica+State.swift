package import KVBase
package import KVRaft
package import KVRequests
package import KVShard

// Read-only access to a replica's state, for its node and for tests.

extension GroupReplica {
    /// Whether any caller is waiting for this replica to complete a write.
    package var hasWritesInFlight: Bool {
        !loggedWrites.isEmpty || leaderTerm?.proposals.filling.isEmpty == false || executorHoldsWrites
            || leaderTerm?.executor.hasColdSequences == true || leaderTerm?.unloggedRounds.isEmpty == false
    }
    /// The total size of the pending writes, whether or not they have been proposed yet.
    var pendingWriteBytes: Int { loggedWrites.bytes + (leaderTerm?.proposals.bytes ?? 0) }
    package var role: Role { core.role }
    package var term: Term { core.term }
    /// The candidate that this replica voted for in the current term.
    package var vote: ReplicaID? { core.vote }
    /// The highest index known to be committed.
    package var commitIndex: LogIndex { core.log.commit }
    package var appliedIndex: LogIndex { core.log.applied }
    /// The first index that the log still has.
    package var firstIndex: LogIndex { core.firstIndex }
    package var lastIndex: LogIndex { core.log.lastIndex }
    package var lastTerm: Term { core.term(at: core.log.lastIndex) ?? 0 }
    /// The progress of each replica; meaningful only on the leader.
    package var progress: [ReplicaProgress] { core.progress }
    package var tablets: [HostedTablet] { machine.tablets }
    /// The shards' state machine; nil in group 0, or if the replica is stopped or quarantined.
    var workingShards: ShardGroupMachine? { stopReason == nil && !isQuarantined ? shards : nil }
    package func node(of replica: ReplicaID) -> NodeID? { membership.node(of: replica) }
    package var isOwnDiskFull: Bool { pressure.local.isDiskFull }
    /// Whether full disks make the group refuse writes.
    package var refusesWrites: Bool { pressure.isFull }
    /// Whether too few replicas have free disk space to form a quorum; only a leader knows.
    var lacksQuorumWithRoom: Bool { leaderTerm?.followerDisks.lacksQuorum(in: core.peek { $0.configuration }) == true }
    /// Nil while the group has space for ordinary writes.
    package var diskShortage: DiskShortage? { pressure.isFull ? FullDiskGate(self).shortage : nil }
    /// Whether writes wait because memtables are not flushed fast enough.
    package var isStorageBehind: Bool { pressure.local.isBehind }
    /// The last complete count of the group's keys; nil if there is no count yet or this replica is not the leader.
    package var keyCounts: KeyCounts? { core.role == .leader ? orphanSearch.census.counts : nil }

    /// The sizes of this replica's queues.
    ///
    /// They count the pending reads, the pending barriers, the entries that wait to be applied, and the bytes of
    /// pending writes.
    package var queues: (reads: Int, barriers: Int, applyEntries: Int, proposalBytes: Int) {
        (reads.count, barriers.count, pipeline.count, pendingWriteBytes)
    }

    // MARK: Counters since the node started

    package var damagedEntriesReceived: UInt64 { counters.damagedAppends }
    package var strayMessages: UInt64 { counters.strayMessages }
    package var stalledTicks: UInt64 { counters.stalledTicks }
    package var throttledNanoseconds: UInt64 { counters.throttledNanoseconds }
    package var leaseReads: UInt64 { counters.leaseReads }
    package var readsPastSlowEntries: UInt64 { counters.readsPastSlowEntries }
    package var readsAtFollower: UInt64 { counters.readsAtFollower }
    package var readsPassedToLeader: UInt64 { counters.readsPassedToLeader }
    package var programsRun: UInt64 { counters.programs }
    package var unloggedPrograms: UInt64 { counters.unloggedPrograms }
    package var plainWritesInRounds: UInt64 { counters.plainWritesInRounds }
    /// How many parts of large writes this replica has proposed.
    package var partsProposed: UInt64 { counters.parts }
    package var orphansFound: UInt64 { counters.collections }
    package var rebuilds: UInt64 { counters.rebuilds }
    package var electionsBegun: UInt64 { leadership.electionsBegun }
    package var leaderChanges: UInt64 { leadership.leaderChanges }
    package var stepsAway: UInt64 { leadership.stepsAway }
}
