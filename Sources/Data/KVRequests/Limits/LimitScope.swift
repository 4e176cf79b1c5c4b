import Synchronization

/// Replaces built-in limits for one simulation, and tells it when a limit is exceeded.
///
/// A scope belongs to the task or thread that enters it, so other tests in the process keep the built-in values.
/// Real nodes never enter one: some limits decide how entries apply, and must be equal on all replicas.
package final class LimitScope: Sendable {
    /// Lets a process without any scope skip the lookup of `current`.
    private static let wasEntered = Atomic(false)
    private static let current = TaskLocal<LimitScope?>(wrappedValue: nil)

    /// Indexed by the limits' raw values.
    private let values: [Int]
    private let onExcess: @Sendable (Limit) -> Void

    /// Limits that are not in `values` keep their built-in values.
    package init(_ values: [Limit: Int], onExcess: @escaping @Sendable (Limit) -> Void = { _ in }) {
        self.values = Limit.allCases.map { values[$0] ?? $0.builtIn }
        self.onExcess = onExcess
    }

    package func enter<Result>(_ body: () throws -> Result) rethrows -> Result {
        Self.wasEntered.store(true, ordering: .relaxed)
        return try Self.current.withValue(self, operation: body)
    }

    @inline(__always)
    static var mayExist: Bool { wasEntered.load(ordering: .relaxed) }

    @inline(never)
    static func value(of limit: Limit) -> Int { current.get()?.values[Int(limit.rawValue)] ?? limit.builtIn }

    @inline(never)
    static func noteExcess(of limit: Limit) { if mayExist { current.get()?.onExcess(limit) } }
}

extension Limit {
    /// The built-in value, unless a simulation has shrunk it.
    ///
    /// Never keep it in a `static let`, which would pass one simulation's value to the whole process.
    @inline(__always)
    package var value: Int { LimitScope.mayExist ? LimitScope.value(of: self) : builtIn }

    /// Whether `amount` is at most the limit.
    @inline(__always)
    package func admits(_ amount: Int) -> Bool { admits(amount, under: value) }

    /// Whether `amount` is at most `bound`, which is the limit as a setting has it.
    ///
    /// If so, the call costs only the comparison.
    @inline(__always)
    package func admits(_ amount: Int, under bound: Int) -> Bool {
        if amount <= bound { return true }
        noteMet()
        return false
    }

    /// Whether `amount` is below `bound`, so that there is room for more.
    @inline(__always)
    package func hasRoom(at amount: Int, under bound: Int) -> Bool {
        if amount < bound { return true }
        noteMet()
        return false
    }

    /// Tells a simulation that the limit has taken effect.
    @inline(__always)
    package func noteMet() { LimitScope.noteExcess(of: self) }
}
