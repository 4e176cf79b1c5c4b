/// A request in flight.
struct IssuedRequest {
    /// The source's id for the request.
    var tag: UInt64
    /// The scheduled send time, from which latency counts even if the request was sent later.
    var due: UInt64
    /// When the request was handed to the connection.
    var sent: UInt64
}

/// Why a request got no reply; the server may still have executed the request.
enum RequestFailure {
    case connectionLost
    case timedOut
    /// The server sent an invalid reply.
    case malformed

    /// The name of this failure in reports.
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

/// Supplies a loop's requests and receives their replies; used only on the loop's thread.
protocol RequestSource: AnyObject {
    /// The due time of the next request, which may be in the past; nil if there are no more.
    ///
    /// A closed-loop source returns `now`.
    func nextDue(_ now: UInt64) -> UInt64?
    /// Writes the next request, and returns its tag.
    func issue(into queue: ByteQueue, due: UInt64) -> UInt64
    /// Takes each reply, and may write further commands of the same request.
    func advance(_ request: IssuedRequest, _ reply: ScannedReply, into queue: ByteQueue) -> RequestProgress
    /// Called with a request's last reply.
    func completed(_ request: IssuedRequest, _ reply: ScannedReply, now: UInt64)
    /// Called if a request will get no reply.
    func failed(_ request: IssuedRequest, _ failure: RequestFailure, now: UInt64)
}

extension RequestSource {
    /// By default, a request is one command.
    @inline(__always)
    func advance(_ request: IssuedRequest, _ reply: ScannedReply, into queue: ByteQueue) -> RequestProgress {
        .finished
    }
}
