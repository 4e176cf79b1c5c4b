import KVRequests

/// The reason why a command was refused; each case produces the same error text as Redis.
enum RESPError: Error, Equatable, Sendable {
    /// The command has the wrong number of arguments; the value is the command's name in lower case.
    case wrongArity(String)
    case syntax
    case notAnInteger
    /// The command was given an invalid expiry time; the value is the command's name in lower case.
    case invalidExpire(String)
    /// The keys must be in one slot, but are not.
    case crossSlot
    /// An error that Redis would give too, or an unsupported option; the value is its line without the leading `-`.
    case own(String)
    /// Any other error, such as an exceeded limit; it undoes the command's transaction or script.
    case line(String)

    init(_ error: ServiceError) { self = error.isCommandsOwn ? .own(error.respLine) : .line(error.respLine) }

    /// Whether a transaction or script may continue after this error; see `ServiceError.isCommandsOwn`.
    var isCommandsOwn: Bool {
        switch self {
        case .wrongArity, .syntax, .notAnInteger, .invalidExpire, .crossSlot, .own: true
        case .line: false
        }
    }

    /// Whether Redis would have run the command; it has `maxmemory` and `min-replicas-to-write` too.
    var isKVsOwn: Bool { !isCommandsOwn && !text.hasPrefix("OOM ") && !text.hasPrefix("NOREPLICAS ") }

    /// The error of an EXEC that has no effect, because one of its commands got the error `line`.
    static func discarding(becauseOf line: String) -> RESPError {
        .line("EXECABORT Transaction discarded because of: \(line.trimmingPrefix("ERR "))")
    }

    /// The error for a request that exceeds `limits.atomic_bytes`.
    static func overAtomicBytes(_ what: String, _ bytesMax: Int) -> RESPError {
        .line("ERR \(what) is over the limit of \(bytesMax) bytes; raise limits.atomic_bytes, or send less at a time")
    }

    /// The error line without the leading `-`.
    var text: String {
        switch self {
        case .wrongArity(let command): "ERR wrong number of arguments for '\(command)' command"
        case .syntax: "ERR syntax error"
        case .notAnInteger: "ERR value is not an integer or out of range"
        case .invalidExpire(let command): "ERR invalid expire time in '\(command)' command"
        case .crossSlot: "CROSSSLOT Keys in request don't hash to the same slot"
        case .own(let line), .line(let line): line
        }
    }
}

extension ServiceError {
    /// An engine error that starts with one of these prefixes is sent unchanged.
    private static let ownPrefixes = ["NOGROUP ", "BUSYGROUP ", "WRONGTYPE ", "INVALIDOBJ "]

    /// The RESP error line for this failure, without the leading `-`.
    var respLine: String {
        switch code {
        case .notAnInteger where message.hasPrefix("hash "), .notANumber where message.hasPrefix("hash "):
            "ERR \(message)"
        case .notAnInteger: "ERR value is not an integer or out of range"
        case .notANumber: "ERR value is not a valid float"
        case .outOfRange: "ERR increment or decrement would overflow"
        case .wrongType: "WRONGTYPE \(message)"
        case .noLeader: "CLUSTERDOWN \(message)"
        case .notLeader: "TRYAGAIN \(message)"
        case .moving: "TRYAGAIN \(message)"
        case .overloaded: "OVERLOADED \(messageNamingSetting)"
        case .diskFull: "DISKFULL \(message)"
        case .unknownOutcome: "UNKNOWN \(message)"
        case .timeout: "TRYAGAIN \(message)"
        case .unavailable: "LOADING \(message)"
        case .corruption: "ERR stored data is damaged: \(message)"
        case .cursorExpired: "ERR cursor expired, start again at 0"
        case .badRequest where isApart: "CROSSSLOT \(message)"
        case .badRequest where Self.ownPrefixes.contains(where: message.hasPrefix): message
        case .tooLarge: "ERR \(messageNamingSetting)"
        case .badRequest, .notFound, .conflict: "ERR \(message)"
        case .compacted: "COMPACTED \(message)"
        case .badPosition: "BADPOSITION \(message)"
        case .changesOff: "CHANGESOFF \(message)"
        case .moved: "MOVED \(message)"
        case .unauthenticated: "NOAUTH \(message)"
        case .permissionDenied: "NOPERM \(message)"
        default: "ERR \(code.rawValue): \(message)"
        }
    }
}

extension ServiceError.Code {
    /// Redirects the client to another node; the message holds the slot and the address.
    ///
    /// Used only in this module.
    static let moved = ServiceError.Code(rawValue: "moved")
}
