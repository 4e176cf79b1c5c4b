import GRPCCore
import GRPCProtobuf
import KVAccess
import KVListening
import KVRequests
import KVTelemetry
import NIOCore
import NIOHPACK

/// Runs a Pipeline call on its connection's event loop, without tasks.
///
/// Answers from the same turn of the loop share a message. This is the fast path for
/// `GRPCServerContext.run(pipeline:)`; both use `PipelineInput` and `PipelineSink`.
///
/// SENDABLE: used only on the connection's event loop.
final class PlainPipeline: CallHandler, @unchecked Sendable {
    private let server: GRPCServerContext
    private let eventLoop: any EventLoop
    private let sink: PipelineSink
    private var input: PipelineInput
    private let requestID = RequestID.make()
    private let stream: CallStream
    /// Requests that have not been submitted yet because too many are in flight.
    private var waiting: ArraySlice<Kv_V1_PipelineRequest.Call> = []
    /// Answers that wait to be written.
    private var leaving: ArraySlice<Kv_V1_PipelineResponse> = []
    /// Whether a malformed message has made the rest of the input unreadable.
    private var isUnreadable = false
    private var isWriting = false
    /// Whether the last message sent has not been fully written to the socket yet.
    private var isMessageUnread = false
    private var isFinished = false

    init(_ server: GRPCServerContext, _ session: ClientSession, _ stream: CallStream) {
        (self.server, self.stream, eventLoop) = (server, stream, stream.connection.eventLoop)
        sink = server.makePipelineSink(for: session)
        input = PipelineInput(server.reader, session, into: sink, redirects: false)
    }

    func start() {
        stream.handler = self
        stream.send(headers: .answered)
        writeOn()
    }

    // MARK: The stream's events

    func inputArrived() { if waiting.isEmpty { readOn() } }

    func outputDrained() { if exchange(&isMessageUnread, with: false) { writeNext() } }

    /// Ends the call early, after answering the requests in flight.
    func serverIsStopping() { sink.stop(GRPCFailure.endedEarly) }

    func callWasCut() {
        sink.stop(GRPCFailure.endedEarly)
        outputDrained()
    }

    // MARK: Reading

    private func readOn() {
        guard !isUnreadable, !stream.hasEnded else { return }
        do {
            while true {
                if waiting.isEmpty {
                    switch try stream.nextInput() {
                    case .message(let bytes):
                        let deserializer = ProtobufDeserializer<Kv_V1_PipelineRequest>()
                        waiting = try deserializer.deserialize([UInt8](buffer: bytes)).calls[...]
                        sink.messageBegan()
                        continue
                    case .awaited: return
                    case .ended: return sink.endInput()
                    }
                }
                guard let room = sink.room(orWake: { [self] in eventLoop.executeFairly { [self] in readOn() } }),
                    room > 0
                else { return }
                input.submit(waiting.prefix(room))
                waiting = waiting.dropFirst(room)
            }
        } catch {
            isUnreadable = true
            sink.endInput(error)
        }
    }

    // MARK: Writing

    private func writeOn() {
        guard !isWriting, !isFinished else { return }
        // The answers of one commit arrive one by one. Waiting for the event loop's next iteration lets them share a
        // write.
        switch sink.ready(orWake: { [self] in eventLoop.executeFairly { [self] in writeOn() } }) {
        case .none: break
        case .over(let failure): finish(failure)
        case .answers(let answers):
            isWriting = true
            guard answers.contains(where: \.lacksAddress) else { return write(answers) }
            Task { [self] in
                let addressed = await server.addressed(answers)
                eventLoop.execute { [self] in write(addressed) }
            }
        }
    }

    private func write(_ answers: [Kv_V1_PipelineResponse.Answer]) {
        leaving = Kv_V1_PipelineResponse.messages(of: answers)[...]
        writeNext()
    }

    /// Writes one message at a time, so that at most one is buffered if the client stops reading.
    private func writeNext() {
        guard let message = leaving.popFirst() else {
            isWriting = false
            return writeOn()
        }
        if let bytes: [UInt8] = try? message.serializedBytes(), stream.send(message: bytes) {
            isMessageUnread = stream.unreadBytes > 0 && !stream.hasEnded
            if isMessageUnread { return }
        } else {
            leaving = []
            sink.stop(GRPCFailure.endedEarly)
        }
        writeNext()
    }

    private func finish(_ error: (any Error)?) {
        (isFinished, waiting) = (true, [])
        // A disconnected client or a malformed message counts as an early end.
        let failure = error.map { $0 as? GRPCFailure ?? .endedEarly }
        server.finish(.pipeline, requestID, failure, since: stream.startedAt)
        let status = error as? RPCError ?? failure?.rpcError(requestID: requestID)
        stream.finish(status.map { HPACKHeaders($0) } ?? .good)
    }
}
