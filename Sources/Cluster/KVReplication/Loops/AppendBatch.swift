import KVBase
import KVRaft
import KVTransport

/// Decides how long the appends for one standby node wait for further appends.
///
/// No write waits for the standby, so fewer and larger frames save both sites work, and cost little next to the distance.
struct AppendBatch {
    static let nanosecondsMax: UInt64 = 25_000_000
    /// A standby that catches up, or a heavy load, reaches these limits before the in-flight windows fill.
    static let countMax = 64
    static let bytesMax = 256 * 1024

    private let began: UInt64
    private var count = 0
    private var bytes = 0

    init(now: UInt64) { began = now }

    /// Whether `messages` may stay queued; they must begin with the messages of the previous call.
    mutating func mayWait(_ messages: [PeerMessage], now: UInt64) -> Bool {
        for added in messages.dropFirst(exchange(&count, with: messages.count)) {
            // Somebody may wait for any other message, and it must not overtake the appends.
            guard case .raft(_, let message) = added, case .append(let append) = message.payload else { return false }
            bytes += append.entries.reduce(0) { $0 + $1.size }
        }
        return now < began + Self.nanosecondsMax && count < Self.countMax && bytes < Self.bytesMax
    }
}
