import KVRESP
import KVRequests
import KVSimulation
import NIOCore

/// A client's connection to a real `RESPServer`; it matches replies with requests, and records both in the history.
// SENDABLE: the simulator runs in one thread.
final class SimulatedConnection: @unchecked Sendable {
    let id: Int
    let listener: SimulatedRedisListener
    /// Called when the client has read a reply, with its exchange; that is nil for a published message.
    var onReply: (Exchange?, RedisReply) -> Void = { _, _ in }
    /// Called once, when the connection has ended.
    var onClose: () -> Void = {}
    /// Whether the client reads only after it has sent its whole pipeline, as redis-py does.
    var sendsBeforeReading = false
    /// Whether the client takes a few kilobytes at a time, with pauses between them.
    var readsSlowly = false
    private(set) var isOpen = true
    /// When the client last sent or read something.
    private(set) var activeAt: UInt64 = 0

    private let stage: SessionStage
    private let socket: SimulatedSocket
    private var parser = ReplyParser()
    /// The exchanges whose last bytes the node has not read.
    private var unsent: ArraySlice<(end: Int, exchange: Exchange)> = []
    /// For each command without a reply, its exchange; nil for MULTI and the commands that it queues.
    private var awaited: ArraySlice<Exchange?> = []
    private var unread: ArraySlice<(end: Int, exchange: Exchange?, reply: RedisReply)> = []
    private var (isReading, isReadDue) = (true, false)
    /// The offset at which the client stops sending for good.
    private var sentBytesMax = Int.max
    private var isAbandoned = false
    private var watchedCount = 0

    init(_ id: Int, to listener: SimulatedRedisListener, _ stage: SessionStage) {
        (self.id, self.listener, self.stage) = (id, listener, stage)
        socket = SimulatedSocket(on: listener.loop, bufferBytes: 1 << (10 + 2 * stage.random.below(4)))
        socket.onEvent = { [self] in handle($0) }
        if let pageSize = stage.plan.pageSize {
            // A long value takes many reads of the socket.
            socket.nextReadSize = { [random = stage.random] in 1 + random.below(4 * pageSize.uploadPartBytes) }
        }
        listener.loop.execute { [self] in if isOpen { listener.server.adopt(socket) } }
    }

    /// Whether the client has read all replies.
    var isIdle: Bool { awaited.isEmpty && unread.isEmpty }

    /// The oldest exchange without a reply, if the connection is open.
    var oldestAwaited: Exchange? { isOpen ? awaited.lazy.compactMap { $0 }.first : nil }

    // MARK: The client's end

    /// Sends the exchanges' commands, in pieces that are cut at random places.
    func write(_ exchanges: [(exchange: Exchange, commands: [[String]])]) {
        for (exchange, commands) in exchanges {
            stage.history.send(exchange)
            exchange.listener = ObjectIdentifier(listener)
            if case .watch = exchange.request { watchedCount += 1 }
            exchange.watchedCount = watchedCount
            if case .transaction = exchange.request { watchedCount = 0 }
            exchange.sent = commands.map { ($0, socket.write($0)) }
            awaited += Array(repeating: nil, count: commands.count - 1) + [exchange]
            unsent.append((socket.writtenBytes, exchange))
        }
        activeAt = stage.world.now
        let random = stage.random
        let cuts = (0..<max(0, random.below(6) - 2)).map { _ in randomCut() }
        var delay: UInt64 = 0
        for end in cuts.sorted() + [socket.writtenBytes] {
            delay += UInt64(1 + random.below(random.chance(0.2) ? 2_000_000 : 100_000))
            if stage.plan.shrinksLimits, random.chance(0.03) { delay += UInt64(random.below(100_000_000)) }
            stage.world.after(delay) { [self] in socket.letArrive(upTo: min(end, sentBytesMax)) }
        }
    }

    /// Sends only some of the bytes that have not arrived yet, and closes the connection a little later.
    func breakOff() {
        sentBytesMax = min(sentBytesMax, randomCut())
        stage.count(.brokenCommand)
        stage.world.after(UInt64(stage.random.below(50_000_000))) { [self] in abandon() }
    }

    /// Leaves the replies unread for a while.
    func stopReading(forNanoseconds nanoseconds: UInt64) {
        guard exchange(&isReading, with: false) else { return }
        stage.world.after(nanoseconds) { [self] in
            isReading = true
            readSoon()
        }
    }

    /// Closes the connection from the client's end; the session may still run the commands that it has received.
    func abandon() {
        guard isOpen else { return }
        isAbandoned = true
        stage.world.after(UInt64(stage.random.below(300_000))) { [self] in
            socket.hangUp()
            if listener.domain.isPaused { end() }
        }
    }

