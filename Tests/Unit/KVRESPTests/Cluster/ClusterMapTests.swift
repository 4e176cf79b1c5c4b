import KVAdminModel
import KVBase
import KVService
import Testing

@testable import KVRedisCommands

@Suite struct `the cluster map with groups on some of the nodes` {
    /// Builds the map that node `own` sees in a six-node cluster.
    ///
    /// The groups share the slots equally, and each group's first node is its leader.
    private func map(at own: UInt64, _ groups: [UInt64]..., standby: [String] = []) -> ClusterMap {
        func addresses(_ id: UInt64) -> [String: String] { ["resp": "10.0.0.\(id):6379"] }
        var status = NodeStatus(
            node: NodeID(own),
            cluster: ClusterID(high: 1, low: 2),
            incarnation: Incarnation(1),
            softwareVersion: "0",
            isReady: true,
            alarms: [],
            groups: [],
            peers: (1...6).filter { $0 != own }.map {
                .init(id: NodeID($0), isConnected: true, addresses: addresses($0))
            },
            storage: NodeStatus.Storage()
        )
        (status.addresses, status.standbyNodes) = (addresses(own), standby)
        for (index, numbers) in groups.enumerated() {
            let (id, nodes) = (GroupID(UInt32(index + 1)), numbers.map { NodeID($0) })
            let (first, end) = (index * Slot.count / groups.count, (index + 1) * Slot.count / groups.count)
            status.locations.append(.init(id: id, leader: nodes[0], term: 1, nodes: nodes.sorted(), voterCount: 3))
            status.slotRanges.append(.init(first: first, last: end - 1, group: id))
        }
        return ClusterMap(status)
    }

    private func families(_ map: ClusterMap) -> [[UInt64]] {
        map.masters.map { ([$0.node] + $0.replicas).map(\.id.rawValue) }
    }

    @Test(arguments: 1...6 as ClosedRange<UInt64>)
    func `every node names the same masters, and replicas that hold their data`(own: UInt64) {
        let map = map(at: own, [1, 2, 6], [2, 3, 5], [3, 4, 5])
        #expect(families(map) == [[1, 6], [2, 5], [3, 4]])
        #expect(map.information.contains("cluster_state:ok"))
    }

    @Test func `only standby nodes list the standby`() {
        #expect(families(map(at: 2, [1, 2, 3, 4, 5], standby: ["5", "6"])) == [[1, 2, 3, 4]])
        #expect(families(map(at: 5, [1, 2, 3, 4, 5], standby: ["5", "6"])) == [[1, 2, 3, 4, 5], [6]])
    }

    @Test func `a node without data is a master without slots`() {
        let map = map(at: 6, [1, 2, 3], [4, 5, 3])
        #expect(families(map) == [[1, 2], [4, 3, 5], [6]])
        #expect(map.line(of: map.nodes[0]).hasSuffix("myself,master - 0 0 0 connected"))
        #expect(map.information.contains("cluster_size:2\r\n"))
    }

    @Test func `a range lists only the replicas that hold it`() {
        let map = map(at: 1, [1, 2, 3], [6, 1], [1, 4, 5])
        let master = map.masters[0]
        #expect(master.ranges.map { map.replicas(of: master, holding: $0).map(\.id.rawValue) } == [[2, 3], [4, 5]])
    }
}
