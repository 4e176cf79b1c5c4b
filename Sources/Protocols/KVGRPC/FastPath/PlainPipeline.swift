import GRPCCore
import GRPCProtobuf
import KVAccess
import KVListening
import KVRequests
import KVTelemetry
import NIOCore
import NIOHPACK
import NIOHTTP2

/// A pipeline on its connection's event loop, without tasks: messages are read as they come, and what is answered in one turn is one message.
///
/// What `GRPCServerContext.run(pipeline:)` does for the pipelines that gRPC's own server passes on, this does for plain ones; the rules are in
/// `PipelineInput` and `PipelineSink`.
///
/// SENDABLE: touched on the channel's event loop only.
final class PlainPipeline: @unchecked Sendable {
    private let server: GRPCServerContext
    private let eventLoop: any EventLoop
    private let sink: PipelineSink
    private var input: PipelineInput
    private let startedAt = NIODeadline.now()
    private let requestID = RequestID.make()
    /// Where answers go; nil once the stream is closed.
    private var context: ChannelHandlerContext?
    /// What came and is no whole message yet.
    private var bytes = ByteBuffer()
    /// Requests that wait for room.
    private var waiting: ArraySlice<Kv_V1_PipelineRequest.Call> = []
    /// Answers that are to be written.
    private var leaving: ArraySlice<Kv_V1_PipelineResponse> = []
    /// Whether the client has said that it sends no more.
    private var isInputOver = false
    /// Whether what it sent is no message, and neither is what follows.
    private var isUnreadable = false
    private var isWriting = false
    private var isFinished = false
    /// Whether the client's next messages are left where they are.
    private var isReadHeld = false

    /// Begins to answer a call that was accepted.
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

    /// Takes what the client sent.
    func take(_ part: HTTP2Frame.FramePayload.Data) {
        guard !isInputOver, !isUnreadable, !isFinished else { return }
        if case .byteBuffer(var more) = part.data {
            bytes.discardReadBytes()
            if bytes.readableBytes == 0 { bytes = more } else { bytes.writeBuffer(&more) }
        }
        isInputOver = part.endStream
        readOn()
    }

    /// Whether the stream may be read on; where not, it is once there is room.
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
        // The answers of one commit come one after the other: the turn after has them all.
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

    /// Writes one message after the other, so that no more than one waits for a client that does not read.
    private func writeNext() {
        guard let message = leaving.popFirst() else {
            isWriting = false
            return writeOn()
        }
        let written = eventLoop.makePromise(of: Void.self)
        written.futureResult.assumeIsolated().whenComplete { [self] result in
            if case .failure = result {
                // The stream is closed, or has its status: whatever else is written now would end the connection, with all its other calls.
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

    /// Ends the call early; what is under way is answered.
    func stop() { sink.stop(GRPCFailure.endedEarly) }

    /// The stream is closed: nothing is read or written any more.
    func close() {
        context = nil
        stop()
    }

    private func finish(_ error: (any Error)?) {
        isFinished = true
        // A call whose client is gone, or that was no call, is counted as one that ended early.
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
        // `StreamWatch` drops what the client still sends, and closes a little later.
        context?.close(promise: nil)
    }
}
