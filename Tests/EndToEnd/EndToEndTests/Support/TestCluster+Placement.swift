import Foundation
import KVClient
import KVTestSupport
import Testing

extension TestCluster {
    /// The placement settings to test with.
    ///
    /// Long runs also test `all`, which puts every group on every node.
    static let layouts = TestSet.long.cases("placement.replicas=auto", "placement.replicas=all")

    /// Waits until the placement driver is idle and `condition` holds, and returns the placement.
    @discardableResult
    func waitForRest(and condition: (ClusterPlacement) -> Bool = { _ in true }) throws -> ClusterPlacement {
        var last: ClusterPlacement?
        let isReached = Poll.until(90) {
            // Poll slowly, because each request makes the driver collect reports from all nodes.
            usleep(200_000)
            last = nodes.lazy.compactMap(\.placement).first
            return last.map { $0.isAtRest && $0.groups.allSatisfy { $0.leader != nil } && condition($0) } ?? false
        }
        return try #require(isReached ? last : nil, "\(String(describing: last))")
    }

    /// Expects that every group has three replicas on these nodes, and that no other replica is on their disks.
    func expectThreeReplicas(on ids: [Int]) throws {
        let names = Set(ids.map(String.init))
        let groups = try waitForRest { Set($0.groups.flatMap(\.nodes)) == names }.groups
        #expect(groups.allSatisfy { $0.nodes.count == 3 }, "\(groups)")
        for node in try ids.map(node) {
            let placed = Set(["0"] + groups.filter { $0.nodes.contains("\(node.id)") }.map(\.id))
            _ = try Poll.until(20) { try node.storedGroups() == placed }
            #expect(try node.storedGroups() == placed, "node \(node.id)")
        }
    }

    /// Expects that the replicas of each group become equal after the last write.
    func expectEqualReplicas(askingNode id: Int) throws {
        if try Poll.until(20, { try kvctl("digest", node: id).code == 0 }) { return }
        try kvctl("digest", node: id).successfulText()
    }
}

extension TestCluster.Node {
    /// The placement as this node reports it; nil if the node does not answer.
    fileprivate var placement: ClusterPlacement? {
        // A dead or removed node has no answer, and the caller asks the next node.
        try? JSONDecoder().decode(
            ClusterPlacement.self,
            from: Data(HTTPExchange.send("GET", "/admin/v1/placement", port: http).body)
        )
    }

    /// The ids of the groups that have a directory on this node.
    func storedGroups() throws -> Set<String> {
        Set(try FileManager.default.contentsOfDirectory(atPath: data + "/groups"))
    }
}
