import KVBase
import KVListening
import KVSockets
import KVTransport
import NIOCore

/// How a connection ended.
struct PeerClosure {
    /// The peer's end was closed because its process died or stopped.
    let closedByPeer: Bool
    let reason: String
    /// Whether either side refused the other, so that an immediate retry would fail too.
    var isRefusal = false
}

/// The delegate of a `PeerConnection`; all calls are made on the event loop.
protocol PeerConnectionOwner: AnyObject {
    /// This node's handshake message; nil once the node has stopped.
    var ownHello: PeerHello? { get }
    /// Decides whether to accept the peer, and calls `completion` on the event loop.
    func admit(_ hello: PeerHello, on connection: PeerConnection, completion: @escaping @Sendable (PeerVerdict) -> Void)
    /// Answers a node that wants to join; `completion` is called on the loop.
    func join(_ hello: PeerHello, completion: @escaping @Sendable (JoinAnswer) -> Void)
    /// The peer says that this node was removed from the cluster.
    func peerSaysRemoved(_ connection: PeerConnection, reason: String)
    func peerRefuses(_ connection: PeerConnection, reason: String)
    /// The peer reports that another running process has this node's identity.
    func peerSaysDuplicate(_ connection: PeerConnection, reason: String)
    /// Called when the peer belongs to another cluster, regardless of which side refuses the connection.
    func peerIsInOtherCluster(_ hello: PeerHello, dialedAs member: NodeID?)
    /// Both sides admitted each other.
    func connectionIsReady(_ connection: PeerConnection)
    /// This node's answer to a ping; nil once the node has stopped.
    var ownClockReading: ClockReading? { get }
    /// The peer answered a ping with this clock reading.
    func connection(_ connection: PeerConnection, clockShows reading: ClockReading, roundTripNanoseconds: UInt64)
    /// Messages arrived, in order.
    func connection(_ connection: PeerConnection, received messages: [PeerMessage])
    /// The connection ended without the owner closing it; called once, and never after `abandon`.
    func connectionClosed(_ connection: PeerConnection, _ closure: PeerClosure)
}

/// One TCP connection to another node.
///
/// 1. The dialing side sends the magic and its hello. The accepting side asks its owner for a verdict, and answers with
///    the magic, its own hello and the verdict. If it refuses, it closes the connection.
/// 2. The dialing side asks its own owner and sends its verdict. If both sides admit, the connection is ready.
///    The verdict precedes all messages, so they always reach a ready connection.
/// 3. Messages and pings flow from the dialing side only. Answers to pings come back with the peer's clock reading.
/// 4. A side that closes on purpose says goodbye first, so a close without one means that the process died.
///
/// | stage | hello | verdict | ping | messages | goodbye |
/// |---|---|---|---|---|---|
/// | opening | admitting | – | – | – | closed |
/// | admitting | – | – | – | – | closed |
/// | awaitingVerdict (accepting side) | – | ready or closed | – | – | closed |
/// | ready | – | – | answered | delivered (accepting side) | closed |
///
/// "–" is a protocol violation: this side says goodbye and closes.
final class PeerConnection: ByteStreamOwner, @unchecked Sendable {
    // SENDABLE: every method runs on the stream's event loop, and closures that capture the connection use it only on
    // that loop.
    enum Role: Equatable {
        case dialing(NodeID)
        case accepting
    }

    private enum Stage {
        case opening
        case admitting
        case awaitingVerdict
        case ready
        case closed
    }

    /// Linux's ECONNRESET and EPIPE (errno(3)), spelled out to avoid importing the C library.
    private static let connectionResetNumber: CInt = 104
    private static let brokenPipeNumber: CInt = 32
    private static let ticksPerSparsePing = 4

    let role: Role
    /// Whether this is a stream, bulk or join connection; the accepting side learns it from the hello.
    private(set) var purpose: WirePurpose
    /// The peer's handshake message, once received.
    private(set) var hello: PeerHello?
    /// The node at the other end, as far as it is known.
    var peer: NodeID? { if case .dialing(let node) = role { node } else { hello?.node } }
    /// Called when the socket has accepted all queued bytes.
    var onDrained: (() -> Void)?
    /// Whether any bytes have arrived from the peer.
    private(set) var hasHeard = false
    private weak var owner: (any PeerConnectionOwner)?
    private let settings: PeerSettings
    /// Nil before `open` and after the close.
    private var stream: (any ByteStream)?
    private var isSecured = false
    private var closed: EventLoopPromise<Void>?
    private var stage = Stage.opening
    private var decoder = PeerFrameDecoder()
    private var arrived = ByteBuffer()
    private var lastArrival = NIODeadline.now()
    private var ticksSincePing = 0
    private var hasSentSinceTick = false
    private var handshakeTimer: ConnectionTimer?
    private var closeTimer: ConnectionTimer?

