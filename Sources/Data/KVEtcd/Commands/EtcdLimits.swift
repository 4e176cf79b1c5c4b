/// The limits of a keyspace.
///
/// Replicas enforce the static limits when they apply a command, so changing one needs a new feature level.
package struct EtcdLimits: Sendable {
    package static let keyBytesMax = 16 << 10
    /// How many keys one transaction may change, and so how many a lease may have.
    package static let changesMax = 100_000
    /// How many bytes one transaction may read and write.
    package static let workBytesMax = 64 << 20
    /// The most memory that a `deleteMany` may take, so that its rows fit into one memtable.
    package static let deletionBytesMax = 2 << 30
    /// How many changes of one revision watches can receive.
    package static let revisionEventsMax = 2 * changesMax
    /// The maximum total length of a lease's keys, limited because a revocation reads and writes them several times.
    package static let leaseKeyBytesMax = 16 << 20
    package static let leasesMax = 1_000_000
    package static let leaseSeconds: ClosedRange<Int64> = 2...9_000_000_000
    /// The revisions and versions that an import accepts.
    package static let importedNumbers: Range<Int64> = 1..<1 << 56
    /// How deep transactions may be nested.
    package static let depthMax = 128
    /// The maximum size of an encoded command, which must fit into a log entry.
    package static let commandBytesMax = 15 << 20

    /// The maximum number of comparisons or steps in a branch of a transaction, like etcd's `--max-txn-ops`.
    package var operationsMax = 128
    /// The size at which events are divided for a watch that accepts fragments.
    package var fragmentBytes = 2 << 20
    /// The maximum size of a response that is sent in parts.
    package var responseBytesMax = 2 << 30
    /// The memory for the parts of all long `Range` responses; further parts are read twice.
    package var keptBytesMax = 64 << 20
    /// The number of unread bytes at which a watch stream's events pause.
    ///
    /// All streams together may have 64 times as many.
    package var unreadBytesMax = 4 << 20

    package init() {}
}
