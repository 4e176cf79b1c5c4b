import KVBase
import KVNode
import KVSimulation
import Testing

@testable import KVClusterSimulation
@testable import KVOperations

extension TakeoverTests {
    @Test func `a snapshot does not skip the replay of writes that precede a silent node's point`() throws {
        let (source, target) = (try group(on: standby[0]), try group(on: standby[1]))
        let (moved, other) = (try key(in: source), try key(in: target))
        let shard = try #require(state.shardMap?.locate(Slot(key: Array(moved.utf8))).shard)
        // Its polls now miss the majority, so the node uses the other node's horizon without storing one.
        let leader = try cluster.leader(of: source)
        for id in main where id != leader { cluster.cut(standby[0], id) }
        try cluster.run(for: .seconds(2))
        for key in [moved, other] { try cluster.put(key, "new", at: main[0]) }
        try cluster.run(for: .seconds(3))
        try #require(status(at: standby[1])?.lagMs ?? .max < 2_000, "the point must be later than the writes")
        let end = try #require(try cluster.node(standby[0]).hostedReplica(of: source)?.lastIndex)
        for id in standby { cluster.crash(id) }
        cluster.heal()
        try move(shard, to: target)
        try outrunLog(of: source, past: end)
        cluster.start(standby[0])
        try cluster.wait("a tablet is kept") {
            (try? cluster.node(standby[0]).control.standby.keptTabletCount) ?? 0 > 0
        }
        cluster.lose(main)
        cluster.start(standby[1])
        try cluster.run(for: .seconds(1))
        try takeOver()
        try cluster.verify(keys: 40)
        #expect(try cluster.get(moved, at: standby[0]) == "new")
    }
}
