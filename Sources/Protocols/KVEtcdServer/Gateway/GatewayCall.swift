import DequeModule
import Dispatch
import KVEtcd
import KVGRPC
import KVRequests
import NIOCore
import NIOHTTP1

/// One call through the JSON gateway.
///
/// A stream's response has one chunk for each message, and a long range has one for each part.
///
/// SENDABLE: used only on the connection's event loop.
final class GatewayCall: CallLine, @unchecked Sendable {
    private typealias Converted = (body: ByteBuffer?, range: RangeJSON?)

    /// The largest response that is converted to JSON on the event loop; longer ones would stall the loop.
    ///
    /// Longer responses are converted on a serial queue, which bounds the memory for their copies.
    private static let inlineBytesMax = 256 << 10
    private static let converter = DispatchQueue(label: "etcd-json")

    var handler: (any CallHandler)?
    let startedAt = NIODeadline.now()
    private let method: EtcdMethod
    private let connection: GatewayConnection
    private let server: EtcdServer
    private var input: JSONSplitter
    private var chargedInputBytes = 0
    private var isInputOver = false
    private var hasRequest = false
    /// When the call began to wait for a message, or for the rest of one.
    private(set) var awaitedSince: NIODeadline?
    /// The responses that are not converted yet.
    private var output: Deque<[UInt8]> = []
    private var outputBytes = 0
    /// Set if the response is sent in parts, of which `output` holds one at a time.
    private var range: RangeJSON?
    private var hasLastPart = false
    private var isConverting = false
    private var error: EtcdError?
    private var hasEnded = false
    private var isClosed = false

    init(_ method: EtcdMethod, on connection: GatewayConnection) {
        (self.method, self.connection, server) = (method, connection, connection.client.server)
        // Base64 and the names of fields make JSON longer than protobuf.
        input = JSONSplitter(bytesMax: 2 * server.limits.messageBytesMax)
        awaitedSince = startedAt
    }

    deinit {
        server.limits.unfinished.remove(chargedInputBytes)
        server.limits.unread.remove(outputBytes)
    }

    var unreadBytes: Int { outputBytes + connection.unreadBytes }

    // MARK: Input

    /// Takes a part of the body, or nil at its end.
    func receive(_ bytes: ByteBuffer?) {
        guard !hasEnded else { return }
        if let bytes { input.append(bytes) } else { isInputOver = true }
        handler?.inputArrived()
        if input.bufferedBytes > 0, awaitedSince == nil { awaitedSince = .now() }
        let growth = input.bufferedBytes - exchange(&chargedInputBytes, with: input.bufferedBytes)
        if !server.limits.unfinished.add(growth), growth > 0 { refuse(.tooManyRequests) }
    }

    func nextInput() throws -> CallStream.Input {
        var text = try input.next()
        if text == nil {
            guard isInputOver else { return .awaited }
            guard input.bufferedBytes == 0 else { throw EtcdError.invalidJSON("the object is incomplete") }
            if !hasRequest, !method.isDuplex { text = Array("{}".utf8) }
        }
        (hasRequest, awaitedSince) = (true, nil)
        guard let message = try text.map(method.request(fromJSON:)) else { return .ended }
        guard message.readableBytes <= server.limits.messageBytesMax else {
            throw EtcdError.messageTooLarge(message.readableBytes, bytesMax: server.limits.messageBytesMax)
        }
        return .message(message)
    }

    func discardInput() { input = JSONSplitter(bytesMax: input.bytesMax) }

    // MARK: Output

    func send(head: [UInt8], message: [UInt8]) -> Bool {
        guard !hasEnded else { return false }
        let size = head.count + message.count
        // Converting a message to JSON needs several times its size in memory, so the gateway's limit is lower.
        if size > server.settings.responseBytesMax / 4 {
            refuse(EtcdError(EtcdRefusal.responseTooLarge))
        } else if server.limits.unread.add(size) {
            outputBytes += size
            output.append(head + message)
            advance()
        } else {
            server.limits.unread.remove(size)
            refuse(.tooManyRequests)
        }
        return !hasEnded
    }

    func send(head: [UInt8]?, part: [UInt8], bytesLeft: Int) {
        guard !hasEnded else { return }
        // The parts of a transaction's response end inside nested messages, so they cannot be converted one by one.
        guard method.response == Etcdserverpb_RangeResponse.self else {
            return refuse(EtcdError(EtcdRefusal.responseTooLarge))
        }
        (range, hasLastPart) = (range ?? RangeJSON(), bytesLeft == 0)
        let bytes = head.map { $0 + part } ?? part
        _ = server.limits.unread.add(bytes.count)
        outputBytes += bytes.count
        output.append(bytes)
        advance()
    }

    func end(_ error: EtcdError?) {
        guard !exchange(&hasEnded, with: true) else { return }
        (self.error, handler, awaitedSince) = (error, nil, nil)
        discardInput()
        advance()
    }

    func connectionClosed() {
        (hasEnded, isClosed, output) = (true, true, [])
        handler.take()?.callWasCut()
    }

    private func refuse(_ error: EtcdError) {
        let handler = handler
        end(method.status(for: error))
        handler?.callWasCut()
    }

    private func advance() {
        while !isConverting, let message = output.popFirst() {
            let convert: @Sendable () -> Converted = { [method, range, hasLastPart] in
                var range = range
                let body = try? range?.text(of: message, isLast: hasLastPart) ?? method.json(fromResponse: message)
                return (body, range)
            }
            guard message.count > Self.inlineBytesMax else {
                write(convert(), replacing: message.count)
                continue
            }
            isConverting = true
            Self.converter.async { [self, loop = connection.client.loop] in
                let (converted, size) = (convert(), message.count)
                loop.execute { [self] in
                    isConverting = false
                    write(converted, replacing: size)
                    advance()
                }
            }
        }
        guard hasEnded, !isConverting, !exchange(&isClosed, with: true) else { return }
        if let error {
            // The status has been sent, so only a broken response can tell the client.
            guard range == nil else { return connection.channel.close(promise: nil) }
            connection.write(error.json(isInStream: !method.isUnary), error.httpStatus, isWhole: method.isUnary)
        }
        connection.endResponse()
    }

    private func write(_ converted: Converted, replacing size: Int) {
        range = converted.range
        outputBytes -= size
        server.limits.unread.remove(size)
        guard let body = converted.body else {
            server.logger.error("an etcd response could not be converted to JSON, so its connection is closed")
            return connection.channel.close(promise: nil)
        }
        if !isClosed { connection.write(body, .ok, isWhole: method.isUnary && range == nil) }
    }
}
