import KVBackup

/// How far a chain of rounds has shipped the logs; the content of a round's mark.
package struct LogPosition: Document, Equatable {
    struct Cursor: Codable, Equatable, Sendable {
        var group: UInt32
        /// The last entry that is stored.
        var index: UInt64 = 0
        /// The checksum of that entry; nil if no node had the entry, or if an older release shipped it.
        var checksum: UInt32?
        /// How often the group had been recovered; nil until its log has been read.
        var recoveries: UInt64?
        /// Whether the group has no shard, and all its entries about shards are stored.
        var isEmpty = true
    }

    /// In the order of the groups' numbers.
    var cursors: [Cursor] = []
    var nextGroup: UInt32 = 0
    /// The shards' epochs before the last whole round.
    var epochs: [UInt64] = []
    /// The latest time of any stored entry, in milliseconds since 1970.
    var entryTimeMs: UInt64 = 0
    /// When the eviction rules last changed; nil if they never did, or if an older release wrote the mark.
    var rulesSinceMs: UInt64?
    /// When the director last saw the eviction rules of the previous round, if they have changed since.
    var earlierRulesUntilMs: UInt64?

    /// The mark that a whole round with this position proves.
    func mark(at round: Stamp) -> LogMark {
        LogMark(timeMs: round.timeMs, indexes: Dictionary(cursors.map { ($0.group, $0.index) }, uniquingKeysWith: max))
    }
}

/// A request to ship a group's log.
struct LogRead: Codable, Equatable, Sendable {
    let group: UInt32
    /// The last entry that is stored; nil only asks where the log ends.
    let after: UInt64?
    /// If the node's entry `after` has another checksum than this, the node ships nothing.
    var checksum: UInt32?
}

/// The outcome of a `LogRead`.
enum LogProgress: Codable, Equatable, Sendable {
    /// The entries through `last` are stored; `end` covers every write that was acknowledged before the request.
    ///
    /// `checksum` is that of the node's entry `last`, if the node has read that entry.
    case shipped(last: UInt64, end: UInt64, recoveries: UInt64, entryTimeMs: UInt64, checksum: UInt32?)
    /// The replica no longer has the next entry, or never had it.
    case lacking
    case failed(String)
}
