import KVListening
import NIOCore
import NIOPosix
import Synchronization
import Testing

struct SocketTurnsTests {
    /// Tasks that keep rescheduling themselves until a connection is accepted, or until `stepsMax` is reached.
    private final class Chains: Sendable {
        static let stepsMax = 2_000_000
        let isAccepted = Atomic(false)
        let order = Mutex<[Int]>([])

        func step(_ chain: Int, on loop: any EventLoop) {
            let count = order.withLock { order in
                order.append(chain)
                return order.count
            }
            guard count < Self.stepsMax, count < 10_000 || !isAccepted.load(ordering: .relaxed) else { return }
            loop.executeFairly { self.step(chain, on: loop) }
        }
    }

    @Test func `a loop serves its sockets during chains of tasks, and keeps the order of the tasks`() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1, metricsDelegate: SocketTurns.Observer())
        let (loop, chains) = (group.next(), Chains())
        let accepted = loop.makePromise(of: Int.self)
        let server = try await ServerBootstrap(group: group).childChannelInitializer { channel in
            chains.isAccepted.store(true, ordering: .relaxed)
            accepted.succeed(chains.order.withLock { $0.count })
            return channel.eventLoop.makeSucceededVoidFuture()
        }.bind(host: "127.0.0.1", port: 0).get()
        let address = try #require(server.localAddress)
        // The delay lets the loop complete one tick, so that its tick observer has run before the chains start.
        let client = try await loop.flatScheduleTask(in: .milliseconds(20)) {
            for chain in 0..<3 { chains.step(chain, on: loop) }
            return ClientBootstrap(group: group).connect(to: address)
        }.futureResult.get()
        #expect(try await accepted.futureResult.get() < Chains.stepsMax)
        while chains.order.withLock({ $0.count }) < 10_000 { try await Task.sleep(for: .milliseconds(1)) }
        await withCheckedContinuation { done in loop.executeFairly { done.resume() } }
        #expect(chains.order.withLock { $0.enumerated().allSatisfy { $0.element == $0.offset % 3 } })
        try await client.close()
        try await group.shutdownGracefully()
    }
}
