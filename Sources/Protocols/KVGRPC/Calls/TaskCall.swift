import GRPCCore
import NIOCore
import NIOHPACK

/// Connects a call's stream to the task in which grpc-swift serves it.
///
/// SENDABLE: the stream and the continuations are used only on the connection's event loop.
final class TaskCall: CallHandler, @unchecked Sendable {
    typealias Request = RPCRequestPart<[UInt8]>
    typealias Response = RPCResponsePart<[UInt8]>
    typealias Body =
        @Sendable (RPCStream<LoopTransport.Inbound, LoopTransport.Outbound>, ServerContext) async -> Void

    /// The task waits for the client once this many bytes of its messages are unread.
    private static let aheadBytesMax = 64 << 10
    private static let cutError = RPCError(code: .unavailable, message: "the call has ended")

    private let descriptor: MethodDescriptor
    private let stream: CallStream
    private let channel: any Channel
    /// The request's first part, until the task has read it.
    private var metadata: Metadata?
    private var reader: CheckedContinuation<Request?, any Error>?
    private var writers: [CheckedContinuation<Void, any Error>] = []
    private var cancellation: ServerContext.RPCCancellationHandle?
    private var isCancelled = false
    /// Whether the task that reads the requests has been cancelled.
    private var isReadingCancelled = false

    init(_ descriptor: MethodDescriptor, _ headers: HPACKHeaders, _ stream: CallStream) {
        (self.descriptor, self.stream, channel) = (descriptor, stream, stream.connection.channel)
        var metadata = Metadata()
        for (name, value, _) in headers { metadata.addString(value, forKey: name) }
        self.metadata = metadata
    }

    /// Serves the call with grpc-swift's router.
    func run(_ body: Body) async {
        await withServerContextRPCCancellationHandle { handle in
            onLoop { [self] in if isCancelled { handle.cancel() } else { cancellation = handle } }
            let requests = AsyncThrowingStream<Request, any Error> { [self] in try await read() }
            await body(
                RPCStream(descriptor: descriptor, inbound: .init(wrapping: requests), outbound: .init(wrapping: self)),
                ServerContext(
                    descriptor: descriptor,
                    remotePeer: Self.name(of: channel.remoteAddress),
                    localPeer: Self.name(of: channel.localAddress),
                    cancellation: handle
                )
            )
        }
        await finish()
    }

    /// An address as gRPC writes it, such as `ipv4:10.0.0.1:4711`.
    private static func name(of address: SocketAddress?) -> String {
        guard let address, let host = address.ipAddress, let port = address.port else { return "unknown" }
        return address.protocol == .inet6 ? "ipv6:[\(host)]:\(port)" : "ipv4:\(host):\(port)"
    }

    private func onLoop(_ job: @escaping @Sendable () -> Void) {
        if channel.eventLoop.inEventLoop { job() } else { channel.eventLoop.execute(job) }
    }

    // MARK: The stream's events

    func inputArrived() {
        guard let waiting = reader.take() else { return }
        guard !stream.hasEnded else { return waiting.resume(throwing: Self.cutError) }
        do throws(RPCError) {
            switch try stream.nextInput() {
            case .message(let bytes): waiting.resume(returning: .message(Array(buffer: bytes)))
            case .awaited: reader = waiting
            case .ended: waiting.resume(returning: nil)
            }
        } catch {
            waiting.resume(throwing: error)
        }
    }

    func outputDrained() { for writer in exchange(&writers, with: []) { writer.resume() } }

    func serverIsStopping() {
        isCancelled = true
        cancellation.take()?.cancel()
    }

    func callWasCut() {
        serverIsStopping()
        interruptWaits()
    }

    private func interruptWaits() {
        reader.take()?.resume(throwing: Self.cutError)
        for writer in exchange(&writers, with: []) { writer.resume(throwing: Self.cutError) }
    }

    // MARK: The task's side

    private func read() async throws -> Request? {
        try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { continuation in
                onLoop { [self] in
                    if let metadata = metadata.take() { return continuation.resume(returning: .metadata(metadata)) }
                    guard !isReadingCancelled else { return continuation.resume(throwing: CancellationError()) }
                    reader = continuation
                    inputArrived()
                }
            }
        } onCancel: {
            // A cancellation handler must not resume a continuation, because it runs under the task's lock.
            channel.eventLoop.execute { [self] in
                isReadingCancelled = true
                reader.take()?.resume(throwing: CancellationError())
            }
        }
    }

    private func send(_ part: Response, _ continuation: CheckedContinuation<Void, any Error>) {
        guard !stream.hasEnded else { return continuation.resume(throwing: Self.cutError) }
        switch part {
        case .metadata(let metadata):
            var headers = HPACKHeaders.answered
            headers.add(metadata)
            stream.send(headers: headers)
        case .message(let bytes):
            guard stream.send(message: bytes) else { return continuation.resume(throwing: Self.cutError) }
            guard stream.unreadBytes < Self.aheadBytesMax else { return writers.append(continuation) }
        case .status(let status, let metadata):
            stream.finish(HPACKHeaders(status: status.code, status.message, metadata))
            interruptWaits()
        }
        continuation.resume()
    }
}

extension TaskCall: ClosableRPCWriterProtocol {
    func write(_ part: Response) async throws {
        try await withCheckedThrowingContinuation { continuation in onLoop { [self] in send(part, continuation) } }
    }

    func write(contentsOf parts: some Sequence<Response>) async throws {
        for part in parts { try await write(part) }
    }

    /// Ends a call that has no status yet.
    func finish() async { onLoop { [self] in stream.refuse(.internalError, "the call ended without a status") } }

    func finish(throwing error: any Error) async { await finish() }
}
