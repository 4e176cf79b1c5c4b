/// Passes each reply to a closure.
package final class CallbackSink: ReplySink {
    private let completion: @Sendable (borrowing Reply) -> Void

    package init(_ completion: @escaping @Sendable (borrowing Reply) -> Void) { self.completion = completion }

    package func complete(_ tag: UInt64, _ reply: borrowing Reply) { completion(reply) }
}
