import KVBase
import KVSockets
package import KVTransport
package import NIOCore

/// A request to join a cluster: opens a connection to a member, sends a hello and reads one answer.
package enum JoinCall {
    /// Why a member did not answer.
    package struct Failure: Error, Sendable, CustomStringConvertible {
        package let description: String
    }

    /// Sends the joining node's `hello` to the member at `address`.
    package static func ask(
        _ address: PeerAddress,
        _ hello: PeerHello,
        on group: any EventLoopGroup,
        settings: PeerSettings = PeerSettings()
    ) -> EventLoopFuture<JoinAnswer> {
        let loop = group.next()
        let promise = loop.makePromise(of: JoinAnswer.self)
        let timer = loop.scheduleTask(in: TimeAmount(settings.connectTimeout) * 2) {
            promise.fail(Failure(description: "\(address) does not answer"))
        }
        promise.futureResult.whenComplete { _ in timer.cancel() }
        let timeout = TimeAmount(settings.connectTimeout)
        SocketDialer.dial(host: address.host, port: address.port, timeout: timeout, on: loop) { result in
            switch result {
            case .success(let socket):
                JoinConnection(settings.secureDialed?(socket, address.host) ?? socket, address, promise).ask(hello)
            case .failure(let error):
                promise.fail(Failure(description: "\(address): \(error)"))
            }
        }
        return promise.futureResult
    }
}

/// The client side of a join request.
private final class JoinConnection: ByteStreamOwner {
    private let stream: any ByteStream
    private let address: PeerAddress
    private let promise: EventLoopPromise<JoinAnswer>
    private var decoder = PeerFrameDecoder()
    private var arrived = ByteBuffer()

    init(_ stream: any ByteStream, _ address: PeerAddress, _ promise: EventLoopPromise<JoinAnswer>) {
        self.stream = stream
        self.address = address
        self.promise = promise
        decoder.frameBytesMax = PeerFrameFormat.joinFrameBytesMax
    }

    /// Opens the stream, and closes it when the promise completes for any reason.
    func ask(_ hello: PeerHello) {
        stream.open(for: self)
        promise.futureResult.assumeIsolated().whenComplete { [stream] _ in stream.close() }
        var envelope = WireEnvelope()
        envelope.hello = hello.wire(purpose: .join, wanted: nil)
        var buffer = ByteBuffer()
        PeerFrameEncoder.encodeMagic(into: &buffer)
        do {
            try PeerFrameEncoder.encode(envelope, into: &buffer)
        } catch {
            return fail("\(error)")
        }
        stream.send(buffer)
    }

    func streamReceived(_ bytes: ByteBuffer) {
        arrived.writeImmutableBuffer(bytes)
        do {
            guard var frame = try decoder.next(&arrived) else { return }
            guard frame.envelope.goodbye.reason.isEmpty, frame.envelope.verdict.reason.isEmpty else {
                return fail("refused the request: \(frame.envelope.goodbye.reason)\(frame.envelope.verdict.reason)")
            }
            guard let bytes = frame.payload.readBytes(length: Int(frame.envelope.joinBytes)) else {
                return fail("the answer is truncated")
            }
            promise.succeed(try JoinAnswer(decoding: bytes))
        } catch {
            fail("\(error)")
        }
    }

    func streamInputEnded() { stream.close() }

    func streamQueueChanged() {}

    func streamClosed() {
        if let error = stream.failure { return fail("\(error)") }
        fail(
            "closed the connection without an answer; check that this is the peer address of a member with a compatible version"
        )
    }

    private func fail(_ reason: String) { promise.fail(JoinCall.Failure(description: "\(address): \(reason)")) }
}
