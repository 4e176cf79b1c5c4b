package import KVBase

/// Why a request failed, independent of the protocol.
///
/// Each protocol server maps the codes to its own errors.
package struct ServiceError: Error, Equatable, Sendable {
    /// The kind of failure.
    ///
    /// The set can grow: protocol servers treat an unknown code as `internalError`.
    package struct Code: Hashable, Sendable, RawRepresentable {
        /// The code's name as it appears in HTTP error responses.
        package let rawValue: String
        package init(rawValue: String) { self.rawValue = rawValue }

        /// The request is invalid; the message says how to correct it.
        package static let badRequest = Code(rawValue: "bad_request")
        /// A key, value or batch over its limit.
        package static let tooLarge = Code(rawValue: "too_large")
        /// The value is not a decimal 64-bit number.
        package static let notAnInteger = Code(rawValue: "not_an_integer")
        /// The value is neither an integer nor a decimal fraction.
        package static let notANumber = Code(rawValue: "not_a_number")
        /// A number would overflow 64 bits, or a value would exceed its size limit.
        package static let outOfRange = Code(rawValue: "out_of_range")
        /// The key holds a value of another type; nothing was done.
        package static let wrongType = Code(rawValue: "wrong_type")
        /// No leader was found in time; nothing was done.
        package static let noLeader = Code(rawValue: "no_leader")
        /// This replica is not the leader, and the request must not be proxied.
        package static let notLeader = Code(rawValue: "not_leader")
        /// The shard is moving or has a different epoch; nothing was done.
        package static let moving = Code(rawValue: "moving")
        /// A queue is full; nothing was done.
        package static let overloaded = Code(rawValue: "overloaded")
        /// The disk has no room; nothing was done.
        package static let diskFull = Code(rawValue: "disk_full")
        /// The write may or may not take effect.
        package static let unknownOutcome = Code(rawValue: "unknown_outcome")
        /// The read did not finish in time.
        package static let timeout = Code(rawValue: "timeout")
        /// Stored bytes fail their checksum.
        package static let corruption = Code(rawValue: "corruption")
        /// The node is starting, stopping or refuses to serve; the message says why.
        package static let unavailable = Code(rawValue: "unavailable")
        /// The request uses a cursor that this node does not know.
        package static let cursorExpired = Code(rawValue: "cursor_expired")
        /// The change stream no longer has the changes after a position.
        package static let compacted = Code(rawValue: "compacted")
        /// The change stream is turned off.
        package static let changesOff = Code(rawValue: "changes_off")
        /// A position in the change stream is malformed, from another cluster, or ahead of the history.
        package static let badPosition = Code(rawValue: "bad_position")
        /// Credentials are missing or wrong; nothing was done.
        package static let unauthenticated = Code(rawValue: "unauthenticated")
        /// The caller lacks the permission; nothing was done.
        package static let permissionDenied = Code(rawValue: "permission_denied")
        /// A change to users conflicts with the existing users; nothing was done.
        package static let accessConflict = Code(rawValue: "user_conflict")
        /// A user or token that does not exist.
        package static let accessNotFound = Code(rawValue: "user_not_found")
        /// The named resource does not exist.
        package static let notFound = Code(rawValue: "not_found")
        /// The request conflicts with the current state, which the message describes; nothing was done.
        package static let conflict = Code(rawValue: "conflict")
        /// An unexpected failure in the server; the message has the details.
        package static let internalError = Code(rawValue: "internal")
    }

    package let code: Code
    /// Names the failed operation, its target and the remedy.
    package let message: String
    /// The leader, if known.
    ///
    /// The protocol server translates it into an address for its client.
    package var leader: NodeID?
    /// The key's slot, set together with `leader` if the caller asked for redirects.
    package var slot: Slot?

    package init(_ code: Code, _ message: String, leader: NodeID? = nil, slot: Slot? = nil) {
        self.code = code
        self.message = message
        self.leader = leader
        self.slot = slot
    }

    /// The error to report if the request was read-only.
    ///
    /// A read cannot have changed anything, so `unknownOutcome` is replaced by `timeout`.
    package var withoutEffect: ServiceError {
        guard code == .unknownOutcome else { return self }
        return ServiceError(.timeout, "the read was not confirmed in time, and nothing was changed; try again")
    }

    /// Whether the same request may be sent again without harm and may then succeed.
    package var isRetryable: Bool {
        switch code {
        case .noLeader, .notLeader, .moving, .overloaded, .diskFull, .timeout, .unavailable: true
        default: false
        }
    }
}

extension ServiceError.Code {
    /// Every code that this version produces, for the protocol servers' error tables and their tests.
    package static let all: [ServiceError.Code] = [
        .badRequest, .tooLarge, .notAnInteger, .notANumber, .outOfRange, .noLeader, .notLeader, .moving, .overloaded,
        .diskFull, .unknownOutcome, .timeout, .corruption, .unavailable, .cursorExpired, .notFound, .conflict,
        .internalError, .unauthenticated, .permissionDenied, .accessConflict, .accessNotFound, .wrongType,
        .compacted, .changesOff, .badPosition,
    ]
}
