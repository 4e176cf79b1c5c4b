import KVBase
import KVClusterSimulation
import KVNode
import KVReplication
import KVRequests
import KVService
import KVSimulation
import KVStorage
import KVTestSupport
import Testing

@Suite struct `the garbage of long strings` {
    private static let node = NodeID(1)
    private let placed: ScriptedCluster

    init() throws {
        let pageSize = try #require(StringPageSize(shift: 8))
        placed = try ScriptedCluster(seed: 1, nodes: 1, spares: 0) { $0.limits = RequestLimits(pageSize: pageSize) }
    }

    private var group: GroupReplica {
        get throws { try #require(try placed.node(Self.node).hostedReplica(of: GroupID(1))) }
    }

    private func write(_ fill: (inout RequestBatch) -> Void) throws {
        var batch = RequestBatch()
        batch.strings = try placed.node(Self.node).stringPolicy
        fill(&batch)
        for result in try placed.submit(batch, at: Self.node) { _ = try result.get() }
    }

    private func put(_ key: String, _ value: [UInt8]) throws {
        try write { batch in
            Array(key.utf8).withUnsafeBytes { key in value.withUnsafeBytes { batch.put(key, $0, tag: 0) } }
        }
    }

    @Test func `is found in all shards within two seconds`() throws {
        for _ in 0..<2 { for number in 0..<24 { try put("k\(number)", [UInt8](repeating: 1, count: 40_000)) } }
        try placed.run(for: .seconds(2))
        #expect(try group.orphansFound == 24)
    }

    @Test func `leaves the disk within half a minute, without further writes`() throws {
        let random = SeededRandomness(seed: 1)
        try put("k", (0..<2_000_000).map { _ in UInt8(truncatingIfNeeded: random.next()) })
        func tableBytes() throws -> UInt64 { try group.tablets.map(\.tablet.statistics.fileBytes).reduce(0, +) }
        for hosted in try group.tablets { hosted.tablet.flush() }
        try placed.run(for: .seconds(5))
        #expect(try tableBytes() > 2_000_000)
        try write { batch in Array("k".utf8).withUnsafeBytes { batch.delete($0, tag: 0) } }
        try placed.run(for: .seconds(30))
        #expect(try tableBytes() < 10_000)
    }

    @Test(.thorough) func `includes an abandoned upload after ten minutes`() throws {
        let key = UploadedValue.key(owner: 1, number: 0, in: Slot(rawValue: 5))
        try write { $0.collection(.upload, [key, Array("0".utf8), [UInt8](repeating: 1, count: 5_000)], tag: 0) }
        try placed.run(for: .seconds(590))
        #expect(try group.orphansFound == 0)
        try placed.run(for: .seconds(20))
        #expect(try group.orphansFound == 1)
    }
}