    /// A connection for a stream that is about to open.
    init(_ role: Role, purpose: WirePurpose, owner: any PeerConnectionOwner, settings: PeerSettings) {
        self.role = role
        self.purpose = purpose
        self.owner = owner
        self.settings = settings
    }

    /// Whether both sides admitted each other and neither closed.
    var isReady: Bool { stage == .ready }

    var queuedBytes: Int { stream?.queuedBytes ?? 0 }
    /// Completes when the socket is closed; nil if there is no socket.
    var closeFuture: EventLoopFuture<Void>? {
        guard let stream else { return nil }
        closed = closed ?? stream.eventLoop.makePromise()
        return closed?.futureResult
    }

    // MARK: Calls from the owner

    /// Starts the handshake on a stream that is not open yet, or closes it if this connection was abandoned.
    func open(on socket: any ByteStream, secure: ((any ByteStream) -> any ByteStream)? = nil) {
        guard stage == .opening else { return socket.close() }
        let stream = secure?(socket) ?? socket
        (self.stream, isSecured, lastArrival) = (stream, secure != nil, .now())
        handshakeTimer = ConnectionTimer(on: stream.eventLoop, in: TimeAmount(settings.connectTimeout)) { [self] in
            if stage != .ready { fail("the handshake took longer than \(settings.connectTimeout)") }
        }
        stream.open(for: self)
        guard case .dialing(let node) = role else { return }
        guard let own = owner?.ownHello else { return close(saying: nil) }
        var envelope = WireEnvelope()
        envelope.hello = own.wire(purpose: purpose, wanted: node)
        write(envelope, withMagic: true)
    }

    /// Sends encoded frames; returns false if the connection is not ready.
    func send(_ frames: ByteBuffer) -> Bool {
        guard stage == .ready, let stream else { return false }
        hasSentSinceTick = true
        stream.send(frames)
        return true
    }

    /// Closes the connection, with a goodbye if `reason` is given; the owner gets no further calls.
    func abandon(_ reason: String?, isStopping: Bool = false) {
        owner = nil
        close(saying: reason.map { .goodbye($0, isStopping: isStopping) })
    }

    /// Sends a ping if this side dialed, and closes the connection if nothing has arrived for too long.
    ///
    /// `partner` is the incoming connection from the same peer. Traffic on it also shows that the peer is alive, so
    /// fewer pings are needed. If only the outgoing connection breaks, the peer times out and closes both.
    func tick(now: NIODeadline, partner: PeerConnection? = nil) {
        guard stage == .ready else { return }
        let silence = now - max(lastArrival, partner?.lastArrival ?? lastArrival)
        guard silence <= TimeAmount(settings.idleTimeout) else {
            return fail("nothing arrived for \(silence.nanoseconds / 1_000_000) ms")
        }
        guard case .dialing = role else { return }
        ticksSincePing += 1
        if partner == nil || ticksSincePing == Self.ticksPerSparsePing {
            ticksSincePing = 0
            write(.ping(at: now))
        } else if !hasSentSinceTick {
            write(.signOfLife)
        }
        hasSentSinceTick = false
    }

    // MARK: The stream

    /// A peer carries the requests of many clients.
    var readsPerTurn: Int { 16 }
    var isPeer: Bool { true }

    func streamReceived(_ bytes: ByteBuffer) {
        guard stage != .closed else { return }
        lastArrival = .now()
        hasHeard = true
        if arrived.readableBytes == 0 {
            arrived = bytes
        } else {
            arrived.writeImmutableBuffer(bytes)
        }
        do {
            while stage != .closed, let frame = try decoder.next(&arrived) { try take(frame) }
        } catch let error {
            fail(error.description)
        }
        if arrived.readableBytes == 0 || stage == .closed { arrived = ByteBuffer() }
    }

    func streamInputEnded() { stream?.close() }

    func streamQueueChanged() { if queuedBytes == 0 { onDrained?() } }

    func streamClosed() {
        if let error = stream.take()?.failure {
            let code = (error as? IOError)?.errnoCode
            let isReset = code == Self.connectionResetNumber || code == Self.brokenPipeNumber
            finish(PeerClosure(closedByPeer: isReset, reason: "\(error)"))
        } else {
            finish(PeerClosure(closedByPeer: true, reason: "the peer closed the connection"))
        }
        closeTimer?.cancel()
        closed?.succeed()
    }

    // MARK: Frames

