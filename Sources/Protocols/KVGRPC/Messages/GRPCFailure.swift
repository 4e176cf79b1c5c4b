import KVBase
import KVRequests

extension ServiceError {
    static let longValueAdvice = "use HTTP or the Redis protocol for a longer string"

    static func tooLongForGRPC(_ length: Int) -> ServiceError {
        let text = "the value has \(length) bytes, but gRPC carries at most \(Limits.valueBytesMax)"
        return ServiceError(.tooLarge, "\(text); \(longValueAdvice)")
    }
}

/// A call's error, with a gRPC status, a machine-readable reason and a human-readable message.
struct GRPCFailure: Error, Equatable {
    /// The delay that clients are advised to wait before a retry.
    static let retryMilliseconds: UInt64 = 1_000
    /// The `domain` field of `ErrorInfo`.
    static let domain = "kv"

    var code: GRPCStatus.Code
    /// The service's error code in capitals, such as `NO_LEADER`.
    var reason: String
    var message: String
    var isRetryable = false
    /// Whether the error advises the client to wait `retryMilliseconds` before a retry.
    var waits = false
    var leader: NodeID?
    /// The leader's gRPC address, if known.
    var leaderAddress: String?
    /// Additional entries for `ErrorInfo`.
    var metadata: [String: String] = [:]

    init(_ code: GRPCStatus.Code, _ reason: String, _ message: String) {
        self.code = code
        self.reason = reason
        self.message = message
    }

    static func badRequest(_ message: String) -> GRPCFailure {
        GRPCFailure(ServiceError(.badRequest, message))
    }

    init(_ error: ServiceError) {
        self.init(Self.status(of: error.code), error.code.rawValue.uppercased(), error.message)
        isRetryable = error.isRetryable
        leader = error.leader
        switch error.code {
        case .noLeader, .notLeader, .moving, .unavailable, .overloaded: waits = true
        default: break
        }
    }

    /// A failed condition; `version` is the key's current version, or 0 if the key is absent.
    init(conditionFailed version: UInt64, _ what: String = "") {
        let now = version == 0 ? "the key is absent" : "the key has version \(version)"
        self.init(.failedPrecondition, "CONDITION_FAILED", "nothing was changed: \(what)\(now)")
        metadata["version"] = String(version)
    }

    /// The client's own deadline passed.
    ///
    /// A write that was under way may still take effect.
    static func deadline(isWrite: Bool) -> GRPCFailure {
        let code: ServiceError.Code = isWrite ? .unknownOutcome : .timeout
        let message = isWrite ? "the deadline passed; the write may still take effect" : "the deadline passed"
        return GRPCFailure(.deadlineExceeded, code.rawValue.uppercased(), message)
    }

    /// The client disconnected or the server stopped before all answers were sent.
    static let endedEarly = GRPCFailure(
        .unavailable,
        "UNAVAILABLE",
        "the server is stopping or the call was cancelled"
    )

    /// A write that may have taken effect maps to `UNKNOWN`, which clients do not retry automatically.
    private static func status(of code: ServiceError.Code) -> GRPCStatus.Code {
        switch code {
        case .badRequest, .tooLarge, .cursorExpired, .badPosition: .invalidArgument
        case .unauthenticated: .unauthenticated
        case .permissionDenied: .permissionDenied
        case .notFound, .accessNotFound: .notFound
        case .notAnInteger, .notANumber, .wrongType, .conflict, .accessConflict, .changesOff: .failedPrecondition
        case .outOfRange, .compacted: .outOfRange
        case .noLeader, .notLeader, .moving, .unavailable: .unavailable
        case .overloaded, .diskFull: .resourceExhausted
        case .unknownOutcome: .unknown
        case .timeout: .deadlineExceeded
        case .corruption: .dataLoss
        default: .internalError
        }
    }

    // MARK: Encoding

    /// The error, converted for use in a pipeline response.
    var inPipeline: Kv_V1_Error {
        var error = Kv_V1_Error()
        error.code = Int32(code.rawValue)
        error.reason = reason
        error.message = message
        error.retryable = isRetryable
        if waits { error.retryAfterMilliseconds = Self.retryMilliseconds }
        if let hint { error.leader = hint }
        if let version = metadata["version"].flatMap({ UInt64($0) }) { error.version = version }
        return error
    }

    var hint: Kv_V1_LeaderHint? {
        guard let leader else { return nil }
        var hint = Kv_V1_LeaderHint()
        hint.node = UInt64(leader.rawValue)
        hint.address = leaderAddress ?? ""
        return hint
    }
}
