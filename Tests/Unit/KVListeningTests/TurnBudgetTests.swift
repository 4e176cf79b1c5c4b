import KVListening
import NIOCore
import NIOPosix
import Synchronization
import Testing

struct TurnBudgetTests {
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
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1, metricsDelegate: TurnBudget.Observer())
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

    /// Runs `body` on a loop with a budget.
    private func withLoop(_ body: (any EventLoop) async throws -> Void) async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1, metricsDelegate: TurnBudget.Observer())
        let loop = group.next()
        try await loop.scheduleTask(in: .milliseconds(20)) {}.futureResult.get()
        try await body(loop)
        try await group.shutdownGracefully()
    }

    private static func useUpSlice(of work: TurnWork) {
        var slice = TurnBudget.beginSlice(of: work)
        while slice.hasRoom() {}
    }

    @Test func `a flood of one kind of work delays another kind by only a few of its tasks`() async throws {
        try await withLoop { loop in
            let done = Atomic(0)
            let seen = loop.makePromise(of: Int.self)
            loop.execute {
                for _ in 0..<50 {
                    loop.executeFairly(.pushes) {
                        Self.useUpSlice(of: .pushes)
                        done.add(1, ordering: .relaxed)
                    }
                }
                loop.executeFairly(.consensus) { seen.succeed(done.load(ordering: .relaxed)) }
            }
            let doneBefore = try await seen.futureResult.get()
            #expect(doneBefore <= 3)
            await withCheckedContinuation { end in loop.executeFairly(.pushes) { end.resume() } }
            #expect(done.load(ordering: .relaxed) == 50)
        }
    }

    @Test func `a measured turn names the work that took most of it, and its long command`() async throws {
        try await withLoop { loop in
            let named = loop.makePromise(of: MeasuredTurn.self)
            loop.execute {
                TurnBudget.measureTurns { if $0.command != nil { named.succeed($0) } }
                for _ in 0..<5 { Self.useUpSlice(of: .commands) }
                TurnBudget.noteLongCommand("mget")
            }
            let turn = try await named.futureResult.get()
            #expect(turn.cause == .commands && turn.command == "mget" && turn.nanoseconds > 0)
        }
    }

    @Test func `held input reaches a channel's handlers whole, and before its end`() async throws {
        final class Reader: ChannelInboundHandler, Sendable {
            typealias InboundIn = ByteBuffer
            let text = Mutex("")
            let ended: EventLoopPromise<String>

            init(_ ended: EventLoopPromise<String>) { self.ended = ended }

            func channelRead(context: ChannelHandlerContext, data: NIOAny) {
                text.withLock { $0 += String(buffer: Self.unwrapInboundIn(data)) }
                TurnBudgetTests.useUpSlice(of: .commands)
            }

            func channelInactive(context: ChannelHandlerContext) { ended.succeed(text.withLock { $0 }) }
        }
        try await withLoop { loop in
            let (ended, text) = (loop.makePromise(of: String.self), (0..<20_000).map(String.init).joined())
            let server = try await ServerBootstrap(group: loop)
                .childChannelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: 2_048))
                .childChannelInitializer { $0.pipeline.addHandlers(FairInput(), Reader(ended)) }
                .bind(host: "127.0.0.1", port: 0).get()
            let client = try await ClientBootstrap(group: loop).connect(to: try #require(server.localAddress)).get()
            try await client.writeAndFlush(ByteBuffer(string: text)).get()
            try await client.close()
            #expect(try await ended.futureResult.get() == text)
        }
    }
}
