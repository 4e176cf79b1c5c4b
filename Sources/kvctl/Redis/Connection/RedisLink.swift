import KVBase
import KVClient
import KVRESPReader
import KVRedisFormat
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
    private static let valueLimits = RESPReader.Limits(
        lineBytesMax: stringBytesMax,
        stringBytesMax: Limits.stringBytesMax + 1,
        truncatesStrings: true,
        depthMax: 16
    )
    /// The limit for the long texts of INFO and CLUSTER NODES.
    private static let textBytesMax = 16 << 20
    /// The errors of a server that is starting, failing over or busy.
    private static let passingErrors = ["LOADING", "CLUSTERDOWN", "MASTERDOWN", "NOMASTERLINK", "TRYAGAIN", "BUSY"]

    let endpoint: Endpoint
    let socket: RedisSocket
    private var buffer = ByteBuffer()
    private var receivedBytes: UInt64 = 0
    private var database: UInt64 = 0
    /// The number under which the keys of a server without databases are imported.
    var soleDatabase: UInt64 = 0
    /// Whether the server accepts any SELECT and ignores it, as Kvrocks and some proxies do; nil until that matters.
    private var ignoresSelect: Bool?
    private var knownIsKvrocks: Bool?
    /// The cached result of `expiryCommand`.
    var knownExpiryCommand: String?
    /// False once the server has refused MEMORY USAGE.
    var measuresValues = true
    var budget = PipelineBudget()

    init(_ endpoint: Endpoint, _ socket: RedisSocket) { (self.endpoint, self.socket) = (endpoint, socket) }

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

    /// Like `ask`, for a command whose reply is a long text.
    func askText(_ command: String) throws -> RESPValue {
        try request(Self.encoded(command))
        let line = try readLine()
        guard line.first == "$", let count = Int(line.dropFirst()), count >= 0 else {
            return try readValue(after: line)
        }
        guard count <= Self.textBytesMax else { throw unexpected("a reply to \(command) of over 16 MiB") }
        let text = try readBytes(count)
        try skip(2)
        return .bulk(text)
    }

    func info(_ section: String) throws -> ServerInfo {
        ServerInfo(try accepted(askText("INFO \(section)"), "INFO").text ?? "")
    }

    func infoIfAllowed(_ section: String) throws -> ServerInfo? {
        try askText("INFO \(section)").text.map(ServerInfo.init)
    }

    /// The id of the server's replication history, which a failover or a restart changes; nil if it is not shown.
    ///
    /// Throws for a replica that is cut off from its master, because such a replica still answers reads with stale
    /// data.
    func currentHistory() throws -> String? {
        try infoIfAllowed("replication")?.currentHistory(at: endpoint)
    }

    func isKvrocks() throws -> Bool {
        if knownIsKvrocks == nil { knownIsKvrocks = try infoIfAllowed("server")?["kvrocks_version"] != nil }
        return knownIsKvrocks == true
    }

    /// Selects a database; returns false if the server does not have it.
    func select(_ number: UInt64) throws -> Bool {
        // Send SELECT only if the database changes, so that importing database 0 needs no permission for SELECT.
        guard number != database else { return true }
        if ignoresSelect == true { return number == soleDatabase }
        let reply = try ask("SELECT \(number)")
        if case .error("ERR", let message) = reply, message.contains("out of range") || message.contains("cluster mode")
        {
            return false
        }
        try accepted(reply, "SELECT")
        if ignoresSelect == nil { ignoresSelect = try probe("SELECT \(Int32.max)") == .simple("OK") }
        if ignoresSelect == true { return number == soleDatabase }
        database = number
        return true
    }

    func logIn(_ login: RedisLogin) throws {
        if let refusal = try tryLogin(login) { throw refusal }
    }

    /// Logs in if there is a password, and returns the server's refusal.
    func tryLogin(_ login: RedisLogin) throws -> CtlFailure? {
        guard let password = login.password,
            case .error(let code, let message) = try ask("AUTH", (login.user.map { [$0] } ?? []) + [password])
        else { return nil }
        for other in login.alternatives where try tryLogin(other) == nil { return nil }
        // The error for an unknown command quotes the arguments, which include the password.
        return failure(code, message.hasPrefix("unknown command") ? "unknown command" : message, of: "AUTH")
    }

    @discardableResult
    func accepted(_ reply: RESPValue, _ command: String) throws -> RESPValue {
        guard case .error(let code, let message) = reply else { return reply }
        throw failure(code, message, of: command)
    }

    /// Like `ask`, but throws for DENIED and for transient errors, which do not show whether the command exists.
    func probe(_ command: String) throws -> RESPValue {
        let reply = try ask(command)
        guard case .error(let code, _) = reply, code == "DENIED" || Self.passingErrors.contains(code) else {
            return reply
        }
        return try accepted(reply, command)
    }

    private func failure(_ code: String, _ message: String, of command: String) -> CtlFailure {
        let reason = message.hasSuffix(".") ? message.dropLast() : message[...]
        let refusal = "Redis at \(endpoint) refused \(command): \(code) \(reason)"
        if Self.passingErrors.contains(code) { return .outage(refusal) }
        guard ["NOAUTH", "WRONGPASS", "NOPERM"].contains(code) else {
            return CtlFailure(.error, "source_refused", "\(refusal); fix that, or import an RDB file instead")
        }
        let remedy = "check redis://USER:PASSWORD@ in --from or $REDISCLI_AUTH, and the user's permissions"
        return CtlFailure(.notAuthorised, "not_authorised", "\(refusal); \(remedy)")
    }

    func unexpected(_ what: String) -> CtlFailure {
        CtlFailure(.error, "source_protocol", "\(endpoint) sent \(what); check that --from names a Redis server")
    }

    // MARK: Replies

    func readValue() throws -> RESPValue { try readValue(after: readLine()) }

    /// Reads the rest of the reply whose first line is `line`.
    func readValue(after line: String) throws -> RESPValue { try readValue(after: line, Self.limits) }

    /// Reads a reply whose strings are data, and may be as long as any that a cluster stores.
    func readData() throws -> RESPValue { try readValue(after: readLine(), Self.valueLimits) }

    private func readValue(after line: String, _ limits: RESPReader.Limits) throws -> RESPValue {
        var shown: String { "the line '\(shownText(Array(line.utf8.prefix(60))))'" }
        var decoder = RESPDecoder(limits)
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

extension ServerInfo {
    /// Like `RedisLink.currentHistory`, from the section `replication`.
    func currentHistory(at endpoint: Endpoint) throws -> String? {
        guard self["master_link_status"] == "down" else { return self["master_replid"] }
        throw CtlFailure.outage(
            "Redis at \(endpoint) is a replica that is not connected to its master, so its keys may be missing or "
                + "outdated; name the master in --from, or wait until the replica has synchronized"
        )
    }
}
