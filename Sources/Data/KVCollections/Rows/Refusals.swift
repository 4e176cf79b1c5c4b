import KVBase
package import KVRequests

// Never reword the error messages in this module: they are part of a stored format. Sessions store the replies to
// writes, and those rows must be identical on all replicas. Most of the messages come from Redis.

extension ServiceError {
    static func refused(_ text: String) -> ServiceError { ServiceError(.badRequest, text) }

    static var syntax: ServiceError { refused("syntax error") }
    static var notAnInteger: ServiceError { ServiceError(.notAnInteger, "value is not an integer or out of range") }
    static var notAFloat: ServiceError { ServiceError(.notANumber, "value is not a valid float") }
    static var overflow: ServiceError { ServiceError(.outOfRange, "increment or decrement would overflow") }
    static let mustBePositive = "value is out of range, must be positive"

    static var notAHyperLogLog: ServiceError {
        ServiceError(.wrongType, "Key is not a valid HyperLogLog string value.")
    }
    static var damagedHyperLogLog: ServiceError { refused("INVALIDOBJ Corrupted HLL object detected") }

    static func wrongArity(_ command: CollectionCommand) -> ServiceError {
        refused("wrong number of arguments for '\(command.name)' command")
    }

    static var stringTooLong: ServiceError {
        ServiceError(.tooLarge, "string exceeds maximum allowed size (proto-max-bulk-len)")
    }

    /// Sessions and idempotency keys store this text, so never reword it.
    static func stringTooLong(for rules: StringRules) -> ServiceError {
        let unit = rules.countsLength ? "bytes" : "bytes of stored pages"
        let advice = "limits.value_bytes allows \(rules.bytesMax) \(unit); raise that setting, or split the value"
        return ServiceError(.tooLarge, "\(stringTooLong.message): \(advice)")
    }

    package static var uploadLost: ServiceError {
        ServiceError(.conflict, "the long value was flushed or expired before it could be written; send it again")
    }
}

extension DecodingError {
    /// Returns the error for a collection whose rows contradict each other.
    static func inconsistent(_ what: String) -> DecodingError { .invalid(offset: 0, what: "a collection with \(what)") }
}
