import KVCollections
import KVEtcd
import KVRequests
import KVStorage

/// The changes that an entry makes to one shard, as an overlay hands them to the shard's state machine.
struct EntryChanges: Sendable {
    let mark: TabletMark
    let batch: WriteBatch
    let pages: PageChanges
    let hasLongRoot: Bool
    let events: KeyEvents
    let removals: [Removal]
    let expiredCount: UInt64
}

/// An entry that a worker has prepared.
///
/// Unlike an entry of the leader executor, it has replies, and may change the lock row or an etcd keyspace.
struct PreparedEntry: Sendable {
    let changes: EntryChanges
    let arena: [UInt8]
    let replies: [StagedReply]
    let faults: [ServiceError]
    let eventSources: [EventSource]
    let openings: [LoggedOpening]?
    let lock: ShardLock?
    let etcdNews: EtcdNews?
}
