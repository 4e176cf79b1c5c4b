package import KVRequests
package import NIOCore
package import NIOHPACK
import NIOHTTP2

/// Serves one call; its `CallStream` calls these methods on the connection's event loop.
package protocol CallHandler: AnyObject {
    /// More input has arrived, or the input has ended.
    func inputArrived()
    /// All messages that were sent have been written to the socket.
    func outputDrained()
    /// The node is stopping, so a call without a natural end should end now.
    func serverIsStopping()
    /// The call has ended before the handler sent a status; no other method is called afterwards.
    func callWasCut()
}

/// The limits that all calls of a listener share.
package final class CallLimits: Sendable {
    /// If other requests are waiting for memory, a call is ended once its client has stopped reading for this long.
    private static let stallMax = TimeAmount.seconds(2)

    package let settings: GRPCSettings
    /// The budget for answers that have not been written to a socket.
    package let unread: ByteBudget
    /// The budget for partly received messages.
    package let unfinished: ByteBudget
    package let messageBytesMax: Int
    /// Whether clients resume a duplex call that the server drops, provided that it ends as UNAVAILABLE or INTERNAL.
    let hasResumableStreams: Bool
    /// Builds the error text for a message that is too long.
    let describeExcess: @Sendable (_ bytes: Int, _ bytesMax: Int) -> String

    package init(
        _ settings: GRPCSettings,
        unread: ByteBudget,
        unfinished: ByteBudget,
        messageBytesMax: Int,
        hasResumableStreams: Bool = false,
        describeExcess: @escaping @Sendable (Int, Int) -> String = {
            "a message of \($0) bytes is over the limit of \($1)"
        }
    ) {
        (self.settings, self.unread, self.unfinished) = (settings, unread, unfinished)
        (self.messageBytesMax, self.describeExcess) = (messageBytesMax, describeExcess)
        self.hasResumableStreams = hasResumableStreams
    }

    /// How long a client may leave output unread.
    package var outputPatience: TimeAmount {
        let patience = TimeAmount(settings.writeTimeout)
        return settings.replies?.needsRoom == true ? min(patience, Self.stallMax) : patience
    }
}

