/// Why a keyspace refused a command, which then changed nothing.
///
/// The raw values are sent between nodes.
package enum EtcdRefusal: UInt8, Error, Sendable, CaseIterable {
    case emptyKey = 1
    case keyNotFound, valueProvided, leaseProvided, tooManyOperations, duplicateKey, compacted, futureRevision
    case requestTooLarge, leaseNotFound, leaseExists, leaseTooLong
    // The following errors have no counterpart in etcd.
    case keyTooLong, transactionTooLarge, responseTooLarge, leaseFull, tooManyLeases
    case importRunning, keyspaceInUse, importReplaced, importInconsistent, deletionTooLarge

    /// The error text, which must match etcd's exactly because clients compare it as a string.
    package var message: String {
        switch self {
        case .emptyKey: "etcdserver: key is not provided"
        case .keyNotFound: "etcdserver: key not found"
        case .valueProvided: "etcdserver: value is provided"
        case .leaseProvided: "etcdserver: lease is provided"
        case .tooManyOperations: "etcdserver: too many operations in txn request"
        case .duplicateKey: "etcdserver: duplicate key given in txn request"
        case .compacted: "etcdserver: mvcc: required revision has been compacted"
        case .futureRevision: "etcdserver: mvcc: required revision is a future revision"
        case .requestTooLarge: "etcdserver: request is too large"
        case .leaseNotFound: "etcdserver: requested lease not found"
        case .leaseExists: "etcdserver: lease already exists"
        case .leaseTooLong: "etcdserver: too large lease TTL"
        case .keyTooLong: "kv: the key is longer than \(EtcdLimits.keyBytesMax) bytes; use a shorter key"
        case .transactionTooLarge:
            "kv: the request would change more than \(EtcdLimits.changesMax) keys or handle more than "
                + "\(EtcdLimits.workBytesMax >> 20) MiB; nothing was changed; divide it into smaller ranges"
        case .deletionTooLarge:
            "kv: the range has more keys than memory.limit allows in one deletion; nothing was changed; "
                + "divide it into smaller ranges"
        case .responseTooLarge: "kv: the response is too large; set a limit, and read the range in pages"
        case .leaseFull:
            "kv: a lease can have \(EtcdLimits.changesMax) keys, whose names can take "
                + "\(EtcdLimits.leaseKeyBytesMax >> 20) MiB; grant another lease"
        case .tooManyLeases: "kv: the keyspace has \(EtcdLimits.leasesMax) leases; revoke some, or let keys share them"
        case .importRunning: "kv: an import into this keyspace is unfinished; wait, or repeat 'kvctl etcd import'"
        case .keyspaceInUse: "kv: the keyspace has been written to; import into an unused keyspace"
        case .importReplaced: "kv: this import was cancelled or replaced by another; start it again"
        case .importInconsistent: "kv: the imported keys contradict the source's revision or count; start again"
        }
    }

    /// The number of the gRPC status.
    package var statusCode: Int {
        switch self {
        case .emptyKey, .keyNotFound, .valueProvided, .leaseProvided, .tooManyOperations, .duplicateKey,
            .requestTooLarge, .keyTooLong, .importInconsistent:
            3
        case .leaseNotFound: 5
        case .transactionTooLarge, .responseTooLarge, .leaseFull, .tooManyLeases, .deletionTooLarge: 8
        case .leaseExists, .importRunning, .keyspaceInUse, .importReplaced: 9
        case .compacted, .futureRevision, .leaseTooLong: 11
        }
    }
}
