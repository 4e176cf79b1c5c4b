import CEpoll
import Glibc
import KVListening
import NIOCore

/// A `ByteStream` on a connected, non-blocking socket.
final class SocketStream: ByteStream {
    /// The stages of closing, in their order.
    private enum Stage: Comparable {
        case open
        /// The output ends when the queue is empty.
        case closingOutput
        /// The socket closes when the queue is empty.
        case closing
        case closed
    }

    /// How many writes of queued bytes one socket gets in a turn, so that it cannot hold up the others.
    private static let writesPerTurn = 16

    let localAddress: SocketAddress?
    let remoteAddress: SocketAddress?
    private let set: SocketSet
    private let descriptor: CInt
    private var owner: (any ByteStreamOwner)?
    private(set) var failure: (any Error)?
    private var readsPerTurn = 1
    private var isPeer = false
    /// The conditions that epoll has reported; nil unless the stream waits in `ReadyStreams`.
    private var readiness: SocketConditions?
    private var servedCount = 0
    private var queue = OutputQueue()
    private var stage = Stage.open
    private var watched: SocketConditions = [.readable, .inputEnded]
    private var isReading = true
    private var hasInputEnded = false
    private var writtenBytes = 0
    /// Whether the last read would have filled a slot of a batch; the next one probably would too.
    private var hasLongInput = false
    /// The slot of `set.receives` whose input `handle` has yet to deliver.
    private var receiveSlot: Int?
    /// Input that a batch had already read when the owner of another stream paused this one.
    private var heldInput: ByteBuffer?
    /// The slot of `set.sends` that this stream used last.
    ///
    /// While output waits there, it counts as written, and the queue is empty. Anything that depends on the outcome
    /// calls `leaveSendBatch` first, so the owner cannot notice the delay.
    private var sendSlot = 0

    /// Takes over a descriptor; the caller must then call `open` or `close`.
    init(_ descriptor: CInt, in set: SocketSet, local: SocketAddress?, remote: SocketAddress?) {
        (self.descriptor, self.set, localAddress, remoteAddress) = (descriptor, set, local, remote)
    }

    var eventLoop: any EventLoop { self.set.eventLoop }
    var isWritable: Bool { !queue.isFull }

    var queuedBytes: Int {
        leaveSendBatch()
        return queue.byteCount
    }

    var deliveredBytes: Int {
        leaveSendBatch()
        return writtenBytes - (stage == .closed ? 0 : StallWatch.bytesInKernel(of: descriptor))
    }

    var pendingInputBytes: Int {
        var count: CInt = 0
        if stage != .closed { _ = ioctl(descriptor, UInt(FIONREAD), &count) }
        // A read that has not been delivered has at most 64 KiB.
        return Int(count) + (heldInput != nil || receiveSlot != nil ? 64 << 10 : 0)
    }

    var hasEndArrived: Bool { stage == .closed || SocketConditions.haveInputsEnded(of: [descriptor])[0] }

    func open(for owner: (any ByteStreamOwner)?) {
        eventLoop.assertInEventLoop()
        precondition(stage != .closed, "a closed stream cannot be opened")
        (self.owner, readsPerTurn, isPeer) = (owner, owner?.readsPerTurn ?? 1, owner?.isPeer == true)
        do { try set.add(self, as: descriptor, for: watched) } catch {
            failure = error
            close()
        }
    }

    /// Returns the queue that the stream must join; nil if it is already waiting.
    ///
    /// The conditions are only a hint, because they may be outdated when the stream is served.
    func noteReady(_ conditions: SocketConditions) -> ReadyStreams.Kind? {
        guard exchange(&readiness, with: conditions) == nil else { return nil }
        if isPeer { return .peer }
        if servedCount < FairInput.newReadsMax { return .new }
        return conditions == .readable && !hasLongInput ? .short : .long
    }

    func handle(readingInto buffer: inout ByteBuffer) {
        guard let conditions = readiness.take(), stage != .closed else { return }
        servedCount &+= 1
        if let slot = receiveSlot.take() { return takeInput(from: slot, into: &buffer) }
        if conditions.contains(.writable) { flush() }
        let isEnding = conditions.isBroken || conditions.contains(.inputEnded)
        if heldInput != nil, isReading || isEnding { deliverHeldInput() }
        if isEnding {
            // What is left is bounded by the kernel's buffer, and a paused owner must still learn of the end.
            while !hasInputEnded, read(into: &buffer) {}
            if conditions.isBroken, hasInputEnded { close() }
        } else if conditions.contains(.readable) {
            guard isReading else { return updateWatch() }
            for _ in 0..<readsPerTurn {
                guard isReading, read(into: &buffer), buffer.writableBytes == 0 else { return }
            }
        }
    }

    private func updateWatch() {
        var wanted: SocketConditions = hasInputEnded ? [] : isReading ? [.readable, .inputEnded] : .inputEnded
        if queue.byteCount > 0 { wanted.insert(.writable) }
        if stage != .closed, exchange(&watched, with: wanted) != wanted { set.watch(descriptor, for: wanted) }
    }

    // MARK: Input

    func setReading(_ isReading: Bool) {
        eventLoop.assertInEventLoop()
        self.isReading = isReading
        // Most pauses end before more input arrives, so a pause changes the watch only when that happens.
        guard isReading else { return }
        updateWatch()
        if heldInput != nil { eventLoop.assumeIsolated().execute { if self.isReading { self.deliverHeldInput() } } }
    }

    /// Adds the next read to `set.receives`, which must run before the next call of `handle`.
    func joinReceives() {
        guard readiness == .readable, stage != .closed, isReading, !hasLongInput, heldInput == nil else { return }
        receiveSlot = set.receives.add(descriptor, byteCount: TransferArena.slotBytes)
    }

