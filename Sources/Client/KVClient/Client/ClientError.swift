/// Why a request failed.
///
/// After a failed write, check `isOutcomeUnknown`. Every other error means that the write had no effect.
public enum ClientError: Error, Equatable, Sendable {
    /// No endpoint accepted a connection, so nothing was sent.
    ///
    /// The text gives the reason for each endpoint.
    case cannotConnect(String)
    /// Nodes answer, but none could serve the request before the deadline (no leader, moving, overloaded); it had no
    /// effect.
    case unavailable(String)
    /// A node refused the request; it had no effect. `code` is the first word of the answer, such as `ERR` or
    /// `WRONGTYPE`.
    case rejected(code: String, message: String)
    /// The write was sent, and may or may not have taken effect.
    case unknownOutcome(String)
    /// A read was not answered in time.
    case timedOut(String)
    /// The connection ended before the answer to a read.
    case connectionLost(String)
    /// A node's response violates the protocol.
    case protocolViolation(String)
    /// A node responded with an unexpected HTTP status.
    case httpStatus(Int, message: String)
    /// An argument is invalid; nothing was sent.
    case invalidArgument(String)
    /// The connection already has the maximum number of requests in flight; nothing was sent.
    case tooManyInFlight(Int)
    /// The client was shut down, or the task cancelled, before anything was sent.
    case closed

    /// Whether the failed write may have taken effect, or may still do so.
    public var isOutcomeUnknown: Bool {
        if case .unknownOutcome = self { true } else { false }
    }
}

extension ClientError {
    static let noHTTPEndpoint = ClientError.invalidArgument(
        "this request needs HTTP, but no HTTP endpoint was given; set httpEndpoints (kvctl: --http-endpoints)"
    )

    /// Whether a node refused the credentials, or the user lacks a permission.
    package var isAboutLogin: Bool {
        if case .httpStatus(let status, _) = self { status == 401 || status == 403 } else { false }
    }

    /// Picks the more informative of two errors, preferring a node's response to a connection failure.
    func orBetter(_ later: ClientError) -> ClientError {
        switch (self, later) {
        case (.httpStatus, .cannotConnect): self
        default: isAboutLogin ? self : later
        }
    }
}

extension ClientError: CustomStringConvertible {
    /// A human-readable message.
    public var description: String {
        switch self {
        case .cannotConnect(let text): "cannot connect: \(text)"
        case .unavailable(let text): "no node could serve the request: \(text)"
        case .rejected(let code, let message): message.isEmpty ? code : "\(code) \(message)"
        case .unknownOutcome(let text): "outcome unknown, the write may or may not have taken effect: \(text)"
        case .timedOut(let text): "timed out: \(text)"
        case .connectionLost(let text): "connection lost: \(text)"
        case .protocolViolation(let text): "invalid response from the node: \(text)"
        case .httpStatus(let status, let message): message.isEmpty ? "HTTP \(status)" : "HTTP \(status): \(message)"
        case .invalidArgument(let text): text
        case .tooManyInFlight(let bound): "\(bound) requests are already in flight on this connection"
        case .closed: "the client is closed"
        }
    }
}
