import Glibc
import KVListening
import NIOCore

/// A `ByteStream` on a connected, non-blocking socket.
final class SocketStream: ByteStream, WatchedSocket {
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
    private var queue = OutputQueue()
    private var stage = Stage.open
    private var watched: SocketConditions = [.readable, .inputEnded]
    private var isReading = true
    private var hasInputEnded = false
    private var writtenBytes = 0

    /// Takes over a descriptor; the caller must then call `open` or `close`.
    init(_ descriptor: CInt, in set: SocketSet, local: SocketAddress?, remote: SocketAddress?) {
        (self.descriptor, self.set, localAddress, remoteAddress) = (descriptor, set, local, remote)
    }

    var eventLoop: any EventLoop { self.set.eventLoop }
    var queuedBytes: Int { queue.byteCount }
    var isWritable: Bool { !queue.isFull }
    var deliveredBytes: Int { writtenBytes - (stage == .closed ? 0 : StallWatch.bytesInKernel(of: descriptor)) }

    func open(for owner: (any ByteStreamOwner)?) {
        precondition(stage != .closed, "a closed stream cannot be opened")
        (self.owner, readsPerTurn) = (owner, owner?.readsPerTurn ?? 1)
        do { try set.add(self, as: descriptor, for: watched) } catch {
            failure = error
            close()
        }
    }

    func handle(_ conditions: SocketConditions, readingInto buffer: inout ByteBuffer) {
        if conditions.contains(.writable) { flush() }
        if conditions.isBroken || conditions.contains(.inputEnded) {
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
        self.isReading = isReading
        // Most pauses end before more input arrives, so a pause changes the watch only when that happens.
        if isReading { updateWatch() }
    }

    /// Returns whether the owner has received bytes.
    private func read(into buffer: inout ByteBuffer) -> Bool {
        guard stage != .closed else { return false }
        var code: CInt = 0
        buffer.clear()
        let count = buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: 0) { memory in
            let count = recv(descriptor, memory.baseAddress, memory.count, 0)
            if count < 0 { code = errno }
            return max(0, count)
        }
        if count > 0 {
            owner?.streamReceived(buffer)
        } else if code == 0 {
            hasInputEnded = true
            updateWatch()
            owner?.streamInputEnded()
        } else if noteFailure(code, of: "recv") {
            close()
        }
        return count > 0
    }

    /// Returns false if the call only has to be repeated later.
    private func noteFailure(_ code: CInt, of call: String) -> Bool {
        guard code != EAGAIN, code != EINTR else { return false }
        failure = failure ?? IOError(errnoCode: code, reason: call)
        return true
    }

    // MARK: Output

    func send(_ bytes: ByteBuffer) {
        guard stage == .open, bytes.readableBytes > 0 else { return }
        let sent = queue.byteCount == 0 ? write(bytes) : 0
        guard sent < bytes.readableBytes else { return }
        var rest = bytes
        rest.moveReaderIndex(forwardBy: sent)
        queue.append(rest)
        updateWatch()
        owner?.streamQueueChanged()
    }

    /// Returns how many bytes the socket has accepted.
    ///
    /// After a failure, the next poll reports the socket as broken, and reads the remaining input before the close.
    private func write(_ bytes: ByteBuffer) -> Int {
        bytes.withUnsafeReadableBytes { bytes in
            let count = Glibc.send(descriptor, bytes.baseAddress, bytes.count, CInt(MSG_NOSIGNAL))
            guard count >= 0 else {
                if noteFailure(errno, of: "send") { shutdown(descriptor, CInt(SHUT_RDWR)) }
                return 0
            }
            writtenBytes += count
            return count
        }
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

    // MARK: Closing

    func closeOutput() { proceed(to: .closingOutput) }

    func closeWhenSent() { proceed(to: .closing) }

    private func proceed(to next: Stage) {
        stage = max(stage, next)
        guard queue.byteCount == 0 else { return }
        if stage == .closing || stage == .closingOutput && shutdown(descriptor, CInt(SHUT_WR)) != 0 { close() }
    }

    func close() {
        guard exchange(&stage, with: .closed) != .closed else { return }
        queue = OutputQueue()
        set.close(descriptor)
        let last = owner.take()
        last?.streamClosed()
    }
}
