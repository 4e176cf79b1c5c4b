/// A `Reply` that owns its bytes.
package struct OwnedReply: Sendable, Equatable {
    /// The request's outcome.
    ///
    /// It is never `.failed`, because failures are thrown as errors instead.
    package var outcome: Reply.Outcome
    /// The key's version after the request; 0 if the key is absent.
    package var version: UInt64
    /// When the key expires, in milliseconds since 1970; 0 for never.
    package var expiresAt: UInt64
    /// A numeric result, whose meaning depends on `outcome`.
    package var integer: Int64
    /// The returned value, or nil if the outcome carries none.
    ///
    /// An empty value is distinct from nil.
    package var value: [UInt8]?
    /// The type of the key's value, which is meaningful only if the outcome is `.found` or `.result`.
    package var type: ValueType
    /// Keeps the further parts of the answer readable; see `Reply.handle`.
    package var handle: AnswerHandle?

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

    package init(copying reply: borrowing Reply) {
        self.init(
            reply.outcome,
            version: reply.version,
            expiresAt: reply.expiresAt,
            integer: reply.integer,
            value: reply.value.map { [UInt8]($0) },
            type: reply.type
        )
        handle = reply.handle
    }

    /// Calls `body` with a borrowed view of this reply.
    package func lend(_ body: (borrowing Reply) -> Void) {
        (value ?? []).withUnsafeBytes { bytes in
            let lent = value == nil ? nil : bytes
            Reply(outcome, version: version, expiresAt: expiresAt, integer: integer, value: lent, type: type)
                .lend(with: handle, body)
        }
    }
}

extension Reply {
    /// A copy of the reply, or its error.
    package var owned: Result<OwnedReply, ServiceError> {
        if let error { .failure(error) } else { .success(OwnedReply(copying: self)) }
    }
}
