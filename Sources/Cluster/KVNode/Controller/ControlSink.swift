import KVRequests

/// Passes the result of a command to group 0 to a callback.
final class ControlSink: ReplySink {
    private let completion: @Sendable (ServiceError?) -> Void

    init(_ completion: @escaping @Sendable (ServiceError?) -> Void) {
        self.completion = completion
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        completion(reply.error)
    }
}
