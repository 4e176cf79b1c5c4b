import HummingbirdCore
import Synchronization

/// Limits a listener's open connections; further ones wait in the listen queue.
///
/// Any thread may change the limit.
struct ConnectionBound: AvailableConnectionsDelegate {
    /// The limit, shared by all copies of this struct.
    final class Maximum: Sendable {
        let count: Atomic<Int>

        init(_ count: Int) { self.count = Atomic(count) }
    }

    let maximum: Maximum
    private var open = 0

    init(_ maximum: Maximum) { self.maximum = maximum }

    mutating func connectionOpened() { open += 1 }

    mutating func connectionClosed() { open -= 1 }

    func isAcceptingNewConnections() -> Bool { open < maximum.count.load(ordering: .relaxed) }
}
