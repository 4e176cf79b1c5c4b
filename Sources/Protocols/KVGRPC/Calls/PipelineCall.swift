import KVAccess
import KVListening
import KVRequests
import NIOCore
import NIOHPACK

/// Runs a Pipeline call on its connection's event loop, without tasks.
///
/// Answers from the same turn of the loop share a message.
///
/// SENDABLE: used only on the connection's event loop.
final class PipelineCall: CallHandler, @unchecked Sendable {
    private let server: GRPCServerContext
    private let eventLoop: any EventLoop
    private let sink: PipelineSink
    private var input: PipelineInput
    private let call: OneCall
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
    private var expiry: Scheduled<Void>?

    init(_ call: OneCall, _ stream: CallStream, _ server: GRPCServerContext) {
        (self.call, self.stream, self.server, eventLoop) = (call, stream, server, stream.connection.eventLoop)
        sink = server.makePipelineSink(for: call.session)
        var redirects = false
        do { redirects = try call.headers.redirects } catch { sink.stop(error) }
        input = PipelineInput(server.reader, call.session, into: sink, redirects: redirects)
    }

    func start() {
        stream.handler = self
        stream.send(headers: call.responseHeaders)
        expiry = call.scheduleExpiry(on: eventLoop) { [self] in sink.stop(call.endedEarly) }
        writeOn()
    }

    // MARK: The stream's events

    func inputArrived() { if waiting.isEmpty { readOn() } }

    func outputDrained() { if exchange(&isMessageUnread, with: false) { writeNext() } }

    /// Ends the call early, after answering the requests in flight.
    func serverIsStopping() { sink.stop(call.endedEarly) }

    func callWasCut() {
        sink.stop(call.endedEarly)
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
                        waiting = try Kv_V1_PipelineRequest(input: bytes).calls[...]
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
        guard let bytes: [UInt8] = try? message.serializedBytes(), stream.send(message: bytes) else {
            sink.stop(call.endedEarly)
            sink.abandon()
            return finish(call.endedEarly)
        }
        isMessageUnread = stream.unreadBytes > 0 && !stream.hasEnded
        if !isMessageUnread { writeNext() }
    }

    private func finish(_ error: (any Error)?) {
        (isFinished, waiting, leaving) = (true, [], [])
        expiry.take()?.cancel()
        server.end(call, on: stream, thrown: error)
    }
}
