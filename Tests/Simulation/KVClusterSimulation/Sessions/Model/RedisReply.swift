import KVRequests

/// A reply in RESP2, with its strings in their `ShortForm`.
enum RedisReply: Hashable, CustomStringConvertible {
    case status(String)
    case error(String)
    case integer(Int)
    case bulk(String)
    case null
    case array([RedisReply])

    static let ok = RedisReply.status("OK")

    init(_ text: String?) { self = text.map(RedisReply.bulk) ?? .null }

    init(_ condition: Bool) { self = .integer(condition ? 1 : 0) }

    init(bulks: some Sequence<String>) { self = .array(bulks.map(RedisReply.bulk)) }

    var text: String? { if case .bulk(let text) = self { text } else { nil } }
    var elements: [RedisReply]? { if case .array(let elements) = self { elements } else { nil } }
    var errorLine: String? { if case .error(let line) = self { line } else { nil } }

    var isUnknownOutcome: Bool { errorLine?.hasPrefix("UNKNOWN") == true }

    /// Whether the error says that the request exceeds a limit.
    var isAtLimit: Bool {
        guard let line = errorLine, !line.hasPrefix("WRONGTYPE"), !isUnknownOutcome else { return false }
        return ["limits.", "memory.limit", "16 MiB"].contains { line.contains($0) }
            || line.hasPrefix("ERR") && !hasLostUpload && !Limit.named(by: line).isEmpty
    }

    /// Whether a flush or a jump of the clock has removed a value between its upload and its write.
    var hasLostUpload: Bool { errorLine?.contains("flushed or expired before") == true }

    /// Whether a write was left out, because an earlier command of its connection had failed.
    var followsFailure: Bool { errorLine?.contains("an earlier command of this pipeline") == true }

    /// Whether the reply is an error that depends on the cluster's state or limits, and not on the data.
    var isRefusal: Bool {
        // A write across groups that is partly applied quotes the refusal of its other part.
        guard let line = errorLine, !isUnknownOutcome else { return false }
        let codes = ["CLUSTERDOWN", "TRYAGAIN", "OVERLOADED", "DISKFULL", "LOADING", "EXECABORT", "UNBLOCKED"]
        return codes.contains { line.hasPrefix($0) } || isAtLimit || hasLostUpload || followsFailure
    }

    var description: String {
        switch self {
        case .status(let text): "+\(text)"
        case .error(let line): "-\(line)"
        case .integer(let number): ":\(number)"
        case .bulk(let text): ShortForm.abridged(text)
        case .null: "nil"
        case .array(let elements): "[\(elements.map(\.description).joined(separator: " "))]"
        }
    }
}
