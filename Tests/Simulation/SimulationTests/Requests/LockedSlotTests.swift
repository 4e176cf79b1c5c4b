import KVBase
import KVController
import KVNode
import KVRequests
import Synchronization
import Testing

@testable import KVClusterSimulation

@Suite struct `requests behind a locked slot` {
    private final class Connection: ReplySink {
        private let number: UInt32
        private let tags = Mutex<[UInt64]>([])

        init(_ number: UInt32) { self.number = number }

        /// The tags of the successful writes, in the order of their replies.
        var written: [UInt64] { tags.withLock { $0 } }

        func connection(of tag: UInt64) -> UInt32? { number }

        func complete(_ tag: UInt64, _ reply: borrowing Reply) {
            if reply.outcome != .failed { tags.withLock { $0.append(tag) } }
        }

        func write(_ keys: [String], at node: Node) {
            var batch = RequestBatch()
            for (tag, key) in keys.enumerated() { KeyCommand.set(key, to: "x").append(to: &batch, tag: UInt64(tag)) }
            node.submit(batch, to: self)
        }
    }

    /// Returns a cluster in which the slot of `a` stays locked until `release`; node 2 leads that slot's group.
    private func lockedCluster() throws -> TransactionStage {
        let stage = try TransactionStage(seed: 1, SimulationOptions(), separatesGroups: false) { _ in }
        stage.holdOutcome()
        stage.clients.send(stage.clients.appending(to: stage.a, stage.b))
        try stage.heldStep()
        try stage.placed.run(for: .milliseconds(10))
        return stage
    }

    @Test(arguments: [2, 3])
    func `a write waits only behind the earlier write of its own connection`(nodeNumber: Int) throws {
        let stage = try lockedCluster()
        let node = try stage.placed.node(NodeID(UInt64(nodeNumber)))
        let map = try #require(stage.placed.state.shardMap)
        let keys: [String] = (0..<64).map { "{other-\($0)}" }
        let unlocked = keys.filter { map.locate(Slot(key: Array($0.utf8))).group == stage.participant }
        let (first, second) = (Connection(1), Connection(2))
        first.write([stage.a, unlocked[0]], at: node)
        second.write([unlocked[1]], at: node)
        try stage.placed.run(for: .milliseconds(50))
        #expect(first.written.isEmpty)
        #expect(second.written == [0])

        // The order must also hold across batches.
        first.write([unlocked[2]], at: node)
        try stage.placed.run(for: .milliseconds(50))
        #expect(first.written.isEmpty)
        stage.placed.release()
        try stage.placed.wait("the writes succeed", seconds: 3) { first.written.count == 3 }
    }

    @Test func `a flush that only some groups apply has an unknown outcome`() throws {
        let stage = try lockedCluster()
        let result: Result<Bool, ServiceError> = try stage.placed.ask(NodeID(2)) {
            $0.submit(ShardRequest.clear, completion: $1)
        }
        let error = #expect(throws: ServiceError.self) { try result.get() }
        #expect(error?.code == .unknownOutcome)
        #expect(error?.message.contains("only some of the keys") == true)
        stage.placed.release()
        let kept = try stage.clients.ask(KeyCommand.get(stage.a))
        let deleted = try stage.clients.ask(KeyCommand.get(stage.b))
        #expect(kept.outcome == .found)
        #expect(deleted.outcome == .absent)
    }
}
