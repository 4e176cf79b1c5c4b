import KVListening
import NIOCore
import SwiftProtobuf

/// Serves gRPC server reflection on the connection's event loop, one message after the other.
///
/// SENDABLE: used only on that event loop.
final class ReflectionCall: CallHandler, @unchecked Sendable {
    private let call: OneCall
    private let stream: CallStream
    private let server: GRPCServerContext
    private var expiry: Scheduled<Void>?
    private var isFinished = false

    init(_ call: OneCall, _ stream: CallStream, _ server: GRPCServerContext) {
        (self.call, self.stream, self.server) = (call, stream, server)
    }

    func start() {
        stream.handler = self
        stream.send(headers: call.responseHeaders)
        expiry = call.scheduleExpiry(on: stream.connection.eventLoop) { [self] in finish(call.endedEarly) }
    }

    func inputArrived() {
        do {
            while !isFinished, !stream.isFarAhead {
                switch try stream.nextInput() {
                case .message(let bytes):
                    let response = DescriptorIndex.served.answer(try .init(input: bytes))
                    stream.send(message: try response.serializedBytes())
                case .awaited: return
                case .ended: finish(nil)
                }
            }
        } catch {
            finish(error)
        }
    }

    func outputDrained() { stream.connection.eventLoop.executeFairly { [self] in inputArrived() } }

    func serverIsStopping() { finish(call.endedEarly) }

    func callWasCut() { finish(call.endedEarly) }

    private func finish(_ error: (any Error)?) {
        guard !exchange(&isFinished, with: true) else { return }
        expiry.take()?.cancel()
        server.end(call, on: stream, thrown: error)
    }
}
