import KVFakeStream
import KVSockets
import KVTLS
import NIOCore
import NIOEmbedded

/// One end of a connection in memory, whose records wait until the test carries them over.
final class End: ByteStreamOwner {
    let socket: FakeStream
    let stream: any ByteStream
    var records: [UInt8] = []
    private(set) var received: [UInt8] = []
    private(set) var inputEndCount = 0
    private(set) var isClosed = false

    var text: String { String(decoding: received, as: UTF8.self) }
    var failure: String? { stream.failure.map { "\($0)" } }

    /// Opens a stream whose other end has the address `remote`.
    init(
        on loop: EmbeddedEventLoop,
        remote: String = "127.0.0.1",
        _ secure: (any ByteStream) -> any ByteStream
    ) throws {
        socket = FakeStream(on: loop)
        socket.remoteAddress = try SocketAddress(ipAddress: remote, port: 1)
        stream = secure(socket)
        socket.onSend = { [unowned self] in records += $0.readableBytesView }
        stream.open(for: self)
    }

    func send(_ text: String) { stream.send(ByteBuffer(string: text)) }
    func receive(_ bytes: some Sequence<UInt8>) { socket.receive(ByteBuffer(bytes: bytes)) }
    func takeRecords() -> [UInt8] { exchange(&records, with: []) }

    func streamReceived(_ bytes: ByteBuffer) { received += bytes.readableBytesView }
    func streamInputEnded() { inputEndCount += 1 }
    func streamQueueChanged() {}
    func streamClosed() { isClosed = true }
}

/// Two nodes that each have sent `hello`, but whose handshake has not begun; use it without suspending.
final class Wire {
    let loop = EmbeddedEventLoop()
    let dialer: End
    let acceptor: End

    init(from: TLSContexts, to: TLSContexts, host: String = "127.0.0.1", address: String = "127.0.0.1") throws {
        dialer = try End(on: loop, remote: address) { from.secureDialedPeer($0, host) }
        acceptor = try End(on: loop, to.secureAcceptedPeer)
        for end in [dialer, acceptor] { end.send("hello") }
    }

    deinit {
        for end in [dialer, acceptor] { end.stream.close() }
        loop.advanceTime(by: .hours(2))
    }

    /// Carries records over until both sides are silent.
    @discardableResult
    func settle() -> Wire {
        while !dialer.records.isEmpty || !acceptor.records.isEmpty {
            if !dialer.records.isEmpty { acceptor.receive(dialer.takeRecords()) }
            if !acceptor.records.isEmpty { dialer.receive(acceptor.takeRecords()) }
        }
        return self
    }

    /// The text that each side has received, with the dialing side first.
    var texts: [String] { [dialer.text, acceptor.text] }
}
