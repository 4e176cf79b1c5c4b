import KVEnvironment
import Synchronization

/// The file operations on a node's table disk; workers record them, and the home scheduler samples them.
package final class DiskActivity: Sendable {
    /// Finds an operation that does not end, without a clock reading or a lock per operation.
    ///
    /// Each operation joins the current generation. A new generation begins only when the previous one has no open
    /// operation left, so two counters are enough.
    package final class OpenOperations: Sendable {
        private let generation = Atomic<UInt64>(0)
        private let evenCount = Atomic(0)
        private let oddCount = Atomic(0)

        /// Returns the generation to pass to `end`.
        package func begin() -> UInt64 {
            let current = generation.load(ordering: .relaxed)
            _ = add(1, to: current)
            return current
        }

        package func end(_ generation: UInt64) { _ = add(-1, to: generation) }

        func during<Value>(_ operation: @autoclosure () -> Value) -> Value {
            let generation = begin()
            defer { end(generation) }
            return operation()
        }

        /// Returns the oldest generation with an open operation, if any; only one thread may call it.
        func sample() -> UInt64? {
            let current = generation.load(ordering: .relaxed)
            if add(0, to: current &- 1) > 0 { return current &- 1 }
            guard add(0, to: current) > 0 else { return nil }
            generation.store(current + 1, ordering: .relaxed)
            return current
        }

        private func add(_ count: Int, to generation: UInt64) -> Int {
            generation.isMultiple(of: 2)
                ? evenCount.add(count, ordering: .relaxed).newValue : oddCount.add(count, ordering: .relaxed).newValue
        }
    }

    package let reads = OpenOperations()
    /// Writes and syncs, and the operations on names and sizes, since those can block a flush too.
    package let writes = OpenOperations()
    private let syncs = Atomic<UInt64>(0)
    private let readErrors = Atomic<UInt64>(0)

    package init() {}

    var readErrorCount: UInt64 { readErrors.load(ordering: .relaxed) }

    /// Returns the operations' part of a sample.
    ///
    /// A completed sync shows that a long write is only slow. Other completed operations prove nothing, because the
    /// page cache may have served them.
    func sample() -> DiskHealth.Sample {
        DiskHealth.Sample(
            read: reads.sample(),
            write: writes.sample().map { $0 &+ syncs.load(ordering: .relaxed) },
            readErrorCount: readErrorCount
        )
    }

    func reading<Value>(_ operation: @autoclosure () throws(FileError) -> Value) throws(FileError) -> Value {
        let generation = reads.begin()
        defer { reads.end(generation) }
        do { return try operation() } catch {
            if error.reason == .inputOutput { readErrors.add(1, ordering: .relaxed) }
            throw error
        }
    }

    func writing<Value>(_ operation: @autoclosure () throws(FileError) -> Value) throws(FileError) -> Value {
        let generation = writes.begin()
        defer { writes.end(generation) }
        return try operation()
    }

    func syncing(_ operation: @autoclosure () throws(FileError) -> Void) throws(FileError) {
        try writing(operation())
        syncs.add(1, ordering: .relaxed)
    }
}
