/// The bugs that a test has switched on.
///
/// The set is empty by default, and no server setting or flag can enable a bug. Each bug is guarded by
/// `plantedBugs.contains(…)`, and `scripts/mutate` skips lines with that guard.
package struct PlantedBugs: ExpressibleByArrayLiteral, Equatable, Sendable {
    /// Whether the build contains the bugs, which only a debug build does.
    ///
    /// In a release, every guard is constant, so the compiler removes its code.
    @inline(__always)
    package static var areCompiledIn: Bool {
        #if DEBUG
        true
        #else
        false
        #endif
    }

    private var bits: UInt128 = 0

    @inline(__always)
    package init(arrayLiteral bugs: PlantedBug...) {
        for bug in bugs { insert(bug) }
    }

    package var isEmpty: Bool { bits == 0 }

    /// Hot paths call this with a literal, which inlining reduces to one bit test.
    @inline(__always)
    package func contains(_ bug: PlantedBug) -> Bool { Self.areCompiledIn && bits & (1 << bug.rawValue) != 0 }

    package mutating func insert(_ bug: PlantedBug) { bits |= 1 << bug.rawValue }

    package mutating func remove(_ bug: PlantedBug) { bits &= ~(1 << bug.rawValue) }
}
