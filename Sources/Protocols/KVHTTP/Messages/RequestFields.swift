import KVBase
import KVRequests

/// The fields of a JSON object in a request, such as one condition or operation of a batch.
package struct RequestFields {
    let location: String
    private let members: [String: JSONValue]
    private let limits: RequestLimits

    init(_ json: JSONValue, _ location: String, _ limits: RequestLimits) throws(HTTPFailure) {
        guard case .object(let members) = json else { throw .badRequest("\(location) must be a JSON object") }
        self.members = members
        self.location = location
        self.limits = limits
    }

    /// Parses a request's body; nil if it is JSON, but not an object.
    package init?(body: [UInt8]) throws(HTTPFailure) {
        guard case .object(let members) = try JSONValue(body) else { return nil }
        (self.members, location, limits) = (members, "the body", RequestLimits())
    }

    /// The names of the fields, sorted.
    package var names: [String] { members.keys.ordered() }

    func has(_ name: String) -> Bool { members[name] != nil }

    package func isNull(_ name: String) -> Bool { members[name] == .null }

    func check(_ known: Set<String>) throws(HTTPFailure) {
        for name in names where !known.contains(name) {
            throw .badRequest(
                "\(location): unknown field '\(name)'; allowed: \(known.ordered().joined(separator: ", "))"
            )
        }
    }

    func text(_ name: String) throws(HTTPFailure) -> String? {
        switch members[name] {
        case nil: return nil
        case .string(let text): return text
        default: throw .badRequest("\(location): '\(name)' must be a string")
        }
    }

    /// Reads base64 from the field `name`, or text from `nameUtf8`.
    private func bytes(_ name: String) throws(HTTPFailure) -> [UInt8]? {
        let (encoded, plain) = (try text(name), try text(name + "Utf8"))
        guard let encoded else { return plain.map { Array($0.utf8) } }
        guard plain == nil else { throw .badRequest("\(location) cannot have both \(name) and \(name)Utf8") }
        guard let bytes = Base64.decode(encoded) else {
            throw .badRequest("\(location): '\(name)' is not base64; send text as '\(name)Utf8'")
        }
        return bytes
    }

    /// Reads a required field, given as base64 or as text.
    ///
    /// Both forms may be present if they agree, so that a client can reuse an element from a response.
    func requiredBytes(_ name: String) throws(HTTPFailure) -> [UInt8] {
        if let encoded = try text(name), let plain = try text(name + "Utf8") {
            guard Base64.decode(encoded) == Array(plain.utf8) else {
                throw .badRequest("\(location): \(name) and \(name)Utf8 differ; send only one of them")
            }
            return Array(plain.utf8)
        }
        guard let bytes = try bytes(name) else { throw .badRequest("\(location) needs \(name) or \(name)Utf8") }
        return bytes
    }

    /// A number as it was written, with or without quotes.
    package func numberText(_ name: String) throws(HTTPFailure) -> String? {
        switch members[name] {
        case nil: return nil
        case .number(let text), .string(let text): return text
        default: throw .badRequest("\(location): '\(name)' must be a number")
        }
    }

    func integer(_ name: String, in range: ClosedRange<Int64> = .min ... .max) throws(HTTPFailure) -> Int64? {
        guard let text = try numberText(name) else { return nil }
        guard let number = Int64(text), range.contains(number) else {
            throw .badRequest(
                "\(location): '\(name)' is '\(text)'; expected an integer from \(range.lowerBound) to \(range.upperBound)"
            )
        }
        return number
    }

    /// Reads a required array of 1 to `countMax` objects.
    func objects(_ name: String, countMax: Int) throws(HTTPFailure) -> [RequestFields] {
        guard case .array(let values) = members[name], (1...countMax).contains(values.count) else {
            throw .badRequest("\(location): '\(name)' must be an array of 1 to \(countMax) objects")
        }
        return try values.indices.map { (index) throws(HTTPFailure) in
            try RequestFields(values[index], "\(location), \(name)[\(index)]", limits)
        }
    }

    func key() throws(HTTPFailure) -> [UInt8] {
        guard let key = try bytes("key"), !key.isEmpty else {
            throw .badRequest("\(location) needs a key (key or keyUtf8)")
        }
        guard limits.allows(key: key) else {
            throw .badRequest("\(location): the key has \(key.count) bytes; the limit is \(limits.keyBytesMax)")
        }
        return key
    }

    func value() throws(HTTPFailure) -> [UInt8] {
        guard let value = try bytes("value") else {
            throw .badRequest("\(location) needs a value (value or valueUtf8)")
        }
        return value
    }

    func flag(_ name: String) throws(HTTPFailure) -> Bool {
        switch members[name] {
        case nil, .bool(false): return false
        case .bool(true): return true
        default: throw .badRequest("\(location): '\(name)' must be true or false")
        }
    }

    func condition() throws(HTTPFailure) -> Condition {
        var found: [Condition] = []
        if let text = try text("ifVersion") {
            guard let version = UInt64(text) else {
                throw .badRequest("\(location): 'ifVersion' must be a version number in a string")
            }
            found.append(.version(version))
        }
        if try flag("ifAbsent") { found.append(.absent) }
        if try flag("ifPresent") { found.append(.present) }
        guard found.count <= 1 else {
            throw .badRequest("\(location) can have only one of ifVersion, ifAbsent and ifPresent")
        }
        return found.first ?? .none
    }

    func expiry() throws(HTTPFailure) -> Expiry? {
        try text("ttl").map { (text) throws(HTTPFailure) in try duration(text, named: "\(location): 'ttl'") }
    }

    func returnsPrevious() throws(HTTPFailure) -> Bool {
        switch try text("return") {
        case nil: return false
        case "previous": return true
        case let other?: throw .badRequest("\(location): 'return' is '\(other)'; expected 'previous'")
        }
    }

    func amount() throws(HTTPFailure) -> Int64 {
        switch members["by"] {
        case nil: return 1
        case .number(let text), .string(let text):
            guard let number = Int64(text) else { break }
            return number
        default: break
        }
        throw .badRequest("\(location): 'by' must be a 64-bit integer")
    }
}
