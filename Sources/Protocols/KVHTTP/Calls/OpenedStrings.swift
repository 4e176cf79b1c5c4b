import KVRequests
import NIOCore
import Synchronization

/// Carries the reply that opened a long string from the fast path to `Responder`, which streams the string.
///
/// Reading the key again would leave the first read's snapshot open until it expires. A connection has at most one
/// such reply, and it belongs to the next request that reaches `Responder`.
final class OpenedStrings: Sendable {
    private let replies = Mutex<[ObjectIdentifier: OwnedReply]>([:])

    func keep(_ reply: OwnedReply, for channel: any Channel) {
        replies.withLock { $0[ObjectIdentifier(channel)] = reply }
    }

    func take(for channel: any Channel) -> OwnedReply? {
        replies.withLock { $0.removeValue(forKey: ObjectIdentifier(channel)) }
    }
}
