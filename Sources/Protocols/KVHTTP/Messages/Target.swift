import KVBase
import KVListening
import KVRequests
import KVService

/// A request's path and query, with its own parser because keys are arbitrary bytes and may contain slashes.
package struct Target: QueryParameters {
    /// The maximum number of parameters, which bounds the cost of the quadratic check for duplicates.
    ///
    /// No route accepts this many parameters.
    private static let parametersMax = 32

    /// The path as it was sent.
    package let path: Substring
    /// A value is nil if the parameter has no `=`.
    private let parameters: [(name: String, value: [UInt8]?)]

    /// Parses a raw request target into its path and query parameters.
    ///
    /// - Throws: 400 for characters that must be percent-encoded, a bad escape in the query, or a repeated parameter.
    package init(_ raw: String) throws(HTTPFailure) {
        guard raw.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
            throw .badRequest("the request target has bytes that must be percent-encoded")
        }
        var rest = Substring(raw)
        // Proxies send a full URL (HTTP's "absolute form") instead of a path. Skip the URL's scheme and authority.
        if rest.utf8.first != UInt8(ascii: "/") {
            for scheme in ["http://", "https://"] where rest.prefix(scheme.count).lowercased() == scheme {
                let authority = rest.dropFirst(scheme.count)
                rest = authority[(authority.firstIndex(of: "/") ?? authority.endIndex)...]
            }
        }
        if let end = rest.firstIndex(of: "#") { rest = rest[..<end] }
        let mark = rest.firstIndex(of: "?") ?? rest.endIndex
        path = rest[..<mark]
        var parameters: [(name: String, value: [UInt8]?)] = []
        for part in rest[mark...].dropFirst().split(separator: "&") {
            let equals = part.firstIndex(of: "=") ?? part.endIndex
            guard let name = percentDecoded(part[..<equals].utf8, plusIsSpace: true),
                let value = percentDecoded(part[equals...].dropFirst().utf8, plusIsSpace: true)
            else { throw .badRequest("invalid percent escape in the query: '\(part)'") }
            let text = String(decoding: name, as: UTF8.self)
            guard !parameters.contains(where: { $0.name == text }) else {
                throw .badRequest("the parameter '\(text)' is given twice")
            }
            guard parameters.count < Self.parametersMax else {
                throw .badRequest("the query has more than \(Self.parametersMax) parameters")
            }
            parameters.append((text, equals == part.endIndex ? nil : value))
        }
        self.parameters = parameters
    }

    package func bytes(_ name: String) -> [UInt8]? {
        parameters.first { $0.name == name }.map { $0.value ?? [] }
    }

    package func text(_ name: String) -> String? {
        bytes(name).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Reads a Boolean parameter; a name without `=` means true.
    package func flag(_ name: String) throws(HTTPFailure) -> Bool {
        guard let parameter = parameters.first(where: { $0.name == name }) else { return false }
        guard let value = parameter.value else { return true }
        switch String(decoding: value, as: UTF8.self) {
        case "false", "0": return false
        case "true", "1": return true
        case let other: throw .badRequest("'\(name)' is '\(other)'; expected true or false")
        }
    }

    /// Reads a duration, such as `30s`.
    package func milliseconds(_ name: String) throws(HTTPFailure) -> UInt64? {
        guard let text = text(name), case .after(let count) = try duration(text, named: "'\(name)'") else { return nil }
        return count
    }

    /// Refuses parameters that the route does not know: a misspelt condition must not be ignored.
    package func check(_ known: Set<String>) throws(HTTPFailure) {
        for parameter in parameters where !known.contains(parameter.name) && parameter.name != "redirect" {
            let names = known.ordered().joined(separator: ", ")
            throw .badRequest("unknown parameter '\(parameter.name)'; allowed: \(names.isEmpty ? "none" : names)")
        }
    }
}

/// Decodes `%HH` escapes once; nil if one is malformed.
package func percentDecoded(_ text: some Sequence<UInt8>, plusIsSpace: Bool = false) -> [UInt8]? {
    var bytes: [UInt8] = []
    var iterator = text.makeIterator()
    while let byte = iterator.next() {
        if byte == UInt8(ascii: "%") {
            guard let high = iterator.next().flatMap(hexDigit), let low = iterator.next().flatMap(hexDigit) else {
                return nil
            }
            bytes.append(high << 4 | low)
        } else {
            bytes.append(plusIsSpace && byte == UInt8(ascii: "+") ? 0x20 : byte)
        }
    }
    return bytes
}
