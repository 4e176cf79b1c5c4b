import KVBase
import KVClusterSimulation
import KVRequests
import KVRouting
import Synchronization
import Testing

/// Tests a client that is blocked on a follower when one of its messages finds the queue between the nodes full.
final class FullQueueTests: Sendable {
    enum Message: CaseIterable { case wait, answer, withdrawal }

    private let served = Mutex<[Int]?>(nil)

    @Test func `a pop that is always refused ends after its timeout, and takes nothing`() throws {
        let (placed, queue) = (try ScriptedCluster(seed: 1, nodes: 3, spares: 0), JobQueue("{q}"))
        let leader = try placed.leader(of: GroupID(1))
        func pop(as client: UInt64) throws {
            let claim = ClaimStamp(client: client, sequence: 0)
            let request = BlockingRequest(claim: claim, sources: [queue.source()], timeoutMilliseconds: 5)
            try placed.node(NodeID(leader == NodeID(1) ? 2 : 1)).block(request) { [self] result in
                served.withLock { $0 = (try? result.get())?.elements ?? [] }
            }
            try placed.run(for: .seconds(5))
        }
        _ = try placed.submit(queue.push([5, 6]), at: leader)[0].get()
        try placed.run(for: .seconds(1))

        try LimitScope([.entryPageBytes: 1]).enter { try pop(as: 7) }
        #expect(served.withLock { $0 } == [])
        try pop(as: 8)
        #expect(served.withLock { $0 } == [5])
    }

    @Test(arguments: Message.allCases)
    func `a blocked client is delayed only while the queue is full`(_ message: Message) throws {
        let (placed, queue) = (try ScriptedCluster(seed: 1, nodes: 3, spares: 0), JobQueue("{q}"))
        let leader = try placed.leader(of: GroupID(1))
        let follower = NodeID(leader == NodeID(1) ? 2 : 1)
        let claim = ClaimStamp(client: 7, sequence: 0)
        let request = BlockingRequest(claim: claim, sources: [queue.source()], timeoutMilliseconds: nil)

        if message == .wait { placed.fillQueues(to: leader, for: .milliseconds(100)) }
        try placed.node(follower).block(request) { [self] result in
            served.withLock { $0 = (try? result.get())?.elements ?? [] }
        }
        try placed.run(for: .milliseconds(500))
        if message == .withdrawal {
            placed.fillQueues(to: leader, for: .milliseconds(100))
            try placed.node(follower).withdraw(claim.client)
        } else {
            if message == .answer { placed.fillQueues(to: follower, for: .milliseconds(100)) }
            _ = try placed.submit(queue.push([5]), at: leader)[0].get()
        }
        try placed.run(for: .seconds(1))
        #expect(served.withLock { $0 } == (message == .withdrawal ? [] : [5]))
    }
}
