import Synchronization

/// How many bytes an edge holds for all its clients together: what they did not read, or did not send to the end.
///
/// Any thread.
package final class ByteBudget: Sendable {
    /// How many there may be.
    package let bytesMax: Int
    private let used = Atomic(0)
    private let whole: ByteBudget?

    /// An unused budget; its bytes also count against `whole`, which other budgets share.
    package init(bytesMax: Int, partOf whole: ByteBudget? = nil) {
        self.bytesMax = min(bytesMax, whole?.bytesMax ?? .max)
        self.whole = whole
    }

    package var bytes: Int { used.load(ordering: .relaxed) }

    package var isExceeded: Bool { bytes > bytesMax || whole?.isExceeded == true }

    package var isHalfUsed: Bool { bytes > bytesMax / 2 || whole?.isHalfUsed == true }

    /// Counts bytes, also beyond the bound; whether they are within it.
    package func add(_ count: Int) -> Bool {
        let fitsWhole = whole?.add(count) ?? true
        return used.add(count, ordering: .relaxed).newValue <= bytesMax && fitsWhole
    }

    /// Forgets bytes that were counted.
    package func remove(_ count: Int) { if count > 0 { _ = add(-count) } }
}
