/// Counts the events at one replica since its node started.
struct ReplicaCounters: Sendable {
    /// Appends that were dropped because an entry failed its checksum.
    var damagedAppends: UInt64 = 0
    /// Messages that the core refused.
    var strayMessages: UInt64 = 0
    /// How many storage checks found that writes had to wait for flushes; a check runs at each tick and flush.
    var stalledTicks: UInt64 = 0
    /// The total length of the pauses that `WriteThrottle` has ordered.
    var throttledNanoseconds: UInt64 = 0
    var leaseReads: UInt64 = 0
    var readsPastSlowEntries: UInt64 = 0
    /// Linearizable reads that this replica has accepted as a follower.
    var readsAtFollower: UInt64 = 0
    var readsPassedToLeader: UInt64 = 0
    /// Programs that the leader executor ran.
    var programs: UInt64 = 0
    /// Those of the programs that needed no log entry.
    var unloggedPrograms: UInt64 = 0
    var plainWritesInRounds: UInt64 = 0
    /// The number of entries that this replica has proposed as parts of large writes.
    var parts: UInt64 = 0
    /// Orphaned collections that the collector found.
    var collections: UInt64 = 0
    /// How often the replica was rebuilt from a snapshot after a quarantine.
    var rebuilds: UInt64 = 0
}
