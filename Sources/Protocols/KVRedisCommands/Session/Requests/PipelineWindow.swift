import KVRequests

/// How many unanswered commands a client may have; all clients of a listener share one budget.
///
/// Small replies are not charged individually, so each place in the window is charged as the largest small reply.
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

    /// Shrinks an idle client's window if half of the budget is used, and returns whether it shrank.
    mutating func narrow() -> Bool {
        guard count > Self.countMin, let budget, budget.isHalfUsed else { return false }
        budget.remove((count - Self.countMin) * ReplyBudget.chargedBytesMin)
        count = Self.countMin
        return true
    }
}
