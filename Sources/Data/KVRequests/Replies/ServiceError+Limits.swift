// Stored error messages mention the built-in limits. Before such an error is sent to a client, its message is rewritten
// to name the setting that raises the limit.

extension ServiceError {
    /// Whether a write failed only because earlier writes had filled its log entry.
    package var isOfFullEntry: Bool { code == .overloaded && message.hasPrefix(Self.fullEntryText) }

    /// Whether a higher `limits.atomic_bytes` or `limits.atomic_read_bytes` would have let the request pass.
    package var needsAllowance: Bool { excess != nil }

    /// How the leader executor's refusal begins, if a request exceeds `limits.atomic_bytes`.
    package static var tooMuchDataText: String { "the request handles more data than limits.atomic_bytes" }

    /// The message to show.
    ///
    /// If raising a setting would avoid the error, the message names that setting.
    package var messageNamingSetting: String {
        if isOfFullEntry {
            return "\(message), and raise limits.atomic_bytes if that fails too"
        }
        guard let excess else { return message }
        return "\(excess) allows, so nothing was done: raise that setting, or work on less at a time"
    }

    private var excess: String? {
        guard code == .tooLarge else { return nil }
        return switch self {
        case Self.changesTooMuch: "the command would rewrite more than limits.atomic_bytes"
        case Self.readsTooMuch: "the command would read more than limits.atomic_read_bytes"
        case Self.holdsTooMuch: "the command would need more memory than limits.atomic_bytes"
        case Self.repliesTooMuch: "the command's reply would be longer than limits.atomic_bytes"
        case Self.repliesTooLong: "the transaction's replies would be longer than limits.atomic_bytes"
        default: nil
        }
    }
}
