import KVBase
import KVEtcd
import KVNode
import KVRaft
import KVRequests
import KVSimulation
import Testing

@testable import KVClusterSimulation

struct FairReadTests {
    private final class Departed: Requester {
        func hasAbandoned(_ tag: UInt64) -> Bool { true }
    }

    /// Takes as long for each reply as its world says.
    private final class CostlySink: ReplySink, Sendable {
        let world: SimulatedWorld
        let count = Captured(0)

        init(_ world: SimulatedWorld) { self.world = world }

        func complete(_ tag: UInt64, _ reply: borrowing Reply) {
            world.charge(keys: 1)
            if reply.outcome == .absent { count.value += 1 }
        }
    }

    private static func read(ofKeys count: Int) -> RequestBatch {
        var batch = RequestBatch()
        for number in 0..<count { Array("k\(number)".utf8).withUnsafeBytes { batch.get($0, tag: UInt64(number)) } }
        batch.joinLast(count)
        return batch
    }

    @Test func `replies that take far longer than the election timeout cause no election`() throws {
        let plain = try ScriptedCluster.plain(seed: 8)
        let (leader, sink, flaws) = (try plain.leader(of: GroupID(1)), CostlySink(plain.world), Captured<[String]>([]))
        var leadership = CalmLeadership()
        plain.cluster.network.onSend = { node, group, message in
            if let flaw = leadership.flaw(in: message, of: group, from: node) { flaws.value.append(flaw) }
        }
        try plain.put("a", "v", at: leader)
        // The replies take 0.8 s together, and 40 ms in each slice.
        plain.world.workCost = (byte: 0, key: 5_000)
        plain.send(Self.read(ofKeys: 160_000), at: leader, to: sink)
        try plain.run(for: .seconds(3))
        #expect(sink.count.value == 160_000)
        #expect(flaws.value == [])
    }

    @Test func `a read of more keys than one slice gets each key's own value`() throws {
        let plain = try ScriptedCluster.plain(seed: 5)
        let leader = try plain.leader(of: GroupID(1))
        let (count, present) = (20_000, [0, 8_191, 8_192, 19_999])
        for number in present { try plain.put("k\(number)", "v\(number)", at: leader) }
        let values = try plain.submit(Self.read(ofKeys: count), at: plain.follower()).map { try $0.get().value }
        #expect(values.indices.filter { values[$0] != nil } == present)
        #expect(values.compactMap { $0 } == present.map { Array("v\($0)".utf8) })
    }

    @Test func `a count ends when its client has left, unless another client shares it`() throws {
        let plain = try ScriptedCluster.plain(seed: 6)
        let leader = try plain.leader(of: GroupID(1))
        try plain.put("a", "v", at: leader)
        let totals = Captured<[UInt64?]>([])
        // The first count runs alone, and the other two share the next pass.
        for interest in [ReadInterest(of: Departed(), in: 0), ReadInterest(of: Departed(), in: 0), nil] {
            try plain.node(leader).census(.linearizable, of: nil, in: nil, for: interest) {
                totals.value.append(try? $0.get().total)
            }
        }
        try plain.run(for: .seconds(1))
        #expect(totals.value == [nil, 1, 1])
    }

    @Test func `a large etcd deletion leaves equal replicas through a restart`() throws {
        let plain = try ScriptedCluster.plain(seed: 7)
        let (leader, follower) = (try plain.leader(of: GroupID(1)), try plain.follower())
        func run(_ command: EtcdCommand) throws -> EtcdResult {
            let reply = try plain.submit(command.request(in: Slot(rawValue: 0)), at: leader)[0].get()
            return try (reply.value ?? []).withUnsafeBytes { try EtcdResult(decoding: $0) }
        }
        for key: UInt8 in 1...9 { _ = try run(.step(.put(EtcdPut([key], [key])))) }
        _ = try run(.deleteMany(EtcdKeyRange([2], end: [9]), bytesMax: 1 << 20))
        _ = try run(.step(.put(EtcdPut([5], [0]))))
        // Field 2 of the response is the number of deleted keys.
        #expect(try run(.step(.delete(.everything, returnsPrevious: false))).message == [16, 3])
        plain.crash(follower)
        plain.start(follower)
        try plain.run(for: .seconds(3))
        try plain.checkReplicas()
    }
}
