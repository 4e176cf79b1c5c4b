import Synchronization

/// Limits the bytes that a protocol server buffers for all its clients: unread replies or incomplete requests.
///
/// Thread-safe.
package final class ByteBudget: Sendable {
    package let bytesMax: Int
    private let used = Atomic(0)
    private let whole: ByteBudget?

    /// Creates an empty budget.
    ///
    /// If a parent budget is passed as `partOf`, bytes added to this budget also count against the parent.
    package init(bytesMax: Int, partOf whole: ByteBudget? = nil) {
        self.bytesMax = min(bytesMax, whole?.bytesMax ?? .max)
        self.whole = whole
    }

    package var bytes: Int { used.load(ordering: .relaxed) }

    package var isExceeded: Bool { bytes > bytesMax || whole?.isExceeded == true }

    package var isHalfUsed: Bool { bytes > bytesMax / 2 || whole?.isHalfUsed == true }

    /// Adds bytes unconditionally, and returns whether the total is still within the limit.
    package func add(_ count: Int) -> Bool {
        let fitsWhole = whole?.add(count) ?? true
        return used.add(count, ordering: .relaxed).newValue <= bytesMax && fitsWhole
    }

    package func remove(_ count: Int) { if count > 0 { _ = add(-count) } }
}
