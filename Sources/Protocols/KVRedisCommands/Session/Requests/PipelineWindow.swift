import KVRequests

/// Limits how many unanswered commands a client may have, using a memory budget shared by the listener's clients.
///
/// Small replies are not charged individually. Instead, the window reserves `ReplyBudget.chargedBytesMin` for each
/// command beyond `countMin`.
struct PipelineWindow: ~Copyable {
    /// Every connection may have this many unanswered commands without using the budget.
    static let countMin = 16

    private let budget: ByteBudget?
    private(set) var count: Int

    /// Creates a window that draws on `budget`, or an unlimited window if the budget is nil.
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
