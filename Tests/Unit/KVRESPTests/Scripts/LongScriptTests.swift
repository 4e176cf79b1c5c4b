import KVBase
import KVFakeService
import KVRequests
import KVTelemetry
import Logging
import NIOCore
import NIOPosix
import Testing

@testable import KVRESP
@testable import KVRedisCommands

/// These tests use real sockets, because a long script replies from another thread.
@Suite(.serialized) struct LongScriptTests {
    private static let endless = "redis.call('PUBLISH', 'c', 1) while true do pcall(redis.call, 'PING') end"

    /// Runs `body` with two clients of a server whose busy threshold is 1 ms.
    ///
    /// The first client runs the scripts.
    private func withClients(
        _ body: (FakeService, RESPServer, LineClient, LineClient) async throws -> Void
    ) async throws {
        let (group, service) = (MultiThreadedEventLoopGroup(numberOfThreads: 2), FakeService())
        let server = RESPServer(
            service: service,
            settings: RESPSettings(node: NodeID(1), softwareVersion: "0.1.0") { service.now },
            metrics: MetricRegistry(),
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        )
        service.run(programsWith: server.makeScriptRunner(group.next()))
        let address = try await server.start(on: group, host: "127.0.0.1", port: 0)
        let (runner, other) = (try await LineClient(address, group), try await LineClient(address, group))
        #expect(await other.ask("CONFIG", "SET", "busy-reply-threshold", "1") == "+OK")
        try await body(service, server, runner, other)
        await server.stop()
        try await group.shutdownGracefully()
    }

    private func waitUntilBusy(_ client: LineClient) async {
        while await client.ask("PING") == "+PONG" {}
    }

    @Test func `the client of a killed script goes on`() async throws {
        try await withClients { _, _, runner, other in
            runner.send("EVAL", Self.endless, "0")
            runner.send("PING")
            await waitUntilBusy(other)
            #expect(await other.ask("FUNCTION", "KILL").hasPrefix("-BUSY "))
            #expect(await other.ask("SCRIPT", "KILL") == "+OK")
            #expect(await other.ask("PING") == "+PONG")
            #expect(await runner.line() == "-ERR Script killed by user with SCRIPT KILL. Nothing was done.")
            #expect(await runner.line() == "+PONG")
        }
    }

    @Test func `a function is shown by STATS, and ended by FUNCTION KILL`() async throws {
        try await withClients { _, _, runner, other in
            runner.send(
                "FUNCTION",
                "LOAD",
                "#!lua name=l\nredis.register_function('f', function() while true do end end)"
            )
            runner.send("FCALL", "f", "0", "x")
            await waitUntilBusy(other)
            #expect(await other.ask("SCRIPT", "KILL").hasPrefix("-BUSY "))
            other.send("FUNCTION", "STATS")
            #expect(await other.words(until: "duration_ms") == "*4 running_script *6 name f command *4 fcall f 0 x")
            _ = await other.words(until: "functions_count")
            #expect(await other.line() == ":1")
            #expect(await other.ask("FUNCTION", "KILL") == "+OK")
        }
    }

    @Test func `only a script without keys may pass the limit on steps`() async throws {
        try await withClients { _, _, runner, _ in
            let script = "for i = 1, 6e7 do end return 1"
            #expect(await runner.ask("EVAL", script, "0") == ":1")
            #expect(await runner.ask("EVAL", script, "1", "k").contains("raise limits.script_steps"))
        }
    }

    @Test func `a script can still be killed after its client has disconnected`() async throws {
        try await withClients { _, _, runner, other in
            runner.send("EVAL", Self.endless, "0")
            await waitUntilBusy(other)
            try await runner.channel.close()
            #expect(await other.ask("SCRIPT", "KILL") == "+OK")
        }
    }

    @Test func `stopping the server ends the script`() async throws {
        try await withClients { _, server, runner, other in
            runner.send("EVAL", Self.endless, "0")
            await waitUntilBusy(other)
            await server.stop()
            #expect(await runner.line().hasPrefix("-ERR the script was ended because the node is stopping"))
        }
    }
}

/// Reads replies line by line; after the end of the connection, every line is empty.
private final class LineClient {
    private final class Reader: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer
        let (bytes, sink) = AsyncStream.makeStream(of: UInt8.self)

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            for byte in Self.unwrapInboundIn(data).readableBytesView { sink.yield(byte) }
        }

        func channelInactive(context: ChannelHandlerContext) { sink.finish() }
    }

    let channel: any Channel
    private var bytes: AsyncStream<UInt8>.Iterator

    init(_ address: SocketAddress, _ group: any EventLoopGroup) async throws {
        let reader = Reader()
        bytes = reader.bytes.makeAsyncIterator()
        channel = try await ClientBootstrap(group: group).channelInitializer { $0.pipeline.addHandler(reader) }
            .connect(to: address).get()
    }

    func send(_ words: String...) { channel.writeAndFlush(ByteBuffer(bytes: encode(words)), promise: nil) }

    func ask(_ words: String...) async -> String {
        channel.writeAndFlush(ByteBuffer(bytes: encode(words)), promise: nil)
        return await line()
    }

    func line() async -> String {
        var line: [UInt8] = []
        while let byte = await bytes.next(), byte != 0x0a { line.append(byte) }
        return String(decoding: line.dropLast(), as: UTF8.self)
    }

    /// Reads lines until one equals `last`, and returns the earlier lines without RESP's `$length` headers.
    func words(until last: String) async -> String {
        var words: [String] = []
        while case let word = await line(), word != last, !word.isEmpty {
            if !word.hasPrefix("$") { words.append(word) }
        }
        return words.joined(separator: " ")
    }
}