    private func take(_ frame: PeerFrame) throws(PeerFrameError) {
        if let messages = frame.messages {
            owner?.connection(self, received: messages)
            return
        }
        let envelope = frame.envelope
        if envelope.hasGoodbye {
            finish(
                PeerClosure(
                    closedByPeer: envelope.goodbye.isStopping,
                    reason: "the peer said: \(envelope.goodbye.reason)"
                )
            )
            stream?.close()
            return
        }
        switch stage {
        case .opening:
            guard envelope.hasHello else { throw .invalid("no hello at the beginning") }
            try takeHello(envelope)
        case .awaitingVerdict:
            guard envelope.hasVerdict else { throw .invalid("no verdict after the hello") }
            if try isAdmitted(envelope.verdict) { becomeReady() }
        case .ready:
            if envelope.hasPing {
                take(envelope.ping)
            } else {
                guard role == .accepting, !envelope.messages.isEmpty else {
                    throw .invalid("unexpected content")
                }
                owner?.connection(self, received: try PeerMessage.decode(frame))
            }
        case .admitting:
            throw .invalid("a message before the end of the handshake")
        case .closed:
            return
        }
    }

    private func take(_ ping: WirePing) {
        guard ping.isAnswer else {
            write(.answer(to: ping, with: owner?.ownClockReading))
            return
        }
        let now = NIODeadline.now().uptimeNanoseconds
        // Older releases do not compare clocks, and leave these fields zero.
        guard ping.wallMilliseconds > 0, ping.askedAt > 0, ping.askedAt <= now else { return }
        owner?.connection(self, clockShows: ClockReading(ping), roundTripNanoseconds: now - ping.askedAt)
    }

    private func takeHello(_ envelope: WireEnvelope) throws(PeerFrameError) {
        var theirs = try PeerHello(envelope.hello)
        theirs.source = stream?.remoteAddress?.ipAddress ?? ""
        hello = theirs
        if envelope.hello.purpose != .join, theirs.cluster != owner?.ownHello?.cluster,
            foreignCertificate(theirs) == nil
        {
            owner?.peerIsInOtherCluster(theirs, dialedAs: role == .accepting ? nil : peer)
        }
        if role != .accepting {
            guard envelope.hasVerdict else { throw .invalid("a hello without a verdict") }
            guard try isAdmitted(envelope.verdict) else { return }
        } else {
            purpose = envelope.hello.purpose
            guard purpose == .stream || purpose == .bulk || purpose == .join else {
                throw .invalid("connection purpose \(purpose.rawValue)")
            }
        }
        if purpose == .join {
            if let reason = foreignCertificate(theirs) { return fail(reason) }
            return answerJoin(theirs)
        }
        guard let own = owner?.ownHello else { return close(saying: nil) }
        stage = .admitting
        if let reason = mismatch(own, theirs, wanted: envelope.hello.wantedNode) {
            return answer(.refused(reason), own)
        }
        owner?.admit(theirs, on: self) { [self, loop = stream?.eventLoop] verdict in
            guard let loop else { return }
            if loop.inEventLoop {
                answer(verdict, own)
            } else {
                loop.execute { self.answer(verdict, own) }
            }
        }
    }

    /// Answers a join request, then closes the connection.
    private func answerJoin(_ theirs: PeerHello) {
        stage = .admitting
        owner?.join(theirs) { [self, loop = stream?.eventLoop] answer in
            guard let loop else { return }
            if loop.inEventLoop { answerJoin(answer) } else { loop.execute { self.answerJoin(answer) } }
        }
    }

    private func answerJoin(_ answer: JoinAnswer) {
        guard stage == .admitting else { return }
        let bytes = answer.encoded
        var envelope = WireEnvelope()
        envelope.joinBytes = UInt32(clamping: bytes.count)
        owner = nil
        close(saying: envelope, withMagic: true, payload: bytes)
    }

    /// Returns an error message if the peer's certificate names a different node; nil if it matches or names none.
    private func foreignCertificate(_ theirs: PeerHello) -> String? {
        guard let stream, let named = settings.certifiedNodes?(stream), !named.isEmpty, !named.contains(theirs.node)
        else { return nil }
        let ids = named.map(\.description).joined(separator: ", ")
        return "node \(theirs.node) presented the certificate of node \(ids)"
    }

