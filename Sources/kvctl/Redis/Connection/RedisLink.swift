import KVBase
import KVClient
import KVRESPReader
import NIOCore

/// A RESP2 connection to the source Redis server.
final class RedisLink {
    /// Strings in replies are truncated to this length.
    ///
    /// It is one byte above the key limit, so that oversized keys can still be detected. Values are streamed, not
    /// truncated.
    private static let stringBytesMax = Limits.keyBytesMax + 1
    /// The depth limit is chosen for COMMAND INFO, which has the most deeply nested reply.
    private static let limits = RESPReader.Limits(
        lineBytesMax: stringBytesMax,
        stringBytesMax: stringBytesMax,
        truncatesStrings: true,
        depthMax: 16
    )

    let endpoint: Endpoint
    let socket: RedisSocket
    private var buffer = ByteBuffer()
    private var receivedBytes: UInt64 = 0

    /// Connects and logs in.
    init(_ address: RedisAddress, timeout: Duration, whileWaiting: @escaping () throws -> Void) throws {
        endpoint = address.endpoint
        socket = try RedisSocket(endpoint, timeout: timeout, whileWaiting: whileWaiting)
        if let password = address.password {
            try require("AUTH", (address.user.map { [$0] } ?? []) + [password])
        }
    }

    /// How many bytes have been read.
    var offset: UInt64 { receivedBytes - UInt64(buffer.readableBytes) }

    func hasInput(waits: Bool) throws -> Bool { try buffer.readableBytes > 0 || socket.isReadable(waits: waits) }

    // MARK: Commands

    static func encoded(_ command: String, _ arguments: [[UInt8]] = []) -> [UInt8] {
        let words = command.split(separator: " ").map { Array($0.utf8) } + arguments
        var bytes = Array("*\(words.count)\r\n".utf8)
        for word in words {
            bytes += "$\(word.count)\r\n".utf8
            bytes += word
            bytes += "\r\n".utf8
        }
        return bytes
    }

    /// Sends encoded commands, and tells the socket to expect a reply.
    func request(_ bytes: [UInt8]) throws {
        try socket.send(bytes)
        socket.expectReply()
    }

    /// Sends a command and returns its reply, which may be an error.
    func ask(_ command: String, _ arguments: [[UInt8]] = []) throws -> RESPValue {
        try request(Self.encoded(command, arguments))
        return try readValue()
    }

    /// Like `ask`, but throws if the reply is an error.
    @discardableResult
    func require(_ command: String, _ arguments: [[UInt8]] = []) throws -> RESPValue {
        try accepted(ask(command, arguments), command)
    }

    @discardableResult
    func accepted(_ reply: RESPValue, _ command: String) throws -> RESPValue {
        guard case .error(let code, let message) = reply else { return reply }
        let refusal =
            "Redis at \(endpoint) refused \(command): \(code) \(message.hasSuffix(".") ? message.dropLast() : message[...])"
        switch code {
        case "NOAUTH", "WRONGPASS", "NOPERM":
            let remedy = "check redis://USER:PASSWORD@ in --from or $REDISCLI_AUTH, and the user's permissions"
            throw CtlFailure(.notAuthorised, "not_authorised", "\(refusal); \(remedy)")
        case "MOVED", "ASK", "TRYAGAIN":
            throw CtlFailure(.error, "source_refused", "\(refusal); import from a master whose slots are not moving")
        default: throw CtlFailure(.error, "source_refused", "\(refusal); fix that, or import an RDB file instead")
        }
    }

    func unexpected(_ what: String) -> CtlFailure {
        CtlFailure(.error, "source_protocol", "\(endpoint) sent \(what); check that --from names a Redis server")
    }

    // MARK: Replies

    func readValue() throws -> RESPValue { try readValue(after: readLine()) }

    /// Reads the rest of the reply whose first line is `line`.
    func readValue(after line: String) throws -> RESPValue {
        var shown: String { "the line '\(shownText(Array(line.utf8.prefix(60))))'" }
        var decoder = RESPDecoder(Self.limits)
        var head = ByteBuffer(string: line + "\r\n")
        do {
            if let value = try decoder.next(&head) { return value }
        } catch { throw unexpected(shown) }
        while true {
            do {
                if let value = try decoder.next(&buffer) { return value }
            } catch { throw unexpected("a malformed reply after \(shown)") }
            try receive()
        }
    }

    /// The next line that is not empty; a master sends empty lines while it prepares a snapshot.
    func readLine() throws -> String {
        var line: [UInt8] = []
        while line.count <= Self.stringBytesMax {
            try fill()
            let piece = buffer.readableBytesView.prefix { $0 != UInt8(ascii: "\n") }
            line += piece
            buffer.moveReaderIndex(forwardBy: piece.count)
            guard buffer.readInteger(as: UInt8.self) != nil else { continue }
            if line.last == UInt8(ascii: "\r") { line.removeLast() }
            if !line.isEmpty { return String(decoding: line, as: UTF8.self) }
        }
        throw unexpected("a line of more than 64 KiB")
    }

    /// Reads up to `count` bytes, blocking until at least one is available unless `count` is 0.
    func readPiece(atMost count: UInt64) throws -> ArraySlice<UInt8> {
        if count > 0 { try fill() }
        return ArraySlice(buffer.readBytes(length: min(Int(clamping: count), buffer.readableBytes)) ?? [])
    }

    func readBytes(_ count: Int) throws -> [UInt8] {
        var bytes: [UInt8] = []
        while bytes.count < count { bytes += try readPiece(atMost: UInt64(count - bytes.count)) }
        return bytes
    }

    func skip(_ count: UInt64) throws {
        var left = count
        while left > 0 { left -= UInt64(try readPiece(atMost: left).count) }
    }

    /// Pushes bytes back onto the input, so that they are read again.
    func putBack(_ bytes: ArraySlice<UInt8>) { buffer = ByteBuffer(bytes: Array(bytes) + buffer.readableBytesView) }

    private func fill() throws {
        if buffer.readableBytes == 0 { try receive() }
    }

    private func receive() throws {
        let bytes = try socket.receive()
        buffer.discardReadBytes()
        receivedBytes += UInt64(buffer.writeBytes(bytes))
    }
}
