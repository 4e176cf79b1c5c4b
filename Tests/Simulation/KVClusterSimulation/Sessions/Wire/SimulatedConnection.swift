import KVRedisCommands
import KVRequests
import KVSimulation
import NIOCore

/// A TCP connection between a client and a `RedisSession`, with the backpressure of `RESPConnection`.
// SENDABLE: the simulator runs in one thread.
final class SimulatedConnection: SessionTransport, @unchecked Sendable {
    let id: Int
    let listener: SimulatedRedisListener
    /// Called when the client has read a reply, with its exchange; that is nil for a published message.
    var onReply: (Exchange?, RedisReply) -> Void = { _, _ in }
    /// Called once, when the connection has ended.
    var onClose: () -> Void = {}
    private(set) var isOpen = true
    /// When either end last sent something.
    private(set) var activeAt: UInt64 = 0

    private let stage: SessionStage
    private var session: RedisSession?
    private var parser = ReplyParser()
    /// The bytes that the session has not read, and the exchanges whose last bytes have not been read.
    private var input = ByteBuffer()
    private var unsent: [(end: Int, exchange: Exchange)] = []
    private var (writtenBytes, arrivedBytes, readBytes) = (0, 0, 0)
    /// For each command without a reply, its exchange; nil for MULTI and the commands that it queues.
    private var awaited: ArraySlice<Exchange?> = []
    private var unread: [(Exchange?, RedisReply)] = []
    private var isReading = true
    /// How many more bytes the kernel takes while the client is not reading.
    private var socketRoom = 0
    /// The offset at which the client stops sending for good.
    private var sentBytesMax = Int.max
    private var isAbandoned = false

    init(_ id: Int, to listener: SimulatedRedisListener, _ stage: SessionStage) {
        (self.id, self.listener, self.stage) = (id, listener, stage)
        listener.loop.execute { [self] in
            guard isOpen else { return }
            session = listener.shared.admit(on: listener.loop, remoteAddress: "client:\(id)", localAddress: "node")
            session?.open(on: self)
        }
    }

    /// Whether the client has read all replies.
    var isIdle: Bool { awaited.isEmpty && unread.isEmpty }

    /// The oldest exchange without a reply, if the connection is open.
    var oldestAwaited: Exchange? { isOpen ? awaited.lazy.compactMap { $0 }.first : nil }

    // MARK: The client's end

    /// Sends the exchanges' commands, in pieces that are cut at random places.
    func write(_ exchanges: [(exchange: Exchange, commands: [[String]])]) {
        for (exchange, commands) in exchanges {
            for words in commands { writtenBytes += input.writeCommand(words) }
            awaited += Array(repeating: nil, count: commands.count - 1) + [exchange]
            unsent.append((writtenBytes, exchange))
        }
        activeAt = stage.world.now
        let random = stage.random
        let cuts = (0..<max(0, random.below(6) - 2)).map { _ in arrivedBytes + random.below(writtenBytes - arrivedBytes)
        }
        var delay: UInt64 = 0
        for end in cuts.sorted() + [writtenBytes] {
            delay += UInt64(1 + random.below(random.chance(0.2) ? 2_000_000 : 100_000))
            stage.world.after(delay) { [self] in
                arrivedBytes = max(arrivedBytes, min(end, sentBytesMax))
                resumeReading()
            }
        }
    }

    /// Sends only some of the bytes that have not arrived yet, and closes the connection a little later.
    func breakOff() {
        sentBytesMax = min(sentBytesMax, arrivedBytes + stage.random.below(writtenBytes - arrivedBytes))
        stage.count(.brokenCommand)
        stage.world.after(UInt64(stage.random.below(50_000_000))) { [self] in abandon() }
    }

    /// Leaves the replies unread for a while.
    func stopReading(forNanoseconds nanoseconds: UInt64) {
        guard isReading else { return }
        (isReading, socketRoom) = (false, stage.random.below(4_096))
        stage.world.after(nanoseconds) { [self] in
            listener.loop.execute { [self] in
                isReading = true
                releaseOutput()
                handOver()
            }
        }
    }

    /// Closes the connection from the client's end; the session may still run commands until it notices.
    func abandon() {
        guard isOpen else { return }
        isAbandoned = true
        stage.world.after(UInt64(stage.random.below(300_000))) { [self] in
            listener.loop.execute { [self] in close() }
            if listener.domain.isPaused { end() }
        }
    }

    /// Ends the connection if its node has died.
    func probe() { if !listener.domain.isAlive { end() } }

    /// Breaks the cycles of references after the run.
    func dispose() {
        (onReply, onClose) = ({ _, _ in }, {})
        session.take()?.transportClosed()
    }

