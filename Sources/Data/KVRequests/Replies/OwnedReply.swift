/// The answer to one request, owned by whoever got it.
package struct OwnedReply: Sendable, Equatable {
    /// How it ended; never `failed`, which is thrown instead.
    package var outcome: Reply.Outcome
    /// The key's version after the request; 0 where it is absent.
    package var version: UInt64
    /// When the key expires, in milliseconds since 1970; 0 for never.
    package var expiresAt: UInt64
    /// A number where the outcome has one.
    package var integer: Int64
    /// Bytes where the outcome has some; nil is "no value", not "empty".
    package var value: [UInt8]?
    /// The type of the key's value, for `found` and `result`.
    package var type: ValueType

    /// An answer with these parts.
    package init(
        _ outcome: Reply.Outcome,
        version: UInt64 = 0,
        expiresAt: UInt64 = 0,
        integer: Int64 = 0,
        value: [UInt8]? = nil,
        type: ValueType = .string
    ) {
        self.outcome = outcome
        self.version = version
        self.expiresAt = expiresAt
        self.integer = integer
        self.value = value
        self.type = type
    }

    /// A copy of `reply`.
    package init(copying reply: borrowing Reply) {
        self.init(
            reply.outcome,
            version: reply.version,
            expiresAt: reply.expiresAt,
            integer: reply.integer,
            value: reply.value.map { [UInt8]($0) },
            type: reply.type
        )
    }

    /// Hands it over as a borrowed reply.
    package func lend(_ body: (borrowing Reply) -> Void) {
        (value ?? []).withUnsafeBytes { bytes in
            let lent = value == nil ? nil : bytes
            body(Reply(outcome, version: version, expiresAt: expiresAt, integer: integer, value: lent, type: type))
        }
    }
}
