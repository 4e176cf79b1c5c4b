import KVJSON

/// Strictly parsed JSON (RFC 8259), with limited depth and without duplicate names.
enum JSONValue: Equatable {
    case null
    case bool(Bool)
    /// The number's original text.
    case number(String)
    case string(String)
    case array([JSONValue])
    case object([String: JSONValue])

    /// The maximum nesting depth of arrays and objects.
    static let depthMax = 16

    /// - Throws: 400 with the position of the syntax error.
    init(_ bytes: [UInt8]) throws(HTTPFailure) {
        var scanner = JSONScanner(bytes[...], .strict)
        do throws(JSONError) {
            self = try scanner.value(depth: 0)
            try scanner.expectEnd()
        } catch {
            throw .badRequest("invalid JSON at byte \(error.offset) of the body: \(error.what)")
        }
    }
}

extension JSONScanner {
    fileprivate mutating func value(depth: Int) throws(JSONError) -> JSONValue {
        guard depth <= JSONValue.depthMax else {
            throw failure(saying: "nested deeper than \(JSONValue.depthMax) levels")
        }
        switch peek() {
        case "{":
            var members: [String: JSONValue] = [:]
            try forEachMember { (scanner, bytes) throws(JSONError) in
                let name = String(decoding: bytes, as: UTF8.self)
                guard members[name] == nil else { throw scanner.failure(saying: "'\(name)' is given twice") }
                members[name] = try scanner.value(depth: depth + 1)
            }
            return .object(members)
        case "[":
            var elements: [JSONValue] = []
            try forEachElement { (scanner) throws(JSONError) in elements.append(try scanner.value(depth: depth + 1)) }
            return .array(elements)
        case "\"": return .string(String(decoding: try string(), as: UTF8.self))
        case let first:
            let word = try rawValue()
            if first == "t" || first == "f" { return .bool(first == "t") }
            return first == "n" ? .null : .number(String(decoding: word, as: UTF8.self))
        }
    }
}