/// The HTTP/2 stream of one call: it turns frames into messages and back, within the limits and timeouts.
///
/// The client's flow-control window is refilled only while the handler waits for input. A call therefore buffers at
/// most one window and one message. `look` checks the deadlines, so streams need no timers.
///
/// Use it only on the connection's event loop.
package final class CallStream {
    package enum Input {
        case message(ByteBuffer)
        /// The handler will be told when more input has arrived.
        case awaited
        case ended
    }

    /// The time between a status and the reset of the stream, so that a client that is still sending sees the status.
    static let refusalGrace = TimeAmount.seconds(2)
    /// Long messages are written in pieces of this size, so that a slow client's progress can be seen.
    private static let pieceBytes = 64 << 10
    private static let aheadBytesMax = 64 << 10
    /// A message starts with a compression flag and its length.
    private static let prefixBytes = 5
    private static let noMessage = GRPCStatus(
        code: .invalidArgument,
        message: "the call ended without a request message"
    )

    let id: HTTP2StreamID
    let connection: CallTable
    package let startedAt = NIODeadline.now()
    /// Nil once the call has a status or is closed.
    package var handler: (any CallHandler)?
    /// Whether the client may wait indefinitely before it sends its next message.
    package var mayBeSilent = false
    /// The call's deadline.
    ///
    /// It is enforced up to a second late, which suffices because the client has its own timer.
    package var deadline = NIODeadline.distantFuture
    /// Whether the client has closed its side of the stream.
    package private(set) var isInputOver: Bool
    package private(set) var unreadBytes = 0

    private var received: ByteBuffer?
    private var progress = MessageProgress()
    private var unfinishedBytes = 0
    /// The bytes that the client has used of the stream's flow-control window since the last refill.
    private var windowDebt = 0
    /// When the handler began to wait for its next message; nil if the handler is busy.
    private var awaitedSince: NIODeadline?
    /// When the client last read output, or when output became pending.
    private var outputMovedAt = NIODeadline.distantPast
    private var hasSentHeaders = false
    /// Whether the call has a status or is closed.
    private(set) var hasEnded = false
    private var isClosed = false

    init(_ id: HTTP2StreamID, isInputOver: Bool, on connection: CallTable) {
        (self.id, self.isInputOver, self.connection) = (id, isInputOver, connection)
        awaitedSince = startedAt
    }

    private var limits: CallLimits { connection.limits }
    private var isResumable: Bool { mayBeSilent && limits.hasResumableStreams }
    private var fullBufferCode: GRPCStatus.Code { isResumable ? .unavailable : .resourceExhausted }

    // MARK: Input

    /// Takes the payload of a DATA frame; `paddingBytes` also count against the window.
    func receive(_ bytes: ByteBuffer, paddingBytes: Int = 0, isLast: Bool) {
        windowDebt += bytes.readableBytes + paddingBytes
        isInputOver = isLast
        guard !hasEnded else { return refillWindow() }
        let count = progress.count
        bytes.withUnsafeReadableBytes { progress.take($0) }
        guard progress.longest <= limits.messageBytesMax else {
            return refuse(.resourceExhausted, limits.describeExcess(progress.longest, limits.messageBytesMax))
        }
        if isLast, !progress.hasBegun, !mayBeSilent { return refuseWithoutMessage() }
        if isLast || progress.count > count { forgetUnfinished() }
        if progress.isInside, !isLast {
            if unfinishedBytes == 0, mayBeSilent, awaitedSince != nil { awaitedSince = .now() }
            unfinishedBytes += bytes.readableBytes
            guard limits.unfinished.add(bytes.readableBytes) else {
                let text = "the server's buffer for incomplete messages (\(limits.unfinished.bytesMax) bytes) is full"
                return refuse(fullBufferCode, "\(text); try again later")
            }
        }
        if received == nil {
            received = bytes
        } else {
            received?.discardReadBytes()
            received?.writeImmutableBuffer(bytes)
        }
        handler?.inputArrived()
    }

    /// Takes the next message.
    /// - Throws: if the rest of the input is unreadable.
    package func nextInput() throws(GRPCStatus) -> Input {
        guard let size = firstMessageBytes, size <= bufferedBytes else {
            guard isInputOver else {
                awaitInput()
                return .awaited
            }
            guard bufferedBytes > 0 else { return .ended }
            throw GRPCStatus(code: .invalidArgument, message: "the call ended in the middle of a message")
        }
        guard let message = firstMessage else {
            let text = "a message is compressed, but grpc-encoding names no compression"
            throw GRPCStatus(code: .internalError, message: text)
        }
        if size == bufferedBytes { received = nil } else { received?.moveReaderIndex(forwardBy: size) }
        awaitedSince = nil
        return .message(message)
    }

    /// Takes the message of a call that has only one; nil until the client has closed its side.
    /// - Throws: unless the input is exactly one readable message.
    func onlyInput() throws(GRPCStatus) -> ByteBuffer? {
        guard isInputOver || hasSecondMessage else {
            awaitInput()
            return nil
        }
        guard case .message(let message) = try nextInput() else { throw Self.noMessage }
        guard !hasInput else {
            // If the rest is unreadable, that error is more precise.
            _ = try nextInput()
            throw GRPCStatus(code: .internalError, message: "Too many messages.")
        }
        return message
    }

    /// The next message, which stays in the input; nil if it is incomplete or compressed.
    private var firstMessage: ByteBuffer? {
        guard let size = firstMessageBytes, let start = received?.readerIndex,
            received?.getInteger(at: start, as: UInt8.self) == 0
        else { return nil }
        return received?.getSlice(at: start + Self.prefixBytes, length: size - Self.prefixBytes)
    }

    var hasInput: Bool { bufferedBytes > 0 }

    /// Whether input has arrived after the next message.
    private var hasSecondMessage: Bool { firstMessageBytes.map { $0 < bufferedBytes } ?? false }

    package func discardInput() { received = nil }

    /// Lets the client send more, because the buffered input is not enough.
    private func awaitInput() {
        if awaitedSince == nil { awaitedSince = .now() }
        refillWindow()
    }

    private var bufferedBytes: Int { received?.readableBytes ?? 0 }

    /// The size of the next message with its prefix; nil if the prefix is incomplete.
    private var firstMessageBytes: Int? {
        received.flatMap { $0.getInteger(at: $0.readerIndex + 1, as: UInt32.self) }.map { Self.prefixBytes + Int($0) }
    }

    private func refillWindow() {
        guard windowDebt >= connection.windowBytes / 2, !isInputOver, !isClosed else { return }
        connection.write(.windowUpdate(windowSizeIncrement: exchange(&windowDebt, with: 0)), to: id)
    }

    private func forgetUnfinished() {
        if unfinishedBytes > 0 { limits.unfinished.remove(exchange(&unfinishedBytes, with: 0)) }
    }

    // MARK: Output

    /// Whether a streaming handler should wait for `outputDrained` before it sends more.
    var isFarAhead: Bool { unreadBytes >= Self.aheadBytesMax }

    /// Starts the response; without this call, it starts with the usual headers when they are needed.
    func send(headers: HPACKHeaders) {
        guard !hasEnded, !exchange(&hasSentHeaders, with: true) else { return }
        connection.write(.headers(.init(headers: headers)), to: id)
    }

    /// Sends `head` and `message` as one message, and returns false if the call has ended.
    @discardableResult
    package func send(head: [UInt8] = [], message: [UInt8]) -> Bool {
        guard !hasEnded else { return false }
        let size = Self.prefixBytes + head.count + message.count
        guard limits.unread.add(size) else {
            limits.unread.remove(size)
            let text = "the server's buffer for unread responses (\(limits.unread.bytesMax) bytes) is full"
            refuse(fullBufferCode, text)
            return false
        }
        send(headers: .answered)
        var bytes = ByteBufferAllocator().buffer(capacity: size)
        bytes.writeMultipleIntegers(UInt8(0), UInt32(size - Self.prefixBytes))
        if !head.isEmpty { bytes.writeBytes(head) }
        bytes.writeBytes(message)
        write(&bytes, size: size)
        return true
    }

    /// Sends a part of one message; the first part has a `head`, and `bytesLeft` is the size of all later parts.
    ///
    /// A part is never refused. The handler must bound its memory by waiting for `outputDrained` after each part.
    package func send(head: [UInt8]?, part: [UInt8], bytesLeft: Int) {
        guard !hasEnded else { return }
        let size = (head.map { Self.prefixBytes + $0.count } ?? 0) + part.count
        var bytes = ByteBufferAllocator().buffer(capacity: size)
        if let head {
            send(headers: .answered)
            bytes.writeMultipleIntegers(UInt8(0), UInt32(head.count + part.count + bytesLeft))
            bytes.writeBytes(head)
        }
        bytes.writeBytes(part)
        _ = limits.unread.add(size)
        write(&bytes, size: size)
    }

    @inline(__always)
    private func write(_ bytes: inout ByteBuffer, size: Int) {
        if unreadBytes == 0 { outputMovedAt = .now() }
        unreadBytes += size
        while let piece = bytes.readSlice(length: min(bytes.readableBytes, Self.pieceBytes)), piece.readableBytes > 0 {
            // The pieces share the message's memory, so that memory is freed only after the last piece is written.
            let freed = bytes.readableBytes == 0 ? size : 0
            let written = connection.eventLoop.makePromise(of: Void.self)
            written.futureResult.assumeIsolated().whenComplete { [self] _ in pieceLeft(freeing: freed) }
            connection.write(.data(.init(data: .byteBuffer(piece))), to: id, promise: written)
        }
    }

    private func pieceLeft(freeing count: Int) {
        limits.unread.remove(count)
        unreadBytes -= count
        outputMovedAt = .now()
        if unreadBytes == 0 { handler?.outputDrained() }
    }

    /// Sends the call's status, and discards any further input.
    package func finish(_ trailers: HPACKHeaders) {
        guard !hasEnded else { return }
        var headers = trailers
        if !hasSentHeaders, !trailers.contains(name: ":status") {
            headers = .answered
            headers.add(contentsOf: trailers)
        }
        end()
        if unreadBytes == 0 { outputMovedAt = .now() }
        connection.write(.headers(.init(headers: headers, endStream: true)), to: id)
        refillWindow()
    }

    /// Ends the call with a status that does not come from its handler.
    func refuse(_ code: GRPCStatus.Code, _ text: String) {
        let handler = handler
        finish(HPACKHeaders(status: code, text))
        handler?.callWasCut()
    }

    func refuseWithoutMessage() { refuse(Self.noMessage.code, Self.noMessage.message) }

    // MARK: Ending

    /// Resets the stream if its client has missed a deadline.
    func look(_ now: NIODeadline) {
        let settings = limits.settings
        if deadline <= now, !hasEnded { return refuse(.deadlineExceeded, "context deadline exceeded") }
        if hasEnded, !isInputOver, unreadBytes == 0 {
            if outputMovedAt + Self.refusalGrace <= now { connection.reset(id, .noError) }
            return
        }
        let owesInput = !isInputOver && !hasEnded && (!mayBeSilent || progress.isInside)
        let isInputLate = owesInput && awaitedSince.map { $0 + TimeAmount(settings.messageTimeout) <= now } == true
        let isOutputLate = (hasEnded || unreadBytes > 0) && outputMovedAt + limits.outputPatience <= now
        if isInputLate || isOutputLate { connection.reset(id, isResumable ? .internalError : .cancel) }
    }

    /// Releases the call's memory, because the stream is gone.
    func didClose() {
        let handler = handler
        isClosed = true
        end()
        handler?.callWasCut()
    }

    private func end() {
        (hasEnded, handler, received) = (true, nil, nil)
        forgetUnfinished()
    }
}
