package import KVRequests

/// The parameters in the query of an HTTP request; each method returns nil for a missing one.
package protocol QueryParameters: Sendable {
    func bytes(_ name: String) -> [UInt8]?
    func text(_ name: String) -> String?
    /// Reads a Boolean, which is false if it is missing.
    func flag(_ name: String) throws -> Bool
    /// Reads a duration, such as `30s`.
    func milliseconds(_ name: String) throws -> UInt64?
    /// Refuses all parameters but the `known` ones.
    func check(_ known: Set<String>) throws
}

extension QueryParameters {
    package func requiredFlag(_ name: String) throws -> Bool {
        guard bytes(name) != nil else {
            throw ServiceError(.badRequest, "'\(name)' is missing; expected true or false")
        }
        return try flag(name)
    }

    package func number<Number: FixedWidthInteger>(_ name: String) throws(ServiceError) -> Number? {
        guard let text = text(name) else { return nil }
        guard let number = Number(text) else { throw .invalid(name, text, expected: "a number") }
        return number
    }

    package func number(_ name: String, in range: ClosedRange<Int>) throws(ServiceError) -> Int? {
        guard let text = text(name) else { return nil }
        guard let number = Int(text), range.contains(number) else {
            throw .invalid(name, text, expected: "a number from \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }
}

extension ServiceError {
    /// The refusal of a parameter or field whose value is wrong or missing.
    package static func invalid(_ name: String, _ text: String?, expected: String) -> ServiceError {
        ServiceError(.badRequest, "'\(name)' is \(text.map { "'\($0)'" } ?? "missing"); expected \(expected)")
    }
}
