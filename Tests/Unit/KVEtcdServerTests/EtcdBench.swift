import KVAccess
import KVFakeService
import KVService
import KVTelemetry
import Logging
import NIOCore
import NIOEmbedded
import NIOHPACK
import NIOHTTP2
import SwiftProtobuf

@testable import KVEtcdServer
@testable import KVGRPC

func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

/// A server over a scripted keyspace, with connections that need no socket.
final class EtcdBench {
    private struct PlainHasher: PasswordHashing {
        func hash(_ password: [UInt8]) -> String? { String(decoding: password, as: UTF8.self) }
        func verify(_ password: [UInt8], against hash: String) -> Bool { password == bytes(hash) }
    }

    let keyspace = ScriptedKeyspace()
    let server: EtcdServer
    private var users = AccessState()

    init(
        needsLogin: Bool = false,
        tokens: LoginTokens = LoginTokens(nil),
        _ adjust: (inout EtcdSettings) -> Void = { _ in }
    ) {
        var settings = EtcdSettings()
        adjust(&settings)
        let control = AccessControl(isDemanded: needsLogin)
        let authenticator = Authenticator(control, hasher: PlainHasher(), key: [1], now: { 0 }, pool: { $0() })
        let (member, logger) = (
            MemberIdentity(cluster: 9, member: 1), Logger(label: "") { _ in SwiftLogNoOpLogHandler() }
        )
        server = EtcdServer(
            keyspace,
            FakeService(),
            authenticator,
            tokens,
            member,
            settings,
            MetricRegistry(),
            logger
        )
    }

    func change(_ command: AccessCommand) {
        _ = users.apply(command)
        server.authenticator.control.update(users)
    }

    /// Starts the gRPC method that has this path in the gateway, and sends it all its requests.
    @discardableResult
    func call(_ path: String, _ requests: String..., metadata: HPACKHeaders = [:]) throws -> BenchCall {
        let method = EtcdMethod.byGatewayPath[path]
        let messages = try requests.compactMap {
            try method?.request.init(textFormatString: $0).serializedBytes() as [UInt8]?
        }
        return try BenchCall(server, method?.path ?? path, messages, metadata)
    }
}

/// One gRPC call on a connection of its own; the client reads only when a test asks for the answers.
final class BenchCall {
    let channel = EmbeddedChannel()
    let table: CallTable

    init(_ server: EtcdServer, _ path: String, _ messages: [[UInt8]], _ metadata: HPACKHeaders = [:]) throws {
        table = CallTable(channel, server.limits, open: server.serveCalls(on: channel))
        try channel.pipeline.syncOperations.addHandler(table)
        var headers: HPACKHeaders = [
            ":method": "POST", ":path": path, "content-type": "application/grpc", "any": "thing",
        ]
        headers.add(contentsOf: metadata)
        var body = ByteBuffer()
        for message in messages {
            body.writeMultipleIntegers(UInt8(0), UInt32(message.count))
            body.writeBytes(message)
        }
        try channel.writeInbound(HTTP2Frame(streamID: 1, payload: .headers(.init(headers: headers))))
        try channel.writeInbound(
            HTTP2Frame(streamID: 1, payload: .data(.init(data: .byteBuffer(body), endStream: true)))
        )
    }

    deinit { _ = try? channel.finish() }

    /// The new messages, and the code and text of the status if the call has ended.
    func read() throws -> (messages: [ByteBuffer], status: String?) {
        channel.embeddedEventLoop.run()
        var (body, messages, status) = (ByteBuffer(), [ByteBuffer](), String?.none)
        while let frame = try channel.readOutbound(as: HTTP2Frame.self) {
            if case .data(let part) = frame.payload, case .byteBuffer(let piece) = part.data {
                body.writeImmutableBuffer(piece)
            }
            if case .headers(let part) = frame.payload, part.endStream {
                status = (part.headers["grpc-status"] + part.headers["grpc-message"]).joined(separator: " ")
            }
        }
        while body.readBytes(length: 1) != nil, let message = body.readLengthPrefixedSlice(as: UInt32.self) {
            messages.append(message)
        }
        return (messages, status)
    }

    var status: String? { get throws { try read().status } }
}
