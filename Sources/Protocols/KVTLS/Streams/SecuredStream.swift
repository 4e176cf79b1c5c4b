import CTLS
import KVListening
import KVSockets
import NIOCore
import NIOPosix
import NIOSSL

/// The plaintext of another stream, which carries TLS.
///
/// Output waits until the handshake is complete. Queued bytes are counted after encryption.
final class SecuredStream: ByteStream {
    /// The kind of program at the other end.
    enum Role {
        case client
        case acceptedPeer
        case dialedPeer(DialedHost)
    }

    private enum Stage {
        /// Health checks of load balancers close in this stage, which is not a failed handshake.
        case awaitingFirstByte
        /// A plaintext client was told to use TLS, and its input is dropped.
        case refused
        case handshaking
        case established
        case closed
    }

    /// The part of the connection that the owner wants closed once the output is sent.
    private enum Closing: Comparable {
        case nothing
        case output
        case stream
    }

    /// The buffers that all streams of a thread share.
    ///
    /// A stream takes a buffer out while it uses it, because its owner may cause a nested call.
    ///
    /// SENDABLE: each thread has its own instance.
    private final class Buffers: @unchecked Sendable {
        /// Larger output gets a buffer of its own, so that the thread does not keep it.
        static let recordBytesMax = 64 << 10
        private static let ofThread = ThreadSpecificVariable<Buffers>()

        var plaintext: ByteBuffer?
        var records: ByteBuffer?

        static var current: Buffers {
            let buffers = ofThread.currentValue ?? Buffers()
            ofThread.currentValue = buffers
            return buffers
        }
    }

    private let carrier: any ByteStream
    private let role: Role
    private let contexts: TLSContexts
    private let session: SessionHandle
    private let buffers = Buffers.current
    private var owner: (any ByteStreamOwner)?
    private var stage: Stage
    private var closing = Closing.nothing
    private var hasInputEnded = false
    private var hasOutputEnded = false
    /// The plaintext that waits for the handshake.
    private var heldOutput: ByteBuffer?
    private var handshakeTimer: ConnectionTimer?
    private var tlsFailure: (any Error)?

    /// Takes over a stream that is not open yet, on its event loop; the caller must then call `open`.
    init(_ carrier: any ByteStream, with role: Role, _ context: ContextHandle, of contexts: TLSContexts) {
        (self.carrier, self.role, self.contexts) = (carrier, role, contexts)
        if case .dialedPeer(let host) = role {
            session = SessionHandle(context, isDialing: true, serverName: host.name)
            stage = .handshaking
        } else {
            session = SessionHandle(context, isDialing: false)
            stage = .awaitingFirstByte
        }
    }

    var eventLoop: any EventLoop { carrier.eventLoop }
    var localAddress: SocketAddress? { carrier.localAddress }
    var remoteAddress: SocketAddress? { carrier.remoteAddress }
    var queuedBytes: Int { carrier.queuedBytes }
    var isWritable: Bool { carrier.isWritable }
    var deliveredBytes: Int { carrier.deliveredBytes }
    var pendingInputBytes: Int { carrier.pendingInputBytes + session.keptInputBytes }
    var hasEndArrived: Bool { carrier.hasEndArrived }
    var failure: (any Error)? { tlsFailure ?? carrier.failure }
    /// The other side's certificate, which is verified once the owner has received a byte.
    var peerCertificate: NIOSSLCertificate? { session.peerCertificate }

    func open(for owner: (any ByteStreamOwner)?) {
        self.owner = owner
        // A weak reference would slow down every retain of the stream. The close cancels the timer.
        handshakeTimer = ConnectionTimer(on: eventLoop, in: contexts.handshakeTimeout) { [self] in
            if exchange(&stage, with: .closed) == .handshaking { report(.timedOut) }
            carrier.close()
        }
        carrier.open(for: self)
        if stage == .handshaking { shakeHands(ByteBuffer()) }
    }

    func setReading(_ isReading: Bool) { carrier.setReading(isReading) }

    // MARK: The handshake

    private func receiveFirst(_ bytes: ByteBuffer) {
        guard let first = bytes.readableBytesView.first else { return }
        guard !ClearText.isTLS(first) else {
            stage = .handshaking
            return shakeHands(bytes)
        }
        stage = .refused
        report(.plaintext)
        guard case .client = role, let answer = ClearText.answer(to: bytes) else { return fail(ClearText.error) }
        // A full close with unread input would discard the answer. The client or the timer closes the stream.
        carrier.send(answer)
        carrier.closeOutput()
    }

