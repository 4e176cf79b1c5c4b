/// Passes each reply to a closure.
package final class CallbackSink: ReplySink {
    private let completion: @Sendable (borrowing Reply) -> Void
    private let writers: Writers?

    package init(writers: Writers? = nil, _ completion: @escaping @Sendable (borrowing Reply) -> Void) {
        (self.writers, self.completion) = (writers, completion)
    }

    package func writers(of tag: UInt64) -> Writers? { writers }

    package func complete(_ tag: UInt64, _ reply: borrowing Reply) { completion(reply) }
}
