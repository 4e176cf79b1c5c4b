/// Lets commands exceed their built-in limits, up to sizes that the leader chooses.
///
/// All replicas must reach the same outcome. The leader therefore either logs the allowance with the commands, or logs
/// the write in parts.
package struct Allowance: Sendable {
    package enum Use: Comparable, Sendable { case unused, used, exceeded }

    package static var unlimited: Allowance { Allowance(bytes: .max) }

    /// The size limit that the leader granted, in bytes.
    ///
    /// If it is 0, only the built-in limits apply.
    let bytes: Int
    private let readBytes: Int
    package var use = Use.unused

    package init(bytes: Int = 0, readBytes: Int = .max) { (self.bytes, self.readBytes) = (bytes, readBytes) }

    package var isUnlimited: Bool { bytes == .max }
    package var isGranted: Bool { bytes > 0 }

    /// Whether the allowance covers `count` bytes; call it only after the built-in limit has been exceeded.
    package mutating func admits(_ count: Int) -> Bool { note(fits: count <= bytes) }

    /// Returns whether rows with a total size of `rowBytes` are allowed.
    ///
    /// Rows may take twice the granted size, because a sorted set stores each member twice.
    package mutating func admits(rowBytes: Int) -> Bool { admits(rowBytes / 2) }

    mutating func admits(workBytes: Int) -> Bool { note(fits: workBytes <= readBytes) }

    private mutating func note(fits: Bool) -> Bool {
        guard isGranted else { return false }
        use = max(use, fits ? .used : .exceeded)
        return fits
    }
}
