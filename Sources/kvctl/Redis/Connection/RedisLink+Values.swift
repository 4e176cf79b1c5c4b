import FoundationEssentials
import KVClient
import KVRedisFormat

/// The current time in milliseconds since 1970, as in expiries.
func wallClockMilliseconds() -> UInt64 { UInt64(Date().timeIntervalSince1970 * 1_000) }

// Reading the current values of keys.

extension RedisLink {
    enum KeyState {
        case absent
        case present(SourceValue)
        /// Another node of the Redis Cluster has the key.
        case elsewhere(Redirection)
    }

    /// The maximum number of keys whose sizes are asked for in one pipeline.
    private static let measuredKeysMax = 512

    /// The command that reads a key's expiry; PEXPIRETIME was added in Redis 7.0.
    func expiryCommand() throws -> String {
        if let knownExpiryCommand { return knownExpiryCommand }
        // kvctl's reads must not make keys look recently used. Servers before Redis 7.2 refuse this command.
        _ = try ask("CLIENT NO-TOUCH ON")
        let isKnown = try require("COMMAND INFO PEXPIRETIME").elements.first?.elements.isEmpty == false
        knownExpiryCommand = isKnown ? "PEXPIRETIME" : "PTTL"
        return try expiryCommand()
    }

    /// Reads each key's value together with its expiry.
    ///
    /// Pass `isAsking` for keys that another node has redirected here with ASK.
    func read(
        _ keys: [[UInt8]],
        in database: UInt64,
        isAsking: Bool = false,
        _ receive: ([UInt8], KeyState) throws -> Void
    ) throws {
        let expiry = try expiryCommand()
        socket.patience = RedisSocket.silenceMax
        guard try select(database) else {
            for key in keys { try receive(key, .absent) }
            return
        }
        guard try !isKvrocks() else {
            return try KvrocksKeys(self, in: database, isAsking: isAsking).read(keys, receive)
        }
        let opening = isAsking ? ["ASKING", "MULTI"] : ["MULTI"]
        let (head, exec) = (opening.flatMap { Self.encoded($0) }, Self.encoded("EXEC"))
        var rest = keys[...]
        var sizes: ArraySlice<UInt64?> = []
        while !rest.isEmpty {
            if sizes.isEmpty { sizes = try measure(rest.prefix(Self.measuredKeysMax), isAsking: isAsking)[...] }
            let batch = rest.prefix(budget.keyCount(ofSizes: sizes))
            (rest, sizes) = (rest.dropFirst(batch.count), sizes.dropFirst(batch.count))
            var bytes: [UInt8] = []
            for key in batch {
                for command in [head, Self.encoded(expiry, [key]), Self.encoded("DUMP", [key]), exec] {
                    bytes += command
                }
            }
            try request(bytes)
            let timeBase = expiry == "PTTL" ? wallClockMilliseconds() : 0
            var largestReplyBytes: UInt64 = 0
            for key in batch {
                let (name, start) = (RedisKey(key, database: database), offset)
                try receive(key, readState(of: name, queued: opening + [expiry, "DUMP"], timeBase: timeBase))
                largestReplyBytes = max(largestReplyBytes, offset - start)
            }
            budget.notePipeline(largestReplyBytes: largestReplyBytes)
        }
    }

    /// The memory that each key takes, as an estimate of its DUMP; nil if the server does not tell.
    private func measure(_ keys: ArraySlice<[UInt8]>, isAsking: Bool) throws -> [UInt64?] {
        guard measuresValues, keys.count > 1 else { return keys.map { _ in nil } }
        let head = isAsking ? Self.encoded("ASKING") : []
        // By default Redis samples five elements, and so would miss a few large ones.
        let exactly = ["SAMPLES", "0"].map { Array($0.utf8) }
        try request(keys.flatMap { head + Self.encoded("MEMORY USAGE", [$0] + exactly) })
        return try keys.map { _ -> UInt64? in
            if isAsking { _ = try readValue() }
            switch try readValue() {
            case .integer(let bytes): return UInt64(exactly: bytes)
            case .null: return 0
            case .error("ERR", _), .error("NOPERM", _): measuresValues = false
            // DUMP gets the same redirection or error, and handles it.
            default: break
            }
            return nil
        }
    }

    private func readState(of key: RedisKey, queued: [String], timeBase: UInt64) throws -> KeyState {
        var redirection: Redirection?
        func note(_ reply: RESPValue, _ command: String) throws {
            guard case .error(let code, let message) = reply else { return }
            redirection = Redirection(code: code, message: message) ?? redirection
            if redirection == nil { try accepted(reply, command) }
        }
        for command in queued { try note(readValue(), command) }
        let head = try readLine()
        if head != "*2" { try note(readValue(after: head), "EXEC") }
        if let redirection, head != "*2" { return .elsewhere(redirection) }
        guard head == "*2", case .integer(let time) = try accepted(readValue(), "EXEC") else {
            throw unexpected("an unexpected reply to EXEC")
        }
        let line = try readLine()
        guard line.first == "$", let count = UInt64(line.dropFirst()) else {
            let reply = try readValue(after: line)
            // The server has queued the command, so its refusal concerns only this key.
            if case .error("ERR", let message) = reply {
                return .present(SourceValue(key, unreadable: "the source refused DUMP (\(message))"))
            }
            guard try accepted(reply, "DUMP") == .null else { throw unexpected("an unexpected reply to DUMP") }
            return .absent
        }
        // DUMP found the key, so it also existed when its expiry was read. A negative time therefore means no expiry.
        var key = key
        key.expiresAt = time < 0 ? 0 : max(1, UInt64(time) + timeBase)
        let dumped = try DumpedValue(of: key, byteCount: count, from: self)
        return .present(SourceValue(key, read: dumped.forEachItem))
    }
}

extension RESPValue {
    /// The elements of an array; none for other types.
    var elements: [RESPValue] {
        if case .array(let elements) = self { elements } else { [] }
    }

    var text: String? { bytes.map { String(decoding: $0, as: UTF8.self) } }

    /// The value of a field in a map, which RESP2 sends as an array of names and values.
    subscript(field name: String) -> RESPValue? {
        if case .map(let pairs) = self { return pairs.first { $0.key.text == name }?.value }
        let flat = elements
        return stride(from: 1, to: flat.count, by: 2).first { flat[$0 - 1].text == name }.map { flat[$0] }
    }
}
