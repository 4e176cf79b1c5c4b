import GRPCCore
import GRPCProtobuf
import KVAccess
import KVListening
import KVRequests
import KVTelemetry
import NIOCore
import NIOHPACK
import NIOHTTP2

/// Runs a Pipeline call on its connection's event loop, without tasks.
///
/// Answers from the same turn of the loop share a message. This is the fast path for
/// `GRPCServerContext.run(pipeline:)`; both use `PipelineInput` and `PipelineSink`.
///
/// SENDABLE: used only on the channel's event loop.
final class PlainPipeline: @unchecked Sendable {
    private let server: GRPCServerContext
    private let eventLoop: any EventLoop
    private let sink: PipelineSink
    private var input: PipelineInput
    private let startedAt = NIODeadline.now()
    private let requestID = RequestID.make()
    /// Nil once the stream is closed.
    private var context: ChannelHandlerContext?
    /// Received bytes that do not form a complete message yet.
    private var bytes = ByteBuffer()
    /// Requests that have not been submitted yet because too many are in flight.
    private var waiting: ArraySlice<Kv_V1_PipelineRequest.Call> = []
    /// Answers that wait to be written.
    private var leaving: ArraySlice<Kv_V1_PipelineResponse> = []
    /// Whether the client has closed its side of the stream.
    private var isInputOver = false
    /// Whether a malformed message has made the rest of the input unreadable.
    private var isUnreadable = false
    private var isWriting = false
    private var isFinished = false
    /// Whether reading is paused for backpressure.
    private var isReadHeld = false

    init(_ server: GRPCServerContext, _ session: ClientSession, _ context: ChannelHandlerContext) {
        self.server = server
        self.context = context
        eventLoop = context.eventLoop
        sink = server.makePipelineSink(for: session)
        input = PipelineInput(server.reader, session, into: sink, redirects: false)
        context.writeAndFlush(NIOAny(HTTP2Frame.FramePayload.headers(.init(headers: .answered))), promise: nil)
        writeOn()
    }

    // MARK: Reading

    func take(_ part: HTTP2Frame.FramePayload.Data) {
        guard !isInputOver, !isUnreadable, !isFinished else { return }
        if case .byteBuffer(var more) = part.data {
            bytes.discardReadBytes()
            if bytes.readableBytes == 0 { bytes = more } else { bytes.writeBuffer(&more) }
        }
        isInputOver = part.endStream
        readOn()
    }

    /// Whether to read more of the stream now; if not, reading resumes once there is room.
    func mayRead() -> Bool {
        isReadHeld = !waiting.isEmpty && !isFinished
        return !isReadHeld
    }

    private func readOn() {
        do {
            while true {
                if waiting.isEmpty {
                    guard let message = try nextMessage() else { break }
                    waiting = message.calls[...]
                    continue
                }
                guard let room = sink.room(orWake: { [self] in eventLoop.executeFairly { [self] in readOn() } }) else {
                    return
                }
                guard room > 0 else { return }
                input.submit(waiting.prefix(room))
                waiting = waiting.dropFirst(room)
            }
            if isInputOver { sink.endInput() }
        } catch {
            isUnreadable = true
            sink.endInput(error)
        }
        letRead()
    }

    private func letRead() {
        guard isReadHeld else { return }
        isReadHeld = false
        context?.read()
    }

    private func nextMessage() throws -> Kv_V1_PipelineRequest? {
        guard let length: UInt32 = bytes.getInteger(at: bytes.readerIndex + 1), bytes.readableBytes - 5 >= Int(length)
        else {
            guard isInputOver, bytes.readableBytes > 0 else { return nil }
            throw RPCError(code: .invalidArgument, message: "the pipeline ended in the middle of a message")
        }
        guard bytes.readInteger(as: UInt8.self) == 0 else {
            throw RPCError(
                code: .internalError,
                message: "a message is compressed, but grpc-encoding names no compression"
            )
        }
        bytes.moveReaderIndex(forwardBy: 4)
        let message = bytes.readBytes(length: Int(length)) ?? []
        return try ProtobufDeserializer<Kv_V1_PipelineRequest>().deserialize(message)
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
        let written = eventLoop.makePromise(of: Void.self)
        written.futureResult.assumeIsolated().whenComplete { [self] result in
            if case .failure = result {
                // The stream has ended. Another write would close the connection, with all its other calls.
                leaving = []
                close()
            }
            writeNext()
        }
        guard let context else { return written.fail(ChannelError.ioOnClosedChannel) }
        do {
            let frame = HTTP2Frame.FramePayload(message: try message.serializedBytes(), context.channel.allocator)
            context.writeAndFlush(NIOAny(frame), promise: written)
        } catch {
            written.fail(error)
        }
    }

    /// Ends the call early, after answering the requests in flight.
    func stop() { sink.stop(GRPCFailure.endedEarly) }

    /// Stops reading and writing, because the stream has closed.
    func close() {
        context = nil
        stop()
    }

    private func finish(_ error: (any Error)?) {
        isFinished = true
        // A disconnected client or a malformed message counts as an early end.
        let failure = error.map { $0 as? GRPCFailure ?? .endedEarly }
        server.finish(.pipeline, requestID, failure, since: startedAt)
        var trailers = HPACKHeaders()
        if let error = error as? RPCError {
            error.write(to: &trailers)
        } else if let failure {
            failure.rpcError(requestID: requestID).write(to: &trailers)
        } else {
            trailers = .good
        }
        let last = HTTP2Frame.FramePayload.headers(.init(headers: trailers, endStream: true))
        context?.writeAndFlush(NIOAny(last), promise: nil)
        guard !isInputOver else { return }
        (bytes, waiting) = (ByteBuffer(), [])
        letRead()
        // `StreamWatch` discards further input, and closes the stream a little later.
        context?.close(promise: nil)
    }
}
