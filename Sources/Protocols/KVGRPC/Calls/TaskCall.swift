import NIOCore
import NIOHPACK
import SwiftProtobuf
import Synchronization

/// Serves a call that has one request message and several steps, such as a scan, in a task.
///
/// The task starts once the message has arrived. It is never interrupted, so a long one must watch `isCancelled`.
///
/// SENDABLE: the stream and the mutable state are used only on the connection's event loop.
final class TaskCall: CallHandler, @unchecked Sendable {
    /// Returns the response of a unary call, or nil at the end of a stream.
    private typealias Body = @Sendable (TaskCall) async throws -> [UInt8]?

    let call: OneCall
    private let stream: CallStream
    private let opener: CallOpener
    private let eventLoop: any EventLoop
    private let decode: (ByteBuffer) throws(GRPCStatus) -> Body
    private let cancelled = Atomic(false)
    private var onCancel: (@Sendable () -> Void)?
    private var writer: CheckedContinuation<Void, any Error>?
    private var expiry: Scheduled<Void>?

    private init(
        _ call: OneCall,
        _ stream: CallStream,
        _ opener: CallOpener,
        decode: @escaping (ByteBuffer) throws(GRPCStatus) -> Body
    ) {
        (self.call, self.stream, self.opener, self.decode) = (call, stream, opener, decode)
        eventLoop = stream.connection.eventLoop
    }

    /// A call with one response.
    convenience init<Request: Message, Response: Message>(
        _ call: OneCall,
        _ stream: CallStream,
        _ opener: CallOpener,
        answer: @escaping @Sendable (Request, OneCall) async throws -> Response
    ) {
        self.init(call, stream, opener) { bytes throws(GRPCStatus) in
            let request = try Request(input: bytes)
            return { try await answer(request, $0.call).serializedBytes() }
        }
    }

    /// A call with a stream of responses.
    convenience init<Request: Message>(
        _ call: OneCall,
        _ stream: CallStream,
        _ opener: CallOpener,
        send: @escaping @Sendable (Request, TaskCall) async throws -> Void
    ) {
        self.init(call, stream, opener) { bytes throws(GRPCStatus) in
            let request = try Request(input: bytes)
            return { task in
                try await send(request, task)
                return nil
            }
        }
    }

    private var server: GRPCServerContext { opener.server }

    // MARK: The stream's events

    func inputArrived() {
        do throws(GRPCStatus) {
            guard let message = try stream.onlyInput() else { return }
            let body = try decode(message)
            if call.method.isStream {
                stream.send(headers: call.responseHeaders)
                expiry = call.scheduleExpiry(on: eventLoop) { [self] in cancel() }
            }
            opener.connections.run { [self] in await run(body) }
        } catch {
            stream.finish(HPACKHeaders(error))
        }
    }

    func outputDrained() { writer.take()?.resume() }

    func serverIsStopping() { cancel() }

    func callWasCut() {
        cancel()
        writer.take()?.resume(throwing: call.endedEarly)
    }

    private func cancel() {
        cancelled.store(true, ordering: .relaxed)
        onCancel.take()?()
    }

    // MARK: The task's side

    /// Whether the client has left, the deadline has passed, or the server is stopping.
    var isCancelled: Bool { cancelled.load(ordering: .relaxed) }

    /// Calls `action` on the event loop once the call is cancelled; this replaces any earlier action.
    func whenCancelled(_ action: @escaping @Sendable () -> Void) {
        onLoop { [self] in if isCancelled { action() } else { onCancel = action } }
    }

    /// Returns after `duration`, or as soon as the call is cancelled.
    func sleep(for duration: Duration) async {
        let timer = eventLoop.scheduleTask(in: TimeAmount(duration)) {}
        whenCancelled { timer.cancel() }
        // The timer fails only if it is cancelled.
        try? await timer.futureResult.get()
    }

    /// Sends a message, and waits if the client has much to read.
    /// - Throws: if the call has ended.
    func write(_ message: some Message) async throws {
        let bytes: [UInt8] = try message.serializedBytes()
        try await withCheckedThrowingContinuation { (continuation: CheckedContinuation<Void, any Error>) in
            onLoop { [self] in
                guard stream.send(message: bytes), !stream.hasEnded else {
                    return continuation.resume(throwing: call.endedEarly)
                }
                if stream.isFarAhead { writer = continuation } else { continuation.resume() }
            }
        }
    }

    private func run(_ body: Body) async {
        do {
            let response = try await body(self)
            onLoop { [self] in finish(response, nil) }
        } catch {
            let failure = await server.addressed(error as? GRPCFailure ?? call.endedEarly)
            onLoop { [self] in finish(nil, failure) }
        }
    }

    private func finish(_ response: [UInt8]?, _ failure: GRPCFailure?) {
        expiry.take()?.cancel()
        onCancel = nil
        if !call.method.isStream, !call.method.isOpen {
            server.slowCalls(of: call.session).note(call.method.rawValue, since: call.startedAt)
        }
        if let response {
            stream.send(headers: call.responseHeaders)
            stream.send(message: response)
        }
        server.end(call, on: stream, failure)
    }

    private func onLoop(_ job: @escaping @Sendable () -> Void) {
        if eventLoop.inEventLoop { job() } else { eventLoop.execute(job) }
    }
}
