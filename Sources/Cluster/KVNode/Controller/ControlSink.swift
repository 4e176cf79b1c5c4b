import KVRequests

/// Calls a closure with the result of a group 0 command.
final class ControlSink: ReplySink {
    private let completion: @Sendable (ServiceError?) -> Void

    init(_ completion: @escaping @Sendable (ServiceError?) -> Void) {
        self.completion = completion
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        completion(reply.error)
    }
}