    private func handOver() {
        stage.world.after(20_000) { [self] in
            while isOpen, isReading, !unread.isEmpty {
                let (exchange, reply) = unread.removeFirst()
                onReply(exchange, reply)
            }
        }
    }

    private func end() {
        guard exchange(&isOpen, with: false) else { return }
        if parser.isWithinReply {
            stage.count(.brokenReply)
            if stage.plan.isCalm, !isAbandoned { stage.report(.wire, "connection \(id) ended within a reply") }
        }
        let now = stage.history.tick()
        for case let exchange? in awaited { exchange.answered = now }
        stage.world.after(20_000) { [self] in onClose() }
    }

    // MARK: The node's end

    func resumeReading() {
        listener.loop.execute { [self] in
            guard isOpen, let session, readBytes < arrivedBytes else { return }
            guard session.wantsInput else { return stage.count(.inputHeld) }
            // A long value takes many reads of the socket.
            let countMax = stage.plan.pageSize.map { 1 + stage.random.below(4 * $0.uploadPartBytes) } ?? .max
            guard let bytes = input.readSlice(length: min(countMax, arrivedBytes - readBytes)) else { return }
            readBytes += bytes.readableBytes
            if readBytes < arrivedBytes { resumeReading() }
            while let first = unsent.first, first.end <= readBytes {
                stage.history.arrive(unsent.removeFirst().exchange)
            }
            session.receive(bytes)
            session.endBurst()
        }
    }

    func send(_ bytes: ByteBuffer) {
        // A process that loses power still finishes its current job, but nothing leaves the host.
        guard isOpen, listener.domain.isAlive, let session else { return }
        if listener.shared.settings.replies?.waitingCount ?? 0 > 0 { stage.count(.memoryWait) }
        activeAt = stage.world.now
        parser.append(bytes)
        do {
            while let reply = try parser.next() { try take(reply) }
        } catch {
            stage.report(.wire, "connection \(id): \(error.details)")
        }
        guard !isReading else { return handOver() }
        let queued = max(0, bytes.readableBytes - socketRoom)
        socketRoom -= bytes.readableBytes - queued
        guard queued > 0 else { return }
        if session.backlog.isWritable { stage.count(.socketFull) }
        session.backlog.isWritable = false
        guard let budget = listener.shared.settings.replies else { return }
        _ = budget.unread.add(queued)
        session.backlog.queuedBytes += queued
    }

    private func take(_ reply: RedisReply) throws(SimulationViolation) {
        if reply.elements?.first == .bulk("message") { return unread.append((nil, reply)) }
        guard let next = awaited.popFirst() else {
            throw SessionInvariant.wire.violation("\(reply) answers no command")
        }
        guard let exchange = next else {
            guard reply != .ok, reply != .status("QUEUED"), !reply.isRefusal else { return }
            throw SessionInvariant.wire.violation("MULTI or a queued command got \(reply)")
        }
        // A node refuses a long value without waiting for its end.
        if reply.isRefusal, stage.plan.pageSize != nil, unsent.first?.exchange === exchange {
            stage.history.arrive(unsent.removeFirst().exchange)
        }
        guard exchange.arrived < .max else { throw SessionInvariant.wire.violation("\(reply) came before its command") }
        (exchange.reply, exchange.answered) = (reply, stage.history.tick())
        unread.append((exchange, reply))
    }

    /// Notes that the socket has taken all output.
    private func releaseOutput() {
        guard let session, !session.backlog.isWritable else { return }
        listener.shared.settings.replies?.unread.remove(session.backlog.queuedBytes)
        listener.shared.unreadBytes.remove(session.backlog.unreadBytes)
        (session.backlog.isWritable, session.backlog.queuedBytes, session.backlog.unreadBytes) = (true, 0, 0)
        session.reportBacklog()
        session.resumeOutput()
        if session.isWaiting { session.markDirty() }
    }

    func isCongested(adding bytes: Int) -> Bool {
        guard let backlog = session?.backlog, !backlog.isWritable else { return false }
        let shared = listener.shared
        return backlog.unreadBytes + bytes >= shared.settings.unreadBytesMax || shared.unreadBytes.isHalfUsed
            || (backlog.queuedBytes > 0 && shared.settings.replies?.unread.isHalfUsed == true)
    }

    func countUnread(_ bytes: Int) {
        session?.backlog.unreadBytes += bytes
        session?.reportBacklog()
        if !listener.shared.unreadBytes.add(bytes) { _ = session?.closeForOverflow() }
    }

    func close() {
        session?.transportClosed()
        releaseOutput()
        session = nil
        end()
    }
}
