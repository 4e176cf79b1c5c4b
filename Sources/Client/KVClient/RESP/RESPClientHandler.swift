import NIOCore
import Synchronization

/// Matches replies to requests on one connection.
///
/// SENDABLE: every property but the constants is touched only on the channel's event loop; `submit` hops there first.
final class RESPClientHandler: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    enum Receiver {
        case one(CheckedContinuation<Result<RESPValue, ClientError>, Never>)
        case bulk(any RESPReplySink, next: UInt64)
    }

    private struct Pending {
        var receiver: Receiver
        var remaining: Int
        let deadline: NIODeadline
        var transactions: TransactionReplies
        let isLong: Bool
    }

    /// Whether the connection was lost while its requests waited for a long request or reply.
    let wasLostInTransfer = Atomic(false)

    private let options: RESPConnection.Options
    private let channel: any Channel
    private let eventLoop: any EventLoop
    private var pending = CircularBuffer<Pending>()
    private var inFlight = 0
    private var decoder = RESPDecoder()
    private var unread: ByteBuffer?
    private var isFlushScheduled = false
    private var isClosed = false
    private var timer: Scheduled<Void>?
    /// No request times out before this time, because a long transfer holds up all requests behind it.
    private var transferDeadline = NIODeadline.distantPast
    /// The sinks that received replies since the last `paused` call.
    ///
    /// There are only one or two, so an array suffices.
    private var touched: [any RESPReplySink] = []

    init(options: RESPConnection.Options, channel: any Channel) {
        self.options = options
        self.channel = channel
        eventLoop = channel.eventLoop
    }

    // MARK: Requests

    func submit(_ commands: RESPCommands, to receiver: Receiver) {
        if eventLoop.inEventLoop {
            enqueue(commands, receiver)
        } else {
            eventLoop.execute { self.enqueue(commands, receiver) }
        }
    }

    private func enqueue(_ commands: RESPCommands, _ receiver: Receiver) {
        guard !isClosed, channel.isActive else {
            return fail(receiver, remaining: commands.count, .closed)
        }
        guard inFlight + commands.count <= options.inFlightMax else {
            return fail(receiver, remaining: commands.count, .tooManyInFlight(options.inFlightMax))
        }
        inFlight += commands.count
        let deadline = NIODeadline.now() + TimeAmount(options.requestTimeout)
        let allowance = ClientLimits.allowance(forBytes: commands.buffer.readableBytes)
        if allowance > .zero { transferDeadline = max(transferDeadline, deadline) + TimeAmount(allowance) }
        let transactions = TransactionReplies(of: commands)
        pending.append(
            Pending(
                receiver: receiver,
                remaining: commands.count,
                deadline: deadline,
                transactions: transactions,
                isLong: allowance > .zero
            )
        )
        if timer == nil { startTimer(at: deadline) }
        channel.write(commands.buffer, promise: nil)
        // Flush once per turn of the event loop, so that requests from many tasks share one write.
        guard !isFlushScheduled else { return }
        isFlushScheduled = true
        eventLoop.execute {
            self.isFlushScheduled = false
            self.channel.flush()
        }
    }

    private func startTimer(at deadline: NIODeadline) {
        timer = eventLoop.assumeIsolated().scheduleTask(deadline: deadline) { self.timerFired() }
    }

    /// Checks only the oldest request, because all requests have the same timeout.
    private func timerFired() {
        timer = nil
        guard let head = pending.first, !isClosed else { return }
        let deadline = max(head.deadline, transferDeadline)
        if deadline <= NIODeadline.now() {
            let extra = deadline > head.deadline ? ", plus the time allowed for a long value" : ""
            end(.unknownOutcome("no reply within \(options.requestTimeout)\(extra)"))
        } else {
            // Look again soon, because the transfer may end early.
            startTimer(at: min(deadline, .now() + TimeAmount(options.requestTimeout)))
        }
    }

    // MARK: Replies

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isClosed else { return }
        var buffer = unwrapInboundIn(data)
        if var rest = unread {
            unread = nil
            rest.writeBuffer(&buffer)
            buffer = rest
        }
        do {
            while let reply = try decoder.next(&buffer) {
                if case .push = reply { continue }
                try deliver(reply)
            }
        } catch {
            return end(.protocolViolation("\(error)"))
        }
        if decoder.unfinishedBytes > ClientLimits.ordinaryTransferBytesMax {
            transferDeadline = max(transferDeadline, .now() + TimeAmount(options.requestTimeout))
        }
        if buffer.readableBytes > 0 {
            buffer.discardReadBytes()
            unread = buffer
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        notifyPaused()
        context.fireChannelReadComplete()
    }

    func channelInactive(context: ChannelHandlerContext) {
        end(.unknownOutcome("the connection was closed by the node"))
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        end(.unknownOutcome("the connection was lost: \(RESPConnection.reason(error))"))
    }

    private func deliver(_ reply: RESPValue) throws(RESPError) {
        guard var head = pending.first else { throw .unexpectedReply }
        guard let reply = head.transactions.fold(reply) else {
            pending[pending.startIndex] = head
            return
        }
        inFlight -= 1
        head.remaining -= 1
        switch head.receiver {
        case .one(let continuation):
            continuation.resume(returning: .success(reply))
        case .bulk(let sink, let next):
            sink.received(reply, for: next)
            touch(sink)
            head.receiver = .bulk(sink, next: next + 1)
        }
        if head.remaining == 0 {
            pending.removeFirst()
            // The unused part of an allowance must not delay the detection of a hung node.
            if head.isLong, !pending.contains(where: \.isLong) {
                transferDeadline = .now() + TimeAmount(options.requestTimeout)
            }
        } else {
            pending[pending.startIndex] = head
        }
    }

    private func touch(_ sink: any RESPReplySink) {
        if !touched.contains(where: { $0 === sink }) { touched.append(sink) }
    }

    private func notifyPaused() {
        guard !touched.isEmpty else { return }
        let sinks = touched
        touched.removeAll(keepingCapacity: true)
        for sink in sinks { sink.paused() }
    }

    // MARK: Closing

    /// Fails all requests in flight and closes the connection.
    ///
    /// Any request that was sent may have been executed.
    private func end(_ error: ClientError) {
        guard !isClosed else { return }
        isClosed = true
        timer?.cancel()
        timer = nil
        let failed = pending
        if let head = failed.first, transferDeadline > head.deadline {
            wasLostInTransfer.store(true, ordering: .relaxed)
        }
        pending.removeAll()
        inFlight = 0
        unread = nil
        // Even after a protocol error, the node may have executed the requests.
        let outcome: ClientError = error.isOutcomeUnknown ? error : .unknownOutcome(error.description)
        for entry in failed { fail(entry.receiver, remaining: entry.remaining, outcome) }
        notifyPaused()
        channel.close(promise: nil)
    }

    private func fail(_ receiver: Receiver, remaining: Int, _ error: ClientError) {
        switch receiver {
        case .one(let continuation):
            continuation.resume(returning: .failure(error))
        case .bulk(let sink, let next):
            sink.failed(next..<next + UInt64(remaining), error)
            sink.paused()
        }
    }
}
