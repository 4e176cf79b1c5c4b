import KVService

/// Tells a caller how a command to the controller went.
final class ControlSink: ReplySink {
    private let completion: @Sendable (ServiceError?) -> Void

    init(_ completion: @escaping @Sendable (ServiceError?) -> Void) {
        self.completion = completion
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        completion(reply.error)
    }
}
