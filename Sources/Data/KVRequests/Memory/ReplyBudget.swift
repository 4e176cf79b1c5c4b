import Synchronization

/// A node's memory for large results, from their admission until a socket has taken them. docs/design/memory.md
///
/// Any thread.
package final class ReplyBudget: Sendable {
    /// Smaller replies never wait, and are not charged.
    @inlinable package static var chargedBytesMin: Int { 4 << 10 }

    /// Large results wait while this much is used.
    package let bytesMax: Int
    /// The output that waits for clients; its own bound is for replies that could not wait.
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
    /// How many requests wait for memory.
    package var waitingCount: Int { waiting.load(ordering: .relaxed) }
    /// Whether clients that have stopped reading must go now, instead of after their write timeout.
    package var needsRoom: Bool { isStarved.load(ordering: .relaxed) || isOverrun }

    /// Charges replies that are in memory already; nil if they are small.
    package func charge(for replies: [OwnedReply]) -> ReplyCharge? {
        let bytes = replies.reduce(0) { $0 + ($1.value?.count ?? 0) }
        return bytes < Self.chargedBytesMin ? nil : ReplyCharge(bytes, to: self)
    }

    package func noteWaiting(count: Int, isStarved: Bool) {
        waiting.store(count, ordering: .relaxed)
        self.isStarved.store(isStarved, ordering: .relaxed)
    }
}

/// A part of a `ReplyBudget`, which is returned when the last reference goes.
package final class ReplyCharge: Sendable, Equatable {
    package let bytes: Int
    private let budget: ReplyBudget
    private let hasEnded = Atomic(false)

    /// Takes the bytes, whether or not there is room.
    package init(_ bytes: Int, to budget: ReplyBudget) {
        self.bytes = bytes
        self.budget = budget
        budget.charged.add(bytes, ordering: .relaxed)
    }

    deinit { end() }

    /// Returns the bytes early.
    package func end() {
        if !hasEnded.exchange(true, ordering: .relaxed) { budget.charged.subtract(bytes, ordering: .relaxed) }
    }

    package static func == (one: ReplyCharge, other: ReplyCharge) -> Bool { one === other }
}

/// How much a sink wants a large reply at present.
package enum ReplyDemand: Sendable {
    /// Its client has yet to take earlier replies.
    case later
    /// As soon as the budget has room.
    case ready
    /// The sink holds charges that it can return only after it has this reply.
    case blocked
    /// Its client has left.
    case gone
}
