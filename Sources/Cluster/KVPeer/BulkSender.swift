import KVTransport
import NIOCore

/// Sends snapshot chunks to one node over a separate connection.
///
/// It sends one frame at a time, at a limited rate, from a bounded queue. So a large snapshot neither exhausts memory
/// nor delays heartbeats.
final class BulkSender: @unchecked Sendable {
    // SENDABLE: confined to the transport's event loop; closures carry it only back to that loop.
    private let loop: any EventLoop
    private let settings: PeerSettings
    private let dial: (BulkSender) -> PeerConnection?
    var bytesPerSecond: Int
    /// The queued messages, each with the rate limit that applied when it was queued.
    ///
    /// A chunk's size was chosen for that rate. At a much lower rate, the chunk would take so long that the snapshot
    /// sender would consider it lost and resend it.
    private var queue = CircularBuffer<(message: PeerMessage, bytesPerSecond: Int)>()
    private var queuedBytes = 0
    private(set) var connection: PeerConnection?
    private var isWriting: Bool { connection?.queuedBytes ?? 0 > 0 }
    private var timer: Scheduled<Void>?
    /// The earliest time at which the rate limit allows the next frame.
    private var nextSend = NIODeadline.uptimeNanoseconds(0)
    private var lastUse = NIODeadline.now()

    /// Creates a sender that connects lazily: it calls the `dial` closure when it has something to send.
    init(loop: any EventLoop, settings: PeerSettings, dial: @escaping (BulkSender) -> PeerConnection?) {
        self.loop = loop
        self.settings = settings
        self.dial = dial
        bytesPerSecond = settings.bulkBytesPerSecond
    }

    /// Queues a message; returns false if the queue is full or the message exceeds the frame limit.
    func send(_ message: PeerMessage) -> Bool {
        let bytes = message.wireBytesMax
        guard bytes <= settings.frameBytesMax, queuedBytes + bytes <= settings.bulkQueueBytesMax else { return false }
        queue.append((message, bytesPerSecond))
        queuedBytes += bytes
        lastUse = .now()
        if connection == nil { connection = dial(self) }
        pump()
        return true
    }

    /// Resumes sending once the connection's handshake is complete.
    func connectionIsReady() {
        connection?.onDrained = { [weak self] in
            self?.lastUse = .now()
            self?.pump()
        }
        pump()
    }

    /// Drops the connection and the queue; snapshot senders resend the chunks that were not acknowledged.
    func connectionClosed() {
        connection = nil
        clear()
    }

    /// Closes the connection and forgets everything queued.
    func close(_ reason: String?, isStopping: Bool = false) {
        connection?.abandon(reason, isStopping: isStopping)
        connectionClosed()
    }

    /// Keeps the connection alive, or closes it if it has been idle for too long.
    func tick(now: NIODeadline) {
        guard let connection else { return }
        if queue.isEmpty, !isWriting, now - lastUse > TimeAmount(settings.bulkIdleTimeout) {
            close("nothing left to send")
        } else {
            connection.tick(now: now)
        }
    }

    private func clear() {
        queue.removeAll()
        queuedBytes = 0
        timer?.cancel()
        timer = nil
    }

    private func pump() {
        guard let connection, connection.isReady, !isWriting, timer == nil, !queue.isEmpty else { return }
        let now = NIODeadline.now()
        guard now >= nextSend else {
            timer = loop.scheduleTask(deadline: nextSend) { [self] in
                timer = nil
                pump()
            }
            return
        }
        let (message, queuedRate) = queue.removeFirst()
        queuedBytes -= message.wireBytesMax
        write(message, to: connection, rate: max(1, queuedRate, bytesPerSecond), now: now)
    }

    private func write(_ message: PeerMessage, to connection: PeerConnection, rate: Int, now: NIODeadline) {
        var frame = ByteBuffer()
        do {
            var payloads: [[UInt8]] = []
            var envelope = WireEnvelope()
            envelope.messages = [message.wire(payloads: &payloads)]
            try PeerFrameEncoder.encode(envelope, payloads: payloads, into: &frame)
        } catch {
            // Unreachable: `send` checked the frame limit, so the length fields cannot overflow.
            preconditionFailure("\(error)")
        }
        lastUse = now
        let wait = Int64(frame.readableBytes) * 1_000_000_000 / Int64(rate)
        nextSend = max(now, nextSend) + .nanoseconds(wait)
        if connection.send(frame) { pump() }
    }
}