    private func takeInput(from slot: Int, into buffer: inout ByteBuffer) {
        let result = set.receives.result(of: slot)
        guard result > 0 else { return noteNoInput(result) }
        let bytes = UnsafeRawBufferPointer(rebasing: set.receives.bytes(in: slot)[..<result])
        guard isReading else {
            heldInput = ByteBuffer(bytes: bytes)
            return
        }
        buffer.clear()
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: 0) { memory in
            memory.copyMemory(from: bytes)
            return result
        }
        deliver(buffer)
    }

    @inline(never)
    private func deliverHeldInput() { if let bytes = heldInput.take() { deliver(bytes) } }

    private func deliver(_ bytes: ByteBuffer) {
        hasLongInput = bytes.readableBytes >= TransferArena.slotBytes
        owner?.streamReceived(bytes)
    }

    /// Returns whether the owner has received bytes.
    private func read(into buffer: inout ByteBuffer) -> Bool {
        guard stage != .closed else { return false }
        var result = 0
        buffer.clear()
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: 0) { memory in
            result = kv_receive(descriptor, memory.baseAddress, memory.count)
            return max(0, result)
        }
        if result > 0 { deliver(buffer) } else { noteNoInput(result) }
        return result > 0
    }

    /// `result` is 0 at the end of the input, and otherwise a negated `errno`.
    @inline(never)
    private func noteNoInput(_ result: Int) {
        if result == 0 {
            hasInputEnded = true
            updateWatch()
            owner?.streamInputEnded()
        } else if noteFailure(CInt(-result), of: "recv") {
            close()
        }
    }

    /// Returns false if the call only has to be repeated later.
    private func noteFailure(_ code: CInt, of call: String) -> Bool {
        guard code != EAGAIN, code != EINTR else { return false }
        failure = failure ?? IOError(errnoCode: code, reason: call)
        return true
    }

    // MARK: Output

    func send(_ bytes: ByteBuffer) {
        eventLoop.assertInEventLoop()
        guard stage == .open, bytes.readableBytes > 0 else { return }
        leaveSendBatch()
        // A stream with an owner is open, so the set can find it if the socket refuses some of the bytes.
        if set.isCollectingSends, owner != nil, queue.byteCount == 0, bytes.readableBytes <= TransferArena.slotBytes {
            writtenBytes += bytes.readableBytes
            sendSlot = bytes.withUnsafeReadableBytes { set.sendLater($0, to: descriptor) }
            return
        }
        let sent = queue.byteCount == 0 ? write(bytes) : 0
        guard sent < bytes.readableBytes else { return }
        var rest = bytes
        rest.moveReaderIndex(forwardBy: sent)
        queue.append(rest)
        updateWatch()
        owner?.streamQueueChanged()
    }

    /// Returns how many bytes the socket has accepted.
    private func write(_ bytes: ByteBuffer) -> Int {
        noteSent(bytes.withUnsafeReadableBytes { kv_send(descriptor, $0.baseAddress, $0.count) })
    }

    /// Takes the result of `kv_send`, and returns how many bytes the socket has accepted.
    ///
    /// After a failure, the next poll reports the socket as broken, and reads the remaining input before the close.
    private func noteSent(_ result: Int) -> Int {
        guard result >= 0 else {
            if noteFailure(CInt(-result), of: "send") { shutdown(descriptor, CInt(SHUT_RDWR)) }
            return 0
        }
        writtenBytes += result
        return result
    }

    private func flush() {
        for _ in 0..<Self.writesPerTurn {
            guard let chunk = queue.first else { break }
            let sent = write(chunk)
            queue.removeFirst(sent)
            if sent < chunk.readableBytes { break }
        }
        updateWatch()
        owner?.streamQueueChanged()
        proceed(to: stage)
    }

    // MARK: Output in a batch

    /// Writes the output that waits in a batch, if any; never calls the owner.
    private func leaveSendBatch() {
        // The descriptor of a closed stream may already belong to another one.
        guard set.sends.socket(of: sendSlot) == descriptor, stage != .closed else { return }
        set.sends.cancel(sendSlot)
        let bytes = set.sends.bytes(in: sendSlot)
        queueRest(of: sendSlot, after: kv_send(descriptor, bytes.baseAddress, bytes.count))
    }

    /// Queues the bytes of a slot that the socket has not accepted; `result` is that of `kv_send`.
    func queueRest(of slot: Int, after result: Int) {
        let bytes = UnsafeRawBufferPointer(set.sends.bytes(in: slot))
        writtenBytes -= bytes.count
        let sent = noteSent(result)
        guard sent < bytes.count else { return }
        queue.append(ByteBuffer(bytes: bytes[sent...]))
        updateWatch()
        set.noteBlocked(self)
    }

    func reportQueue() { owner?.streamQueueChanged() }

    // MARK: Closing

    func closeOutput() { proceed(to: .closingOutput) }

    func closeWhenSent() { proceed(to: .closing) }

    private func proceed(to next: Stage) {
        leaveSendBatch()
        stage = max(stage, next)
        guard queue.byteCount == 0 else { return }
        if stage == .closing || stage == .closingOutput && shutdown(descriptor, CInt(SHUT_WR)) != 0 { close() }
    }

    func close() {
        eventLoop.assertInEventLoop()
        leaveSendBatch()
        guard exchange(&stage, with: .closed) != .closed else { return }
        (queue, heldInput) = (OutputQueue(), nil)
        set.close(descriptor)
        let last = owner.take()
        last?.streamClosed()
    }
}
