import KVBase
import KVNodeCore
import KVReplication
import KVShard

/// A node's answer to the coordinator of a recovery.
struct NodeSurvey: Sendable, Equatable {
    var node: NodeID
    var incarnation: Incarnation
    var record: RecoveryRecord
    /// The peers to which the node is connected.
    var connected: [NodeID] = []
    /// Whether a replica is still being created, written or moved, so that the survey may soon be outdated.
    var isBusy = false
    var replicas: [GroupID: ReplicaSurvey] = [:]
    /// The kept tablets, and on a standby node the tablets of all replicas; nil if the node's release keeps none.
    var copies: [TabletCopy]?
    /// The groups whose standby replica on this node has entries that the main site has lost, with their fork times.
    var conflicts: [GroupID: UInt64] = [:]
    /// The node's recovery point, in milliseconds since 1970; 0 if it has none.
    var pointTime: UInt64 = 0
    /// How many shards the cluster had before its first split.
    var initialShardCount: UInt64 = 0
}

/// An entry at which a log could end; positions compare like logs in an election.
struct LogEnd: Sendable, Comparable {
    var term: Term
    var index: LogIndex
    /// The time of the last write through `index`, in milliseconds since 1970.
    var milliseconds: UInt64

    static func < (one: LogEnd, other: LogEnd) -> Bool { (one.term, one.index) < (other.term, other.index) }
}

/// A replica's tablets, and the entries of its log that would change them or its membership.
struct ReplicaSurvey: Sendable, Equatable {
    struct Tablet: Sendable, Equatable {
        var epoch: Epoch
        /// Nil unless the shard was split.
        var slots: Range<Int>?
        var isFrozen = false
        var isReleased = false
    }

    /// A step of a move or a split that the replica has not applied.
    struct Order: Sendable, Equatable {
        /// Where the log would end without this entry.
        let before: LogEnd
        let payload: [UInt8]
        let entry: ShardOrderEntry

        /// Fails if the payload holds other requests.
        init?(_ payload: [UInt8], after before: LogEnd) {
            guard let entry = ShardOrderEntry(payload) else { return nil }
            (self.before, self.payload, self.entry) = (before, payload, entry)
        }
    }

    /// The replica, with its log as far as it is durable; a standby replica's log ends at `standbyIndex`.
    var summary: SurvivingReplica
    var term: Term = 0
    /// The log cannot end before this index.
    var heldIndex: LogIndex = 0
    var commitIndex: LogIndex = 0
    /// The highest index of group 0 on which the replica's configuration depends.
    var controllerIndex: LogIndex = 0
    var lowestPeerReplica: UInt64 = 0
    /// Whether the replica runs, and its data is not known to be damaged.
    var isIntact = true
    /// Whether the replica leads its group and accepts writes.
    var isServing = false
    /// Whether the log has a change of the configuration that is not applied.
    var isChangingMembers = false
    /// The last entry that a standby replica has applied; nil for any other replica.
    var standbyIndex: LogIndex?
    var tablets: [ShardID: Tablet] = [:]
    var orders: [Order] = []
    /// Empty if the node's release keeps none.
    var termStarts = TermStarts()

    /// An empty replica has no configuration yet, so it cannot know that it is a standby replica.
    var isStandbyOrEmpty: Bool { standbyIndex != nil || end.index == 0 }

    /// Whether a copy on the replica's node is one of its tablets.
    func holds(_ copy: TabletCopy) -> Bool {
        guard let tablet = tablets[copy.shard], !tablet.isReleased else { return false }
        return tablet.epoch == copy.version.epoch && tablet.isFrozen == copy.version.isFrozen
            && copy.loggedTime <= end.milliseconds
    }

    func kinship(with other: ReplicaSurvey) -> TermStarts.Kinship {
        termStarts.kinship(at: (end.index, end.milliseconds), with: other.termStarts, at: other.end.milliseconds)
    }

    var end: LogEnd {
        get { LogEnd(term: summary.lastTerm, index: summary.lastIndex, milliseconds: summary.lastMilliseconds) }
        set {
            (summary.lastTerm, summary.lastIndex) = (newValue.term, newValue.index)
            summary.lastMilliseconds = newValue.milliseconds
        }
    }
}

/// A surveyed copy with its node.
typealias LocatedCopy = (node: NodeID, copy: TabletCopy)

/// A surveyed replica with its node.
struct LocatedReplica {
    let node: NodeID
    let survey: ReplicaSurvey

    var id: ReplicaID { survey.summary.replica }
}
