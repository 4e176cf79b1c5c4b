/// A response message or a file that its receiver fetches in pieces, as fast as the client reads.
///
/// Releasing this object abandons the response. Thread-safe.
package final class EtcdLongMessage: Sendable, Equatable {
    package enum Step: Sendable {
        /// The message's size is not known yet, so fetch again.
        case measuring
        /// The next bytes of the message, and the size of all later pieces; a `RangeResponse` comes in whole fields.
        case piece(EtcdReply, bytesLeft: Int)
    }

    package typealias Completion = @Sendable (Result<Step, EtcdFailure>) -> Void

    /// Takes the next step, and calls the completion on the home scheduler; only one step may run at a time.
    package let fetch: @Sendable (@escaping Completion) -> Void

    package init(fetch: @escaping @Sendable (@escaping Completion) -> Void) { self.fetch = fetch }

    package static func == (one: EtcdLongMessage, other: EtcdLongMessage) -> Bool { one === other }
}
