/// Lets commands pass their fixed limits, up to sizes that the leader chooses.
///
/// All replicas must have the same one. So the leader logs it with the commands, or logs a write that has used it in parts.
package struct Allowance: Sendable {
    package enum Use: Comparable, Sendable { case unused, used, exceeded }

    package static var unlimited: Allowance { Allowance(bytes: .max) }

    /// 0 allows nothing.
    private let bytes: Int
    private let readBytes: Int
    package var use = Use.unused

    package init(bytes: Int = 0, readBytes: Int = .max) { (self.bytes, self.readBytes) = (bytes, readBytes) }

    package var isUnlimited: Bool { bytes == .max }
    package var isGranted: Bool { bytes > 0 }

    /// Whether a size that is over its fixed limit is allowed.
    package mutating func admits(_ count: Int) -> Bool { note(fits: count <= bytes) }

    /// Rows may take twice as much, because a sorted set stores each member twice.
    package mutating func admits(rowBytes: Int) -> Bool { admits(rowBytes / 2) }

    mutating func admits(workBytes: Int) -> Bool { note(fits: workBytes <= readBytes) }

    private mutating func note(fits: Bool) -> Bool {
        guard isGranted else { return false }
        use = max(use, fits ? .used : .exceeded)
        return fits
    }
}
