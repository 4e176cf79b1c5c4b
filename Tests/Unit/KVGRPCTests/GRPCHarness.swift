import GRPCCore
import GRPCNIOTransportHTTP2TransportServices
import GRPCProtobuf
import KVAccess
import KVFakeService
import KVRequests
import KVTelemetry
import Logging
import NIOCore
import NIOPosix
import SwiftProtobuf

@testable import KVGRPC

/// A gRPC listener backed by a fake service, and a grpc-swift client connected to it.
struct GRPCHarness: Sendable {
    let service: FakeService
    let registry: MetricRegistry
    let listener: GRPCListener
    let client: GRPCClient<HTTP2ClientTransport.WrappedChannel>
    let port: Int

    static func run(
        service: FakeService = FakeService(),
        settings: GRPCSettings = GRPCSettings(),
        authenticator: Authenticator? = nil,
        loops: Int = 2,
        _ body: @escaping @Sendable (GRPCHarness) async throws -> Void
    ) async throws {
        let registry = MetricRegistry()
        let (ports, listening) = AsyncStream<Int>.makeStream()
        let listener = GRPCListener(
            service: service,
            authenticator: authenticator,
            settings: settings,
            metrics: registry,
            on: (0..<loops).map { _ in MultiThreadedEventLoopGroup.singleton.next() },
            host: "127.0.0.1",
            port: 0,
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
            onListening: { listening.yield($0.port ?? 0) }
        )
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask {
                try await listener.run()
                listening.finish()
            }
            var iterator = ports.makeAsyncIterator()
            guard let port = await iterator.next() else { throw RPCError(code: .unavailable, message: "no listener") }
            let transport = try await HTTP2ClientTransport.WrappedChannel.wrapping { configure in
                try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                    .connect(host: "127.0.0.1", port: port, channelInitializer: configure)
            }
            try await withGRPCClient(transport: transport) { client in
                let harness = GRPCHarness(
                    service: service,
                    registry: registry,
                    listener: listener,
                    client: client,
                    port: port
                )
                try await body(harness)
                // The transport traps if it is shut down before it has started, and any call waits for that start.
                let _: Grpc_Health_V1_HealthCheckResponse? =
                    try? await harness.call(.check, Grpc_Health_V1_HealthCheckRequest(), timeout: .seconds(10))
            }
            listener.stop()
            try await group.next()
        }
    }

    /// Sends raw bytes on a new connection, and returns everything received until the server closes it.
    func exchange(_ bytes: ByteBuffer) async throws -> [UInt8] {
        let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .connect(host: "127.0.0.1", port: port) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
                }
            }
        return try await channel.executeThenClose { inbound, outbound in
            try await outbound.write(bytes)
            var all: [UInt8] = []
            // The server may end the connection with a reset, so ignore errors.
            do { for try await part in inbound { all += Array(buffer: part) } } catch {}
            return all
        }
    }

    /// Makes a unary call.
    func call<Request: Message & Sendable, Response: Message & Sendable>(
        _ method: GRPCMethod,
        _ request: Request,
        _ metadata: Metadata = [:],
        timeout: Duration? = nil
    ) async throws -> Response {
        var options = CallOptions.defaults
        options.timeout = timeout
        return try await client.unary(
            request: ClientRequest(message: request, metadata: metadata),
            descriptor: Self.descriptor(method),
            serializer: ProtobufSerializer<Request>(),
            deserializer: ProtobufDeserializer<Response>(),
            options: options
        ) { try $0.message }
    }

    /// Makes a streaming call.
    func stream<Request: Message & Sendable, Response: Message & Sendable>(
        _ method: GRPCMethod,
        _ metadata: Metadata = [:],
        send: @escaping @Sendable (RPCWriter<Request>) async throws -> Void,
        receive: @escaping @Sendable (RPCAsyncSequence<Response, any Error>) async throws -> Void
    ) async throws {
        try await client.bidirectionalStreaming(
            request: StreamingClientRequest(metadata: metadata, producer: send),
            descriptor: Self.descriptor(method),
            serializer: ProtobufSerializer<Request>(),
            deserializer: ProtobufDeserializer<Response>(),
            options: .defaults
        ) { response in try await receive(response.messages) }
    }

    static func descriptor(_ method: GRPCMethod) -> MethodDescriptor {
        let parts = method.path.split(separator: "/").map(String.init)
        return MethodDescriptor(fullyQualifiedService: parts[0], method: parts[1])
    }

    // MARK: Short forms

    func put(_ key: String, _ value: String, _ metadata: Metadata = [:]) async throws -> Kv_V1_PutResponse {
        try await call(.put, Kv_V1_PutRequest.with(key, value), metadata)
    }

    func get(_ key: String, _ metadata: Metadata = [:], timeout: Duration? = nil) async throws -> Kv_V1_GetResponse {
        var request = Kv_V1_GetRequest()
        request.key = .init(key.utf8)
        return try await call(.get, request, metadata, timeout: timeout)
    }
}

extension Kv_V1_PutRequest {
    static func with(_ key: String, _ value: String) -> Kv_V1_PutRequest {
        var request = Kv_V1_PutRequest()
        request.key = .init(key.utf8)
        request.value = .init(value.utf8)
        return request
    }
}

/// Runs a call, and returns its error code and reason; nil if it succeeds.
func failure(_ call: () async throws -> Void) async -> (code: RPCError.Code, reason: String)? {
    do {
        try await call()
        return nil
    } catch let error as RPCError {
        // An error without details has no reason.
        let details = (try? error.unpackGoogleRPCStatus())?.details ?? []
        return (error.code, details.compactMap(\.errorInfo).first?.reason ?? "")
    } catch {
        return (.internalError, "\(error)")
    }
}
