import KVAdminModel
import KVBase
import KVRequests
import KVService

/// The cluster as Redis Cluster clients see it: masters that own slots, and the replicas of each master.
///
/// In Redis, a node is either a master or a replica. Here, a node that leads any group is a master. Any other node is
/// the replica of one master whose data it holds. A node that holds no master's data is a master without slots, like a
/// new node in Redis.
struct ClusterMap: Sendable {
    struct Node: Sendable {
        var id: NodeID
        var address: ClientAddress
        var isConnected: Bool
    }

    struct Master: Sendable {
        var node: Node
        /// The master's slots in ascending order, with adjacent ranges merged.
        var ranges: [ClosedRange<Int>] = []
        var replicas: [Node] = []
        /// The groups that own this master's slots.
        var groups: Set<GroupID> = []
    }

    let status: NodeStatus
    let ownID: NodeID
    /// All nodes whose address is known, this one first.
    let nodes: [Node]
    /// The masters, sorted by their first slot; masters without slots come last.
    private(set) var masters: [Master] = []
    private let locations: [GroupID: NodeStatus.GroupLocation]

    init(_ status: NodeStatus) {
        self.status = status
        ownID = NodeID(reported: status.node)
        let all =
            [(status.node, status.addresses, true)]
            + status.advertisedPeers.map { ($0.id, $0.addresses, $0.isConnected) }
        let nodes = all.compactMap { id, addresses, isConnected in
            Self.address(addresses).map { Node(id: NodeID(reported: id), address: $0, isConnected: isConnected) }
        }
        self.nodes = nodes
        locations = Dictionary(status.locations.map { (GroupID(reported: $0.id), $0) }) { first, _ in first }
        for range in status.slotRanges {
            guard let leader = leader(of: range.group),
                let node = nodes.first(where: { $0.id == leader })
            else { continue }
            let index = masters.firstIndex { $0.node.id == leader } ?? masters.endIndex
            if index == masters.endIndex { masters.append(Master(node: node)) }
            masters[index].groups.insert(range.group)
            if let last = masters[index].ranges.last, last.upperBound + 1 == range.first {
                masters[index].ranges[masters[index].ranges.count - 1] = last.lowerBound...range.last
            } else {
                masters[index].ranges.append(range.first...range.last)
            }
        }
        if !masters.isEmpty { assignReplicas() }
    }

    private func leader(of group: GroupID) -> NodeID? {
        let leader = locations[group]?.leader ?? status.groups.first { $0.id == group.description }?.leader
        return leader.map(NodeID.init(reported:))
    }

    private func holds(_ node: NodeID, _ group: GroupID) -> Bool {
        locations[group]?.nodes.contains(node.description) ?? true
    }

    /// Assigns a master to each node that leads no group, so that the node appears as that master's replica.
    ///
    /// The node must hold some of the master's data. The best master is the one with the fewest groups missing on the
    /// node; ties go to the master with fewer replicas. Nodes are assigned in order of id, so that every node computes
    /// the same result.
    private mutating func assignReplicas() {
        for node in nodes.ordered(by: { $0.id < $1.id }) where !masters.contains(where: { $0.node.id == node.id }) {
            let choices = masters.enumerated().compactMap { index, master in
                let lacking = master.groups.count { !holds(node.id, $0) }
                return lacking < master.groups.count ? (lacking, master.replicas.count, index) : nil
            }
            if let (_, _, index) = choices.min(by: <) {
                masters[index].replicas.append(node)
            } else {
                masters.append(Master(node: node))
            }
        }
    }

    /// Returns the master's replicas that are connected and hold all of `slots`.
    func replicas(of master: Master, holding slots: ClosedRange<Int>) -> [Node] {
        master.replicas.filter { node in
            node.isConnected && status.slotRanges.allSatisfy { !slots.contains($0.first) || holds(node.id, $0.group) }
        }
    }

