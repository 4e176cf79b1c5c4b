package import KVRequests

/// The HTTP or gRPC headers that make a retried write take effect only once.
package enum RetrySafety: Equatable, Sendable {
    case none
    /// `Kv-Session: 42` with `Kv-Sequence: 7` or `7/5`; the 5 is the lowest sequence number that is still unanswered.
    case session(SessionStamp)
    /// The value of an `Idempotency-Key` header; the cluster remembers it for a day.
    case token([UInt8])

    /// - Throws: `badRequest` if a field is malformed, or if both a session and a token are given.
    package init(session: String?, sequence: String?, token: String?) throws(ServiceError) {
        if let token {
            guard session == nil, sequence == nil else {
                throw ServiceError(.badRequest, "Idempotency-Key and Kv-Session cannot be used together")
            }
            self = try .init(token: Array(token.utf8))
        } else if session != nil || sequence != nil {
            guard let number = session.flatMap({ UInt64($0) }), let sequence else {
                throw ServiceError(.badRequest, "Kv-Session and Kv-Sequence must both be present and be numbers")
            }
            let parts = sequence.split(separator: "/", omittingEmptySubsequences: false).map { UInt64($0) }
            guard parts.count <= 2, let own = parts[0], own > 0, let lowest = parts.count == 2 ? parts[1] : 0,
                lowest <= own
            else {
                throw ServiceError(
                    .badRequest,
                    "Kv-Sequence is '\(sequence)'; expected a positive number, or sequence/lowest such as 7/5"
                )
            }
            self = .session(SessionStamp(session: number, sequence: own, lowestOutstanding: lowest))
        } else {
            self = .none
        }
    }

    /// - Throws: `badRequest` if the token is empty or too long.
    package init(token bytes: [UInt8]) throws(ServiceError) {
        guard (1...SessionLimits.tokenBytesMax).contains(bytes.count) else {
            throw ServiceError(.badRequest, "Idempotency-Key must have 1 to \(SessionLimits.tokenBytesMax) bytes")
        }
        self = .token(bytes)
    }

    /// Makes the batch's last request safe to retry, with the token or session mapped into the user's namespace.
    package func apply(to batch: inout RequestBatch, of user: String) {
        switch self {
        case .none: break
        case .session(var stamp):
            stamp.session = Ownership.session(stamp.session, of: user)
            batch.putLastInSession(stamp)
        case .token(let token):
            let own = Ownership.token(token, of: user)
            batch.doLastOnce(token: own, keepMilliseconds: SessionLimits.tokenMillisecondsDefault)
        }
    }
}
