import KVRequests

/// How many unanswered commands a connection may have; all connections of a listener share one budget for them.
///
/// A small reply is not charged by itself, so each place in a window counts as the largest such reply.
struct PipelineWindow: ~Copyable {
    /// Every connection may have this many.
    static let countMin = 16

    private let budget: ByteBudget?
    private(set) var count: Int

    /// Without a budget, the window has no limit.
    init(_ budget: ByteBudget?) {
        self.budget = budget
        count = budget == nil ? .max : Self.countMin
    }

    deinit { if let budget { budget.remove((count - Self.countMin) * ReplyBudget.chargedBytesMin) } }

    /// Doubles the window, and returns false if the budget has no room for that.
    mutating func widen() -> Bool {
        guard let budget else { return false }
        let bytes = count * ReplyBudget.chargedBytesMin
        guard budget.add(bytes) else {
            budget.remove(bytes)
            return false
        }
        count *= 2
        return true
    }

    /// Gives the places of an idle connection back if they are scarce, and returns whether it did.
    mutating func narrow() -> Bool {
        guard count > Self.countMin, let budget, budget.isHalfUsed else { return false }
        budget.remove((count - Self.countMin) * ReplyBudget.chargedBytesMin)
        count = Self.countMin
        return true
    }
}
