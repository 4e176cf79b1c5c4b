import Synchronization

/// A node's memory budget for large results, from admission until they are written to a socket.
///
/// Thread-safe. See docs/design/memory.md.
package final class ReplyBudget: Sendable {
    /// Replies below this size never wait for memory, and do not count against the budget.
    @inlinable package static var chargedBytesMin: Int { 4 << 10 }

    /// While usage is at or above this limit, requests with large results must wait.
    package let bytesMax: Int
    /// The memory budget for output that clients have not read yet.
    ///
    /// This output has a separate limit, because some replies cannot be delayed until memory is available.
    package let unread: ByteBudget
    fileprivate let charged = Atomic(0)
    private let waiting = Atomic(0)
    private let isStarved = Atomic(false)

    package init(bytesMax: Int) {
        self.bytesMax = bytesMax
        unread = ByteBudget(bytesMax: 3 * bytesMax)
    }

    package var bytes: Int { charged.load(ordering: .relaxed) + unread.bytes }
    package var isHalfUsed: Bool { bytes > bytesMax / 2 }
    package var isOverrun: Bool { bytes > bytesMax + bytesMax / 2 }
    package var waitingCount: Int { waiting.load(ordering: .relaxed) }
    /// Whether memory is so short that clients who have stopped reading must be disconnected before their write
    /// timeout.
    package var needsRoom: Bool { isStarved.load(ordering: .relaxed) || isOverrun }

    /// Charges the budget for replies that are already in memory; nil if they are too small to be charged.
    package func charge(for replies: [OwnedReply]) -> ReplyCharge? {
        let bytes = replies.reduce(0) { $0 + ($1.value?.count ?? 0) }
        return bytes < Self.chargedBytesMin ? nil : ReplyCharge(bytes, to: self)
    }

    package func noteWaiting(count: Int, isStarved: Bool) {
        waiting.store(count, ordering: .relaxed)
        self.isStarved.store(isStarved, ordering: .relaxed)
    }
}

/// A reservation in a `ReplyBudget`, which is released with the last reference to this object.
package final class ReplyCharge: Sendable, Equatable {
    package let bytes: Int
    private let budget: ReplyBudget
    private let hasEnded = Atomic(false)

    /// Reserves the bytes, even if that exceeds the budget.
    package init(_ bytes: Int, to budget: ReplyBudget) {
        self.bytes = bytes
        self.budget = budget
        budget.charged.add(bytes, ordering: .relaxed)
    }

    deinit { end() }

    /// Releases the reservation early.
    package func end() {
        if !hasEnded.exchange(true, ordering: .relaxed) { budget.charged.subtract(bytes, ordering: .relaxed) }
    }

    package static func == (one: ReplyCharge, other: ReplyCharge) -> Bool { one === other }
}

/// Whether a sink is ready for a large reply.
package enum ReplyDemand: Sendable {
    /// The reply must wait, because the client has not read earlier replies yet.
    case later
    /// The reply can be sent as soon as the budget has room.
    case ready
    /// The sink holds reserved memory, and cannot release it until it receives this reply.
    case blocked
    /// The client has disconnected.
    case gone
}