    /// Ends the connection if its node has died.
    func probe() { if !listener.domain.isAlive { end() } }

    /// Breaks the cycles of references after the run.
    func dispose() {
        (onReply, onClose) = ({ _, _ in }, {})
        socket.dispose()
    }

    private func randomCut() -> Int {
        socket.arrivedBytes + stage.random.below(socket.writtenBytes - socket.arrivedBytes)
    }

    private func readSoon() {
        guard socket.deliveredBytes < socket.acceptedBytes, !exchange(&isReadDue, with: true) else { return }
        stage.world.after(readsSlowly ? UInt64(stage.random.below(20_000_000)) : 20_000) { [self] in
            isReadDue = false
            guard isOpen, isReading else { return }
            guard !sendsBeforeReading || socket.hasTakenAllInput else { return stage.count(.blockedSender) }
            if readsSlowly { stage.count(.slowRead) }
            activeAt = stage.world.now
            socket.receive(bytesMax: readsSlowly ? 4_096 : .max)
            while isOpen, let next = unread.first, next.end <= socket.deliveredBytes {
                unread.removeFirst()
                next.exchange?.readAt = stage.world.now
                onReply(next.exchange, next.reply)
            }
            readSoon()
        }
    }

    private func end() {
        guard exchange(&isOpen, with: false) else { return }
        if parser.isWithinReply { stage.count(.brokenReply) }
        if !isAbandoned, listener.domain.isAlive { checkCauseOfClose() }
        let now = stage.history.tick()
        for case let exchange? in awaited {
            (exchange.answered, exchange.isLeftBehind) = (now, isAbandoned && !stage.plan.hasFaults)
        }
        stage.world.after(20_000) { [self] in onClose() }
    }

    private func checkCauseOfClose() {
        let oldest = awaited.lazy.compactMap { $0 }.first
        let stall = socket.deliveredBytes < socket.sentBytes ? stage.world.now - activeAt : 0
        guard !stage.causes.explainsClose(waitingSince: oldest?.sentAt ?? activeAt, stalledFor: stall) else { return }
        stage.history.printAll(if: stage.cluster.options.logsEvents)
        let place = parser.isWithinReply ? " within a reply" : ""
        let request = oldest.map { ": \(stage.history.describe($0))" } ?? ""
        stage.report(.wire, "the node closed connection \(id)\(place) without a cause\(request)")
    }

    // MARK: The node's end

    private func handle(_ event: SimulatedSocket.Event) {
        switch event {
        case .read:
            while let first = unsent.first, first.end <= socket.readBytes {
                stage.history.arrive(unsent.removeFirst().exchange)
            }
            readSoon()
        case .inputHeld: stage.count(.inputHeld)
        case .sent(let bytes): parse(bytes)
        case .flushed: readSoon()
        case .filled: stage.count(.socketFull)
        case .closed: end()
        }
    }

    private func parse(_ bytes: ByteBuffer) {
        // A process that loses power still finishes its current job, but nothing leaves the host.
        guard isOpen, listener.domain.isAlive else { return }
        if listener.replies?.waitingCount ?? 0 > 0 { stage.count(.memoryWait) }
        parser.append(bytes)
        do {
            while let reply = try parser.next() { try take(reply) }
        } catch {
            stage.report(.wire, "connection \(id): \(error.details)")
        }
        readSoon()
    }

    private func take(_ reply: RedisReply) throws(SimulationViolation) {
        if reply.elements?.first == .bulk("message") { return unread.append((socket.sentBytes, nil, reply)) }
        guard let next = awaited.popFirst() else {
            throw SessionInvariant.wire.violation("\(reply) answers no command")
        }
        guard let exchange = next else {
            if reply.isRefusal { oldestAwaited?.queueingRefusals.append(reply) }
            guard reply != .ok, reply != .status("QUEUED"), !reply.isRefusal else { return }
            throw SessionInvariant.wire.violation("MULTI or a queued command got \(reply)")
        }
        // A node refuses a long value or command without waiting for its end.
        if reply.isRefusal, stage.plan.pageSize != nil || reply.isAtLimit, unsent.first?.exchange === exchange {
            stage.history.arrive(unsent.removeFirst().exchange)
        }
        guard exchange.arrived < .max else { throw SessionInvariant.wire.violation("\(reply) came before its command") }
        (exchange.reply, exchange.answered, exchange.wasAbandoned) = (reply, stage.history.tick(), isAbandoned)
        unread.append((socket.sentBytes, exchange, reply))
    }
}
