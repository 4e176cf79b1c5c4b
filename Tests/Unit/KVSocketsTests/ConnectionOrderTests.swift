import KVListening
import KVSockets
import Logging
import NIOCore
import NIOPosix
import Testing

@Suite struct ConnectionOrderTests {
    @Test func `the input of a closed connection is read before that of the next, whichever loops they get`()
        async throws
    {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 3)
        let (inputs, received) = AsyncStream.makeStream(of: String.self)
        let listener = try await SocketListener(
            host: "127.0.0.1",
            port: 0,
            on: group,
            keepAliveDelay: .zero,
            policy: AcceptPolicy(Logger(label: "test"), nil),
            keepsOrder: true
        ) { stream in
            let owner = Recorder()
            owner.onInput = { received.yield(String(buffer: $0)) }
            stream.open(for: owner)
        }
        let sent = (0..<100).map(String.init)
        let client = MultiThreadedEventLoopGroup.singleton.next()
        for text in sent {
            let channel = try await ClientBootstrap(group: client).connect(to: listener.address).get()
            channel.writeAndFlush(ByteBuffer(string: text), promise: nil)
            try await channel.close()
        }
        #expect(await inputs.prefix(sent.count).reduce([]) { $0 + [$1] } == sent)
        await listener.stop()
        try await group.shutdownGracefully()
    }
}
