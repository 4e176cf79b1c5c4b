/// A request on its way.
struct IssuedRequest {
    /// What the source knows it by.
    var tag: UInt64
    /// When it was to be sent: latency counts from here, however late the connection had room for it.
    var due: UInt64
    /// When it was handed to the connection.
    var sent: UInt64
}

/// Why a request got no reply; it may have been carried out.
enum RequestFailure {
    /// The connection ended before.
    case connectionLost
    /// Nothing came for as long as a request may take.
    case timedOut
    /// What came is no reply.
    case malformed

    /// The name under which reports count it.
    var code: String {
        switch self {
        case .connectionLost: "connection lost"
        case .timedOut: "timed out"
        case .malformed: "malformed reply"
        }
    }
}

/// The state of a request after one of its replies.
///
/// A request can consist of several commands.
enum RequestProgress {
    case finished
    /// The next reply on the connection also belongs to this request.
    case awaitsReply
    /// The source wrote further commands. Their replies follow those of the other requests in flight.
    case continued
}

/// Where a loop's requests come from and its replies go; used on the loop's thread only.
protocol RequestSource: AnyObject {
    /// When the next request is to be sent, in the past where it is late; nil where no more follow.
    ///
    /// A source that is always ready (a closed loop) says `now`.
    func nextDue(_ now: UInt64) -> UInt64?
    /// Writes that request.
    func issue(into queue: ByteQueue, due: UInt64) -> UInt64
    /// Takes each reply, and may write further commands of the same request.
    func advance(_ request: IssuedRequest, _ reply: ScannedReply, into queue: ByteQueue) -> RequestProgress
    /// The last reply came.
    func completed(_ request: IssuedRequest, _ reply: ScannedReply, now: UInt64)
    /// No reply will come.
    func failed(_ request: IssuedRequest, _ failure: RequestFailure, now: UInt64)
}

extension RequestSource {
    /// By default, a request is one command.
    @inline(__always)
    func advance(_ request: IssuedRequest, _ reply: ScannedReply, into queue: ByteQueue) -> RequestProgress {
        .finished
    }
}
