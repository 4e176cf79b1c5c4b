import KVBase
import KVRequests
import KVService

/// The kind of Redis server that a listener presents.
///
/// Clients probe a server in many ways, and then choose how to use it. All answers about the server therefore derive
/// from this role. See docs/design/redis.md.
package enum ListenerRole: String, Sendable {
    /// A single Redis without replicas: the listener `resp`, which answers for the whole cluster.
    case standalone
    /// A node of a Redis Cluster: the listener `resp_cluster`, whose clients add up the answers of the nodes.
    case cluster
    /// A sentinel: the listener `resp_sentinel`, which serves no data.
    case sentinel

    /// The mode in HELLO and INFO.
    var mode: String { rawValue }

    /// The value of the label `transport` in the listener's metrics.
    var transportName: String { self == .sentinel ? "resp_sentinel" : "resp" }

    /// The databases that clients may select.
    var databases: [Database] { self == .cluster ? [.first] : Database.selectable }

    /// The nodes whose subscribers are counted, and whose keyspace events are delivered.
    var messageScope: MessageScope { self == .cluster ? .node : .cluster }

    /// The node's place among masters and replicas; `map` is nil until the node has reported its status.
    func replication(in map: ClusterMap?) -> Replication {
        guard self == .cluster, let map else { return .master(replicas: []) }
        guard let own = map.own else { return .replica(master: map.master(of: map.ownID)) }
        return .master(replicas: own.replicas.filter(\.isConnected))
    }

    /// The slots whose keys the listener lists and counts; nil means all slots.
    func slots(in map: ClusterMap?) -> SlotSet? { self == .cluster ? map?.ownSlots : nil }

    /// Redis's error if only a node of a Redis Cluster has this command, and the listener is not such a node.
    ///
    /// Clients match its words. CLUSTER KEYSLOT is exempt, because users need it to choose hash tags.
    func refusalOfClusterCommand(_ arguments: Arguments) -> RESPError? {
        guard self != .cluster, arguments.count < 2 || !arguments.matches(1, "KEYSLOT") else { return nil }
        return .own("ERR This instance has cluster support disabled")
    }
}
