import KVBase

// The texts in this file are part of a stored format: never reword them.
//
// Sessions and idempotency keys store the reply to a write, and those rows enter the hash that replicas compare. If two
// releases worded a reply differently, healthy replicas would be quarantined during an upgrade. See
// docs/formats/tablet-rows.md.

extension Decision.Failure {
    /// The error that the client gets.
    package var error: ServiceError {
        switch self {
        case .isRead: ServiceError(.badRequest, "a read stands in the log")
        case .keepsExpiry: ServiceError(.badRequest, "an expire that keeps the expiry changes nothing")
        case .expiryTooFar:
            ServiceError(.outOfRange, "the expiry is past what 63 bits of milliseconds hold")
        case .notAnInteger: ServiceError(.notAnInteger, "the value is not a decimal number of 64 bits")
        case .sumTooLarge(let number, let amount):
            ServiceError(.outOfRange, "\(number) and \(amount) together leave 64 bits")
        case .valueTooLong(let length):
            ServiceError(.tooLarge, "a value of \(length) bytes, over \(Limits.valueBytesMax)")
        case .notADecimal, .storedDecimalPastLimits:
            ServiceError(.notANumber, "the value is not a decimal number below 10^21")
        case .decimalTooLarge: ServiceError(.outOfRange, "the sum is not below 10^21")
        case .isCompound: ServiceError(.badRequest, "this request is not one of a single key")
        case .wrongType: .wrongType
        }
    }
}

extension ServiceError {
    package static var damagedCollection: ServiceError {
        ServiceError(
            .corruption,
            "a collection's hash table does not match its members, which a large script could cause in earlier"
                + " releases; run 'kvctl check collections --repair'"
        )
    }

    /// The key holds a value of another type than the request needs.
    package static var wrongType: ServiceError {
        ServiceError(.wrongType, "Operation against a key holding the wrong kind of value")
    }

    /// The replies of a transaction exceed their limit.
    package static var repliesTooLong: ServiceError {
        let limit = SessionLimits.transactionReplyBytesMax
        return ServiceError(.tooLarge, "the transaction's replies are over \(limit) bytes; nothing is done")
    }

    package static var changesTooMuch: ServiceError { pastLimit("rewrite over 48 MiB") }
    package static var readsTooMuch: ServiceError { pastLimit("read over 2 GiB") }
    package static var holdsTooMuch: ServiceError { pastLimit("need over 256 MiB of memory") }
    package static var repliesTooMuch: ServiceError { pastLimit("have a reply of over 16 MiB") }

    private static func pastLimit(_ what: String) -> ServiceError {
        ServiceError(.tooLarge, "the command would \(what), so nothing was done: work on fewer elements at a time")
    }

    /// The prefix of the error message for a request that no longer fits into its log entry.
    package static let fullEntryText = "one log entry rewrites too many bytes of shard"

    /// The error that is stored for retries if the real reply is too long to store.
    package static func replyNotKept(bytes: Int) -> ServiceError {
        ServiceError(
            .unknownOutcome,
            "the request was done once; its reply of \(bytes) bytes was too long to be kept for a retry"
        )
    }

    /// Wraps this error to say that the request at `position` failed and its transaction was rolled back.
    package func failingTransaction(at position: Int) -> ServiceError {
        ServiceError(code, "request \(position) of the transaction failed, nothing was done: \(message)")
    }
}
