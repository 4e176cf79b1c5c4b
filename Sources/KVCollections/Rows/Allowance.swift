/// Lets commands pass the fixed limits of one log entry, up to a size that the leader chooses.
///
/// A write that has used it must be logged in parts, which replicas apply without those limits.
package struct Allowance: Sendable {
    package enum Use: Comparable, Sendable { case unused, used, exceeded }

    package static var unlimited: Allowance { Allowance(bytes: .max) }

    /// 0 allows nothing.
    private let bytes: Int
    package var use = Use.unused

    package init(bytes: Int = 0) { self.bytes = bytes }

    package var isUnlimited: Bool { bytes == .max }

    /// Whether a size that is over its fixed limit is allowed.
    mutating func admits(_ count: Int) -> Bool {
        guard bytes > 0 else { return false }
        use = max(use, count <= bytes ? .used : .exceeded)
        return count <= bytes
    }

    /// Rows may take twice as much, because a sorted set stores each member twice.
    package mutating func admits(rowBytes: Int) -> Bool { admits(rowBytes / 2) }
}
