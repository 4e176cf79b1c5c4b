package import KVRESPReader
package import NIOCore

/// Converts the replies and failures of a `RESPReader` to the client's public types.
package struct RESPDecoder {
    private var reader: RESPReader

    package init(_ limits: RESPReader.Limits) { reader = RESPReader(limits) }

    /// A decoder with the limits for replies from a node.
    init() {
        self.init(
            RESPReader.Limits(
                lineBytesMax: ClientLimits.replyLineBytesMax,
                stringBytesMax: ClientLimits.replyBulkBytesMax,
                elementsMax: ClientLimits.replyElementsMax,
                depthMax: ClientLimits.replyDepthMax,
                replyBytesMax: ClientLimits.replyBytesMax
            )
        )
    }

    var unfinishedBytes: Int { reader.unfinishedBytes }

    /// Returns the next complete reply, or nil if more bytes are needed.
    package mutating func next(_ buffer: inout ByteBuffer) throws(RESPError) -> RESPValue? {
        let reply: RESPReply?
        do { reply = try reader.next(&buffer) } catch { throw Self.publicError(error) }
        return try reply.map(Self.value)
    }

    private static func value(_ reply: RESPReply) throws(RESPError) -> RESPValue {
        switch reply {
        case .null: return .null
        case .simple(let text): return .simple(text)
        case .error(let text):
            let code = text.prefix { $0 != " " }
            return .error(code: String(code), message: String(text[code.endIndex...].dropFirst()))
        case .integer(let number): return .integer(number)
        case .double(let text):
            guard let number = double(text) else { throw .badNumber(text) }
            return .double(number)
        case .bigNumber(let text):
            let digits = text.utf8.dropFirst(text.hasPrefix("-") ? 1 : 0)
            guard !digits.isEmpty, digits.allSatisfy({ (0x30...0x39).contains($0) }) else { throw .badNumber(text) }
            return .bigNumber(text)
        case .boolean(let flag): return .boolean(flag)
        case .bulk(let bytes): return .bulk(bytes)
        case .array(let elements): return .array(try elements.map(value))
        case .push(let elements): return .push(try elements.map(value))
        case .map(let elements):
            let values = try elements.map(value)
            return .map(
                stride(from: 0, to: values.count, by: 2).map { RESPPair(key: values[$0], value: values[$0 + 1]) }
            )
        }
    }

    private static func double(_ text: String) -> Double? {
        switch text {
        case "inf", "+inf": .infinity
        case "-inf": -.infinity
        case "nan", "-nan": .nan
        default: text.contains(where: { $0 == "x" || $0 == "X" || $0 == "n" }) ? nil : Double(text)
        }
    }

    private static func publicError(_ failure: RESPReader.Failure) -> RESPError {
        switch failure {
        case .unknownType(let byte): .unknownType(byte)
        case .badNumber(let text): .badNumber(text)
        case .missingTerminator: .missingTerminator
        case .tooLong(let part): .tooLong(part)
        case .tooDeep(let depth): .tooDeep(depth)
        }
    }
}
