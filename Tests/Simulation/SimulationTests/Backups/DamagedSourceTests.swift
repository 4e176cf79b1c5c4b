import KVBase
import KVClusterSimulation
import KVNode
import KVRequests
import KVService
import KVSimulation
import KVStorage
import Testing

@Suite struct `a backup of a damaged replica` {
    @Test func `fails with the name of the file`() throws {
        let (node, placed) = (NodeID(1), try ScriptedCluster(seed: 1, nodes: 1, spares: 0) { _ in })
        var batch = RequestBatch()
        [UInt8](repeating: 1, count: 100).withUnsafeBytes { batch.put($0, $0, tag: 0) }
        for result in try placed.submit(batch, at: node) { _ = try result.get() }
        let held = try placed.ask(node) { $0.beginBackup(.current, of: nil, completion: $1) }.get()
        let group = held.groups[0]
        let tablet = try #require(group.tablets.first { $0.files.contains { SSTableCheck.isTable($0.name) } })
        let name = try #require(tablet.files.map(\.name).first(where: SSTableCheck.isTable))
        placed.disk(of: node).flipBit(
            8 * 60,
            of: "data/groups/\(group.group)/\(tablet.directory.prefix { $0 != "@" })/\(name)"
        )
        let read = try placed.ask(node) {
            $0.readBackup(held.id, path: "\(group.group)/\(tablet.shard)/\(name)", offset: 0, count: 16, completion: $1)
        }
        let error = #expect(throws: ServiceError.self) { try read.get() }
        #expect(error?.code == .corruption && error?.message.contains(name) == true)
    }
}
