import KVAccess
import KVListening
import KVRequests
import KVService
import KVTelemetry
import NIOCore

/// Replies that come in parts.
///
/// The next part is asked for only when the client has taken the one before, so a reply of any length needs little
/// memory.
struct LongReplies {
    struct Part {
        /// The encoded part, held until all earlier replies are written.
        var bytes: ByteBuffer
        /// The number of the next part; 0 after the last one.
        var next: Int64
    }

    /// A connection has at most this many unanswered commands whose replies can be long, because each first part is
    /// held.
    static let commandsMax = 16

    var commandCount = 0
    /// The tag of the next value that a partly sent MGET will write.
    var sentTag: UInt64 = 0
    /// Keyed by the command's sequence number.
    private var parts: [UInt64: Part] = [:]
    private(set) var heldBytes = 0

    var isEmpty: Bool { parts.isEmpty }

    mutating func hold(_ part: Part, for sequence: UInt64) {
        parts[sequence] = part
        heldBytes += part.bytes.readableBytes
    }

    mutating func take(_ sequence: UInt64) -> Part? {
        guard let part = parts.removeValue(forKey: sequence) else { return nil }
        heldBytes -= part.bytes.readableBytes
        return part
    }
}
