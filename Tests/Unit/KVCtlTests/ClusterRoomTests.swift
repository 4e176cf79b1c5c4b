import KVBase
import KVRedisFormat
import Testing

@testable import KVClient
@testable import kvctl

@Suite struct `the room for an import` {
    /// About 100 kB in database 1, half of which expires.
    private var demands: [Database: ClusterRoom.Demand] {
        var demand = ClusterRoom.Demand()
        for expires in [false, true] {
            demand.addKey(bytes: 50_000, elements: 5, longestElementBytes: 10_000, expires: expires)
        }
        return [Database.selectable[1]: demand]
    }

    @Test(arguments: [
        ("maxmemory:0", 0, 0), ("maxmemory:110000", 0, 0), ("maxmemory:110000\ndata_bytes:20000", 1, 0),
        ("maxmemory_db1:policy=noeviction,limit=110000,used=20000", 1, 0),
        ("maxmemory_db2:policy=noeviction,limit=1", 0, 0),
        ("maxmemory:40000\nmaxmemory_general:policy=allkeys-lru,limit=40000", 0, 1),
        ("maxmemory_general:policy=allkeys-lru,limit=9000", 1, 0),
        ("maxmemory_general:policy=volatile-lru,limit=60000", 0, 1),
        ("maxmemory_general:policy=volatile-lru,limit=40000", 1, 0),
        ("maxmemory_general:policy=volatile-lru,limit=1\nmaxmemory_db1:policy=noeviction,limit=0", 0, 0),
    ])
    func `a limit stops an import unless eviction makes room`(info: String, obstacles: Int, notes: Int) {
        let findings = ClusterRoom(nodes: [("kv1:6400", ServerInfo(info))]).judge(demands)
        #expect(findings.obstacles.count == obstacles && findings.notes.count == notes)
    }

    @Test(arguments: [(3, false), (4, false), (6, true)])
    func `three copies must fit on the disks`(nodes: Int, fits: Bool) {
        var placement = ClusterPlacement()
        placement.groups = [.init(id: GroupID(1))]
        placement.groups[0].nodes = ["1", "2", "3"]
        placement.nodes = (1...UInt64(nodes)).map { id in
            var node = ClusterPlacement.Node(id: NodeID(id))
            (node.replicas, node.capacityBytes) = (1, 60_000)
            return node
        }
        var report = CheckReport(source: "redis")
        report.obstacles = ClusterRoom(placement: placement).judge(demands).obstacles
        #expect(report.failure?.exit == (fits ? nil : .partial))
    }
}
