package import KVBase
package import KVRequests

/// Gives protocol servers the etcd keyspaces of a cluster; thread-safe.
package protocol EtcdService: AnyObject, Sendable {
    /// Returns keyspace `number`, which lives in the initial shard of that number.
    ///
    /// If the cluster has no such shard, the keyspace's calls fail with `notFound`.
    func etcdKeyspace(_ number: Int) -> any EtcdKeyspace
}

/// One keyspace, as seen from one node; it checks no permissions.
///
/// Thread-safe. Completions and sinks are called on the node's home scheduler, possibly before the call returns.
package protocol EtcdKeyspace: AnyObject, Sendable {
    typealias Completion = @Sendable (Result<EtcdReply, EtcdFailure>) -> Void

    /// Checks and runs a command, and calls `completion` once, in bounded time.
    func run(_ command: EtcdCommand, completion: @escaping Completion)

    /// Starts a watch stream, which holds `sink` until it is closed.
    func openWatchStream(_ sink: any EtcdWatchSink) -> any EtcdWatchStream

    /// Returns etcd's snapshot file, whose pieces are raw bytes; the first fetch fixes the revision.
    func snapshot() -> EtcdLongMessage

    /// Describes the keyspace as the nearest replica knows it, which needs no leader.
    func status(completion: @escaping @Sendable (Result<EtcdStatus, EtcdFailure>) -> Void)
}

/// One of etcd's response messages, without the `header` field, which the listener prepends.
package struct EtcdReply: Equatable, Sendable {
    package var revision: Int64
    /// The Raft term to report, adjusted so that it keeps growing when the keyspace moves to another group.
    package var term: UInt64
    package var message: [UInt8]
    /// Replaces `message` if a range in key order, outside a transaction, has several parts.
    package var longMessage: EtcdLongMessage?
    /// Counts a large message against the node's reply budget, so that further large reads wait.
    package var charge: ReplyCharge?

    package init(revision: Int64, term: UInt64, message: [UInt8]) {
        (self.revision, self.term, self.message) = (revision, term, message)
    }
}

package enum EtcdFailure: Error, Equatable, Sendable {
    case refused(EtcdRefusal)
    /// The cluster could not serve the command.
    case failed(ServiceError)
}

package protocol EtcdWatchStream: Sendable {
    func send(_ request: EtcdWatchRequest)

    /// Reports that messages of this total size were sent to the client; events pause while too many are unsent.
    func clientRead(bytes: Int)

    func close()
}

package protocol EtcdWatchSink: AnyObject, Sendable {
    /// Delivers the next `WatchResponse` messages.
    func deliver(_ replies: [EtcdReply])

    /// Called repeatedly once the node has not heard from the keyspace's leader for three seconds, until it does.
    func leaderIsMissing()

    /// The node has closed the stream.
    func streamFailed(_ error: ServiceError)
}

package struct EtcdStatus: Sendable {
    package var state = EtcdState()
    package var cluster: ClusterID?
    /// Nil if this node reaches no leader of the keyspace.
    package var leader: NodeID?
    package var term: UInt64 = 0
    /// The log positions of this node's replica; 0 if it has none.
    package var commitIndex: UInt64 = 0
    package var appliedIndex: UInt64 = 0
    /// Whether writes are refused because of full disks, as far as this node's replica knows.
    package var isDiskFull = false
    /// The watches at this node, and how many of them are behind.
    package var watchCount = 0
    package var laggardCount = 0

    package init() {}
}
