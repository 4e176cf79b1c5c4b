/// Receives the replies to requests that were submitted in bulk.
///
/// The methods are called on the connection's event loop, in order of submission. They must return quickly and never
/// block.
public protocol RESPReplySink: AnyObject, Sendable {
    /// The reply to the request with this number.
    func received(_ reply: RESPValue, for number: UInt64)

    /// Reports requests that will get no reply.
    ///
    /// `error` is `.unknownOutcome` if they may have been sent.
    func failed(_ numbers: Range<UInt64>, _ error: ClientError)

    /// Called after all replies from one socket read, so that the sink can process them as a batch.
    func paused()
}
