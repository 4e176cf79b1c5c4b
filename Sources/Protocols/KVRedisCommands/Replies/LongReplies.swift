import KVAccess
import KVListening
import KVRequests
import KVService
import KVTelemetry
import NIOCore

/// Tracks long replies, which are fetched in parts.
///
/// The next part is requested only after the previous one was sent, so a reply of any length needs little memory.
struct LongReplies {
    struct Part {
        /// The encoded part, held until all earlier replies are written.
        var bytes: ByteBuffer
        /// The number of the next part of a result; 0 after the last one.
        var next: Int64 = 0
        /// Keeps the further parts of a result readable.
        var handle: AnswerHandle?
        /// The source of a long string's further parts; nil after the last one.
        var string: StringReply?
    }

    /// The maximum number of potentially long replies that may be pending on one connection.
    ///
    /// The limit is needed because the first part of each reply is kept in memory.
    static let commandsMax = 16

    var commandCount = 0
    /// While an MGET reply is being streamed, the request tag of the next value to write.
    var sentTag: UInt64 = 0
    /// The held parts of long replies, keyed by the command's sequence number.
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
