import HTTPTypes
import KVRequests

/// The entity tag of a version.
func entityTag(_ version: UInt64) -> String { "\"\(version)\"" }

/// The write condition from `If-Match` or `If-None-Match`.
/// - Throws: 400 if a tag is not a version, or if both headers are present.
func condition(_ headers: HTTPFields) throws(HTTPFailure) -> Condition {
    let match = headers[.ifMatch]
    let noneMatch = headers[.ifNoneMatch]
    if let match {
        guard noneMatch == nil else { throw .badRequest("If-Match and If-None-Match cannot be used together") }
        if match == "*" { return .present }
        guard let version = version(match) else {
            throw .badRequest("If-Match is '\(match)'; expected * or one quoted version from an ETag")
        }
        return .version(version)
    }
    guard let noneMatch else { return .none }
    guard noneMatch == "*" else { throw .badRequest("If-None-Match is '\(noneMatch)'; a write accepts only *") }
    return .absent
}

/// The version in an entity tag, or nil.
func version(_ tag: String) -> UInt64? {
    guard tag.count > 2, tag.hasPrefix("\""), tag.hasSuffix("\"") else { return nil }
    let digits = tag.dropFirst().dropLast()
    guard digits.utf8.allSatisfy({ $0 >= UInt8(ascii: "0") && $0 <= UInt8(ascii: "9") }) else { return nil }
    return UInt64(digits)
}

/// Evaluates a read's conditional headers, and returns 304, or nil if the value should be sent.
/// - Throws: 412 if `If-Match` does not list this version.
func unsent(_ version: UInt64, _ headers: HTTPFields) throws(HTTPFailure) -> HTTPResponse.Status? {
    let tag = entityTag(version)
    if let wanted = headers[.ifMatch], !lists(wanted, tag) {
        var failure = HTTPFailure(.preconditionFailed, "precondition_failed", "the key has version \(version)")
        failure.headers.append((.eTag, tag))
        throw failure
    }
    guard let known = headers[.ifNoneMatch], lists(known, tag) || lists(known, "W/" + tag) else { return nil }
    return .notModified
}

/// Whether `list` contains `tag` or is `*`.
private func lists(_ list: String, _ tag: String) -> Bool {
    // Splitting may break up a tag that contains a comma or a space, but our own tags contain neither.
    list == "*" || list.split { $0 == "," || $0 == " " || $0 == "\t" }.contains { $0 == tag }
}

func consistency(_ target: Target) throws(HTTPFailure) -> Consistency {
    switch target.text("consistency") {
    case nil, "linearizable": return .linearizable
    case "lease": return .lease
    case "stale": return .stale
    case let other?: throw .badRequest("'consistency' is '\(other)'; expected linearizable, lease or stale")
    }
}

/// Parses `?ttl=30s`: a positive integer with `ms`, `s`, `m`, `h` or `d`.
func expiry(_ target: Target) throws(HTTPFailure) -> Expiry {
    guard let text = target.text("ttl") else { return .none }
    return try duration(text, named: "'ttl'")
}

/// Parses a duration into a relative expiry.
func duration(_ text: String, named name: String) throws(HTTPFailure) -> Expiry {
    let units: [(String, UInt64)] = [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)]
    for (unit, factor) in units where text.hasSuffix(unit) {
        guard let count = UInt64(text.dropLast(unit.count)) else { continue }
        let (milliseconds, overflowed) = count.multipliedReportingOverflow(by: factor)
        // The limit is a thousand years, so that adding the current time cannot overflow.
        guard milliseconds > 0, !overflowed, milliseconds <= 31_557_600_000_000 else { break }
        return .after(milliseconds: milliseconds)
    }
    throw .badRequest("\(name) is '\(text)'; expected a positive integer followed by ms, s, m, h or d, such as 30s")
}
