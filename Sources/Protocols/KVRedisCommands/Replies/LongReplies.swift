import KVAccess
import KVListening
import KVRequests
import KVService
import KVTelemetry
import NIOCore

/// A reply that the client's node puts together from several requests, one part at a time.
protocol PartedReply: AnyObject, Sendable {
    typealias Completion = @Sendable (Result<ByteBuffer, ServiceError>) -> Void

    var isFinished: Bool { get }
    /// Whether a part has been returned, so that an error can no longer take the reply's place.
    var hasBegun: Bool { get }
    /// Calls `completion` on the session's event loop.
    func next(_ completion: @escaping Completion)
}

/// Tracks long replies, which are fetched in parts.
///
/// The next part is requested only after the previous one was sent, so a reply of any length needs little memory.
struct LongReplies {
    struct Part {
        /// The encoded part, held until all earlier replies are written.
        var bytes: ByteBuffer
        /// The reply that names the next part of a result, and keeps that part available; nil after the last one.
        var next: OwnedReply?
        /// The source of a long string's further parts; nil after the last one.
        var string: StringReply?
        /// The source of the further parts of any other reply; nil after the last one.
        var source: (any PartedReply)?
    }

    /// The maximum number of potentially long replies that may be pending on one connection.
    ///
    /// The limit is needed because the first part of each reply is kept in memory.
    static var commandsMax: Int { Limit.longReplyCommands.value }

    var commandCount = 0
    /// While an MGET reply is being streamed, the request tag of the next value to write.
    var sentTag: UInt64 = 0
    /// The held parts of long replies, keyed by the command's sequence number.
    private var parts: [UInt64: Part] = [:]

    var isEmpty: Bool { parts.isEmpty }

    mutating func hold(_ part: Part, for sequence: UInt64) { parts[sequence] = part }

    mutating func take(_ sequence: UInt64) -> Part? { parts.removeValue(forKey: sequence) }
}
