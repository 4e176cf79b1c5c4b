import KVBase
import KVEnvironment
import KVRequests

/// A node's state for serving the change stream.
///
/// See docs/design/changes.md.
final class ChangeFeed {
    /// The repeated read that fetches one group's new changes for this node.
    struct FetchPoll {
        let id: UInt64
        let shards: [ShardID]
    }

    /// The shard ranges that `tails` and the waiting queries are based on.
    var ranges: ShardRanges
    var queries: [UInt64: OpenChangeQuery] = [:]
    /// The queries that have caught up and wait for new changes.
    var waiting = WatchIndex()
    var tails: [ShardID: ChangeTail] = [:]
    var polls: [GroupID: FetchPoll] = [:]
    /// The last time at which a long-polling query was open, in monotonic nanoseconds.
    var wantedAt: UInt64 = 0
    var counts = ChangeCounts()

    init(_ ranges: ShardRanges) { self.ranges = ranges }

    /// The open queries in arrival order, which keeps simulations deterministic.
    var sortedQueries: [OpenChangeQuery] { queries.values.ordered { $0.id < $1.id } }

    var measured: ChangeCounts {
        var measured = counts
        measured.openQueries = queries.count
        measured.tailBytes = tails.values.reduce(0) { $0 + $1.bytes }
        return measured
    }
}

package struct ChangeCounts: Sendable {
    package var openQueries = 0
    package var tailBytes = 0
    /// The number of events that this node has returned to clients.
    package var events: UInt64 = 0
    /// The number of reads made for individual queries; excludes the shared reads that fill each `ChangeTail`.
    package var reads: UInt64 = 0
    /// The number of queries that failed because the requested changes were already deleted.
    package var compacted: UInt64 = 0

    package init() {}
}
