import KVAccess
import KVBase
import KVFakeService
import KVRequests
import KVTelemetry
import Logging
import NIOCore
import NIOEmbedded

@testable import KVRESP
@testable import KVRedisCommands

/// A server with one client on a channel without a socket.
final class RESPHarness {
    let service: FakeService
    let server: RESPServer
    let channel: EmbeddedChannel
    let registry = MetricRegistry()

    init(
        limits: RequestLimits = RequestLimits(),
        authenticator: Authenticator? = nil,
        scanPositionsMax: Int = 4_096,
        sharing other: RESPHarness? = nil,
        _ change: (inout RESPSettings) -> Void = { _ in }
    ) throws {
        let service = other?.service ?? FakeService(limits: limits, scanPositionsMax: scanPositionsMax)
        self.service = service
        var settings = RESPSettings(node: NodeID(1), softwareVersion: "0.1.0") { service.now }
        settings.sendsSequences = false
        settings.scripts.leaseMilliseconds = 0
        change(&settings)
        server = RESPServer(
            service: service,
            authenticator: authenticator,
            settings: settings,
            metrics: registry,
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        )
        channel = try Self.connect(to: server)
        service.run(programsWith: server.makeScriptRunner(channel.eventLoop))
    }

    private static func connect(to server: RESPServer) throws -> EmbeddedChannel {
        let channel = EmbeddedChannel()
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        try server.adopt(channel)
        return channel
    }

    /// The id of a client, by default of the first.
    func id(of other: EmbeddedChannel? = nil) throws -> UInt64 { try (other ?? channel).connection().session.info.id }

    /// Connects another client.
    func connect() throws -> EmbeddedChannel { try Self.connect(to: server) }

    /// Delivers bytes to the server as one read, and returns the resulting output.
    ///
    /// Uses the first client by default.
    func send(_ bytes: [UInt8], on other: EmbeddedChannel? = nil) throws -> String {
        try (other ?? channel).writeInbound(ByteBuffer(bytes: bytes))
        return try received(on: other)
    }

    func send(_ text: String) throws -> String { try send(Array(text.utf8)) }

    /// Sends a command as an array of bulk strings.
    func call(_ arguments: String...) throws -> String { try send(encode(arguments)) }

    /// Takes the output so far.
    func received(on other: EmbeddedChannel? = nil) throws -> String {
        let channel = other ?? channel
        channel.embeddedEventLoop.run()
        var all = ByteBuffer()
        while var part = try channel.readOutbound(as: ByteBuffer.self) { all.writeBuffer(&part) }
        return String(buffer: all)
    }

    func setWritable(_ isWritable: Bool) {
        channel.isWritable = isWritable
        channel.pipeline.fireChannelWritabilityChanged()
    }
}

/// A command as an array of bulk strings.
func encode(_ arguments: [String]) -> [UInt8] {
    var text = "*\(arguments.count)\r\n"
    for argument in arguments { text += "$\(argument.utf8.count)\r\n\(argument)\r\n" }
    return Array(text.utf8)
}

/// A command line as an array of bulk strings.
func encode(line: String) -> [UInt8] {
    encode(line.split(separator: " ").map(String.init))
}

/// A command in which each word `%` stands for a binary key.
func encode(_ arguments: [String], with key: [UInt8]) -> [UInt8] {
    let words = arguments.map { $0 == "%" ? key : Array($0.utf8) }
    return Array("*\(words.count)\r\n".utf8) + words.flatMap { Array("$\($0.count)\r\n".utf8) + $0 + [13, 10] }
}