    /// Checks the peer's protocol version, certificate and node id; returns the reason for a refusal, or nil.
    private func mismatch(_ own: PeerHello, _ theirs: PeerHello, wanted: UInt64) -> String? {
        if !own.protocolRange.overlaps(theirs.protocolRange) {
            return
                "node \(own.node) speaks peer protocols \(own.protocolRange), node \(theirs.node) \(theirs.protocolRange): "
                + "upgrade the older one"
        }
        if let reason = foreignCertificate(theirs) { return reason }
        switch role {
        case .dialing(let node) where node != theirs.node:
            return "node \(node) was expected at this address, but node \(theirs.node) answered: check cluster.nodes"
        case .accepting where wanted != own.node.rawValue:
            return
                "this is node \(own.node), but the caller expected node \(wanted): check cluster.nodes of node \(theirs.node)"
        case .accepting where theirs.node == own.node:
            return "both nodes have id \(own.node): every node needs an id of its own"
        case .dialing, .accepting:
            return nil
        }
    }

    private func answer(_ verdict: PeerVerdict, _ own: PeerHello) {
        guard stage == .admitting else { return }
        var envelope = WireEnvelope.verdict(verdict)
        if role == .accepting { envelope.hello = own.wire(purpose: purpose, wanted: nil) }
        switch verdict {
        case .admitted: break
        case .refused(let reason), .removed(let reason), .duplicate(let reason):
            finish(PeerClosure(closedByPeer: false, reason: "refused here: \(reason)", isRefusal: true))
            close(saying: envelope, withMagic: role == .accepting)
            return
        }
        write(envelope, withMagic: role == .accepting)
        if role == .accepting {
            stage = .awaitingVerdict
        } else {
            becomeReady()
        }
    }

    /// Returns whether the peer admitted this node, and closes the connection if not.
    private func isAdmitted(_ verdict: WireVerdict) throws(PeerFrameError) -> Bool {
        guard !verdict.isAdmitted else { return true }
        if verdict.isRemoved {
            owner?.peerSaysRemoved(self, reason: verdict.reason)
        } else if verdict.isDuplicate {
            owner?.peerSaysDuplicate(self, reason: verdict.reason)
        } else {
            owner?.peerRefuses(self, reason: verdict.reason)
        }
        finish(PeerClosure(closedByPeer: false, reason: "refused by the peer: \(verdict.reason)", isRefusal: true))
        stream?.close()
        return false
    }

    private func becomeReady() {
        stage = .ready
        decoder.frameBytesMax = settings.frameBytesMax
        decoder.readsMessages = role == .accepting
        handshakeTimer?.cancel()
        owner?.connectionIsReady(self)
        // Ping immediately, so that the two nodes' clocks are compared before the peer can become a leader.
        if case .dialing = role, stage == .ready { write(.ping(at: .now())) }
    }

    // MARK: Closing

    private func fail(_ reason: String) {
        finish(PeerClosure(closedByPeer: false, reason: reason))
        close(saying: .goodbye(reason, isStopping: false))
    }

    /// Marks the connection as closed and notifies the owner, at most once.
    private func finish(_ closure: PeerClosure) {
        guard stage != .closed else { return }
        stage = .closed
        handshakeTimer?.cancel()
        let last = owner
        owner = nil
        last?.connectionClosed(self, closure)
    }

    private func close(saying envelope: WireEnvelope?, withMagic: Bool = false, payload: [UInt8] = []) {
        stage = .closed
        handshakeTimer?.cancel()
        guard let envelope else { return stream?.close() ?? () }
        // The final frame is best effort: the connection closes whether or not it arrives.
        write(envelope, withMagic: withMagic, payload: payload)
        guard let stream else { return }
        // A silent caller could stall TLS's handshake, and so keep a socket that no longer counts toward any limit.
        if role == .accepting, !hasHeard { return stream.close() }
        let isStopping = envelope.goodbye.isStopping
        closeTimer?.cancel()
        closeTimer = ConnectionTimer(on: stream.eventLoop, in: TimeAmount(settings.closeTimeout)) {
            // A frozen peer must not hold up a stop. Other goodbyes stay queued, or this node would seem to have died.
            if isStopping { stream.close() } else { stream.closeWhenSent() }
        }
        // TLS waits for the peer's `close_notify`. Input on a closed socket causes a reset, which drops unsent output.
        if isSecured { stream.closeOutput() } else { stream.closeWhenSent() }
    }

    private func write(_ envelope: WireEnvelope, withMagic: Bool = false, payload: [UInt8] = []) {
        var buffer = ByteBufferAllocator().buffer(capacity: 512)
        if withMagic { PeerFrameEncoder.encodeMagic(into: &buffer) }
        do {
            try PeerFrameEncoder.encode(envelope, payloads: [payload], into: &buffer)
        } catch {
            // Encoding fails only at 4 GiB, and these envelopes hold just a few short texts.
            preconditionFailure("\(error)")
        }
        stream?.send(buffer)
    }
}