    private func shakeHands(_ bytes: ByteBuffer) {
        var rest = bytes
        let status = session.shakeHands(&rest)
        guard status != .failed else { return failSession() }
        if status == .done, case .dialedPeer(let host) = role, !isCertified(as: host) {
            if let fault = host.fault { return fail(TLSError("TLS: \(fault)")) }
            let name = host.name ?? remoteAddress?.ipAddress ?? "its address"
            let advice = "issue one with that host in its subjectAltName (docs/operations/security.md)"
            return fail(TLSError("TLS: the other node's certificate lacks \(name): \(advice)"))
        }
        carrier.send(session.takePendingOutput())
        guard status == .done, stage == .handshaking else { return }
        stage = .established
        handshakeTimer.take()?.cancel()
        if !session.hasForwardSecrecy { contexts.warnOfOldCipher(from: remoteAddress, to: localAddress) }
        if let held = heldOutput.take() { encrypt(held) }
        proceed(to: closing)
        if stage == .established { decrypt(rest) }
    }

    private func isCertified(as host: DialedHost) -> Bool {
        guard let peerCertificate, let remoteAddress else { return false }
        return host.isCovered(by: peerCertificate, commonName: session.peerCommonName, at: remoteAddress)
    }

    // MARK: Records

    func send(_ bytes: ByteBuffer) {
        guard closing == .nothing else { return }
        switch stage {
        case .established: encrypt(bytes)
        case .awaitingFirstByte, .handshaking: heldOutput.setOrWriteImmutableBuffer(bytes)
        case .refused, .closed: return
        }
    }

    private func encrypt(_ bytes: ByteBuffer) {
        let isShared = SessionHandle.encryptedBytes(for: bytes.readableBytes) <= Buffers.recordBytesMax
        var records = (isShared ? buffers.records.take() : nil) ?? ByteBuffer()
        records.clear()
        guard session.encrypt(bytes, into: &records) != .failed else { return failSession() }
        carrier.send(records)
        if isShared { buffers.records = records }
    }

    private func decrypt(_ bytes: ByteBuffer) {
        var plaintext = buffers.plaintext.take() ?? ByteBuffer()
        plaintext.clear()
        let status = session.decrypt(bytes, into: &plaintext)
        guard status != .failed else { return failSession() }
        if plaintext.readableBytes > 0 { owner?.streamReceived(plaintext) }
        buffers.plaintext = plaintext
        if status == .ended { endInput() }
    }

    // MARK: Closing

    func closeOutput() { proceed(to: .output) }

    func closeWhenSent() { proceed(to: .stream) }

    /// Sends `close_notify`, but does not wait for the other side's.
    func close() {
        proceed(to: .output)
        carrier.close()
    }

    private func proceed(to next: Closing) {
        closing = max(closing, next)
        guard stage == .established, closing != .nothing else { return }
        if !exchange(&hasOutputEnded, with: true) {
            carrier.send(session.end())
            carrier.closeOutput()
        }
        if closing == .stream || hasInputEnded { carrier.closeWhenSent() }
    }

    private func endInput() {
        guard !exchange(&hasInputEnded, with: true) else { return }
        proceed(to: closing)
        owner?.streamInputEnded()
    }

    private func failSession() {
        let error = session.failure
        if exchange(&stage, with: .closed) == .handshaking { report(.failed(error)) }
        tlsFailure = explained(error)
        carrier.send(session.takePendingOutput())
        carrier.close()
    }

    private func fail(_ error: TLSError) {
        (stage, tlsFailure) = (.closed, error)
        carrier.close()
    }

    /// Logs a client's failure; the peer transport logs its own.
    private func report(_ failure: HandshakeFailure) {
        if case .client = role { contexts.report(failure, from: remoteAddress, to: localAddress) }
    }

    private func explained(_ error: SessionError) -> any Error {
        if case .client = role { error } else { contexts.explain(error, other: peerCertificate) }
    }
}

// MARK: The carrier's events

extension SecuredStream: ByteStreamOwner {
    var readsPerTurn: Int { owner?.readsPerTurn ?? 1 }
    var isPeer: Bool { owner?.isPeer == true }

    func streamReceived(_ bytes: ByteBuffer) {
        switch stage {
        case .established where hasInputEnded: fail(TLSError("the other side sent data after TLS's close_notify"))
        case .established: decrypt(bytes)
        case .handshaking: shakeHands(bytes)
        case .awaitingFirstByte: receiveFirst(bytes)
        case .refused, .closed: return
        }
    }

    func streamInputEnded() {
        switch stage {
        // A killed process sends no `close_notify`. That is safe, because our protocols detect truncated messages.
        case .established: endInput()
        case .refused: carrier.closeWhenSent()
        case .awaitingFirstByte, .handshaking, .closed: carrier.close()
        }
    }

    func streamQueueChanged() { owner?.streamQueueChanged() }

    func streamClosed() {
        if exchange(&stage, with: .closed) == .handshaking {
            report(.failed(SessionError.disconnected))
            // If the socket has failed, that is the real cause.
            if carrier.failure == nil { tlsFailure = explained(.disconnected) }
        }
        handshakeTimer.take()?.cancel()
        heldOutput = nil
        let last = owner.take()
        last?.streamClosed()
    }
}
