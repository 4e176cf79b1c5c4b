package import KVBase

/// Reports the cluster's recent past, of which every node has a copy in memory.
///
/// Thread-safe. Times are in milliseconds since 1970.
package protocol TimelineService: AnyObject, Sendable {
    /// The traffic of all nodes together, oldest first, in the intervals that end after `since`.
    func traffic(since: UInt64, completion: @escaping @Sendable ([TrafficSample]) -> Void)
    /// The recent events, newest first.
    func events(completion: @escaping @Sendable ([TimelineEvent]) -> Void)
    /// The latest `NodeNote` of each member, even if that member is down.
    func notes(completion: @escaping @Sendable ([NodeID: NodeNote]) -> Void)
}

/// The operations that clients sent during one interval.
package struct TrafficSample: Sendable, Equatable {
    package static let intervalMilliseconds: UInt64 = 10_000

    /// The end of the interval, a multiple of `intervalMilliseconds`.
    package var endsAt: UInt64
    package var requests: UInt64
    package var failures: UInt64
    /// A histogram with the buckets of `Distribution.latencyBounds`; empty buckets at the end may be left out.
    package var latencyCounts: [UInt64]

    package init(endsAt: UInt64, requests: UInt64 = 0, failures: UInt64 = 0, latencyCounts: [UInt64] = []) {
        self.endsAt = endsAt
        self.requests = requests
        self.failures = failures
        self.latencyCounts = latencyCounts
    }
}

package struct TimelineEvent: Sendable, Equatable {
    /// The topic of an event.
    ///
    /// Each kind has its own limit, so that a burst of events of one kind does not evict those of other kinds.
    package enum Kind: String, Sendable, CaseIterable {
        case election
        /// A group or a shard moves.
        case move
        case member
        /// A node starts, or becomes unreachable or reachable.
        case node
        case alarm
        /// An administrator's change, which only administrators may see.
        case admin
    }

    package var kind: Kind
    /// The event as a sentence.
    package var text: String
    package var isProblem: Bool
    package var time: UInt64 = 0
    /// The node that saw the event.
    package var node = NodeID(0)

    package init(_ kind: Kind, _ text: String, isProblem: Bool = false) {
        self.kind = kind
        self.text = text
        self.isProblem = isProblem
    }
}

/// The facts about a node that the other nodes remember after it has failed.
package struct NodeNote: Sendable, Equatable {
    /// The placement driver's plan for replacing the replicas of unreachable nodes.
    package struct Repair: Sendable, Equatable {
        package var isEnabled = false
        package var isPaused = false
        /// The members that may get replicas while they are up.
        package var holders: [NodeID] = []
        /// When the driver will give up waiting for each unreachable node.
        package var dueAt: [NodeID: UInt64] = [:]
        /// The reasons why repairs cannot continue without an operator.
        package var obstacles: [String] = []

        package init() {}
    }

    package var writtenAt: UInt64 = 0
    package var zone = ""
    /// The size of the node's tablets.
    package var dataBytes: UInt64 = 0
    /// The earliest expiry among the node's certificates; nil without TLS.
    package var certificateExpiresAt: UInt64?
    /// Nil unless the node leads group 0.
    package var repair: Repair?

    package init() {}
}