    /// The ranges of slots that have a known leader, in ascending order.
    var ledRanges: [(range: ClosedRange<Int>, master: Master)] {
        masters.flatMap { master in master.ranges.map { ($0, master) } }.ordered { $0.0.lowerBound < $1.0.lowerBound }
    }

    /// How many slots have a known leader.
    var ledSlotCount: Int { masters.flatMap(\.ranges).reduce(0) { $0 + $1.count } }

    /// The address of a node's cluster listener, or else of its plain Redis listener.
    static func address(_ addresses: [String: String]) -> ClientAddress? {
        (addresses["resp_redirect"] ?? addresses["resp"]).flatMap { ClientAddress($0) }
    }

    /// This node's entry in `masters`; nil if this node is shown as a replica.
    var own: Master? { masters.first { $0.node.id == ownID } }

    /// The slots whose keys this node lists and counts: those that it leads or, as a replica, those of its master.
    var ownSlots: SlotSet {
        SlotSet((own ?? masters.first { master in master.replicas.contains { $0.id == ownID } })?.ranges ?? [])
    }

    /// The slots whose data this node holds.
    var heldRanges: [ClosedRange<Int>] {
        status.slotRanges.filter { holds(ownID, $0.group) }.map { $0.first...$0.last }
    }

    /// The master of a replica; nil if the node is a master itself, or if no master is known.
    func master(of node: NodeID) -> Node? {
        masters.first { master in master.replicas.contains { $0.id == node } }?.node
    }

    /// A Redis node id of 40 hexadecimal digits: 24 from the cluster id, and 16 from the node id.
    func id(of node: NodeID) -> String {
        let cluster = status.cluster.filter(\.isHexDigit).lowercased()
        let padded = String(cluster.prefix(24)) + String(repeating: "0", count: max(0, 24 - cluster.count))
        return padded + hexadecimal(node.rawValue)
    }

    // MARK: As text

    /// CLUSTER INFO.
    var information: String {
        let assigned = ledRanges.reduce(0) { $0 + ($1.master.node.isConnected ? $1.range.count : 0) }
        let epoch = (status.groups.map(\.term) + status.locations.map(\.term)).max() ?? 0
        return [
            "cluster_enabled:1", "cluster_state:\(assigned == Slot.count ? "ok" : "fail")",
            "cluster_slots_assigned:\(Slot.count)", "cluster_slots_ok:\(assigned)",
            "cluster_slots_pfail:0", "cluster_slots_fail:\(Slot.count - assigned)",
            "cluster_known_nodes:\(nodes.count)", "cluster_size:\(masters.count { !$0.ranges.isEmpty })",
            "cluster_current_epoch:\(epoch)",
            "cluster_my_epoch:\(epoch)",
            // There is no cluster bus, but clients expect its counters.
            "cluster_stats_messages_sent:0", "cluster_stats_messages_received:0",
            "total_cluster_links_buffer_limit_exceeded:0",
        ].map { $0 + "\r\n" }.joined()
    }

    /// A node's line in CLUSTER NODES and CLUSTER REPLICAS.
    func line(of node: Node) -> String {
        let own = masters.first { $0.node.id == node.id }
        let flags = (node.id == ownID ? "myself," : "") + (own == nil ? "slave" : "master")
        let ranges = (own?.ranges ?? []).map {
            $0.count == 1 ? " \($0.lowerBound)" : " \($0.lowerBound)-\($0.upperBound)"
        }
        return "\(id(of: node.id)) \(node.address)@0 \(flags)\(node.isConnected ? "" : ",\(failureFlag)")"
            + " \(master(of: node.id).map { id(of: $0.id) } ?? "-")"
            + " 0 0 0 \(node.isConnected ? "connected" : "disconnected")\(ranges.joined())"
    }

    /// The flag of unreachable nodes.
    ///
    /// A node that reaches no majority may be cut off itself. As in Redis, it then only suspects the others.
    private var failureFlag: String {
        let peers = status.advertisedPeers
        return 2 * (peers.count(where: \.isConnected) + 1) > peers.count + 1 ? "fail" : "fail?"
    }
}
