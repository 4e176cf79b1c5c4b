import Dispatch
import Glibc
import Synchronization

/// Counts SIGINT and SIGTERM instead of letting them end the process.
final class StopSignals: Sendable {
    private let received = Atomic<Int>(0)

    var count: Int { received.load(ordering: .relaxed) }

    func counting<Value>(during body: () -> Value) -> Value {
        let restore = install()
        defer { restore() }
        return body()
    }

    /// Runs `body` while counting signals.
    ///
    /// If `shouldStop` returns true, `body` is cancelled and any error that it throws is ignored.
    func run(
        cancellingIf shouldStop: @escaping @Sendable () async -> Bool,
        _ body: @escaping @Sendable () async throws -> Void
    ) async throws {
        let restore = install()
        defer { restore() }
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask(operation: body)
            group.addTask { while await !shouldStop() { try await Task.sleep(for: .milliseconds(50)) } }
            defer { group.cancelAll() }
            try await group.next()
        }
    }

    /// Starts counting SIGINT and SIGTERM signals, and returns a function that restores the previous handlers.
    private func install() -> () -> Void {
        let numbers = [SIGINT, SIGTERM]
        let handlers = numbers.map { signal($0, SIG_IGN) }
        let sources = numbers.map { DispatchSource.makeSignalSource(signal: $0, queue: .global()) }
        for source in sources {
            source.setEventHandler { self.received.add(1, ordering: .relaxed) }
            source.resume()
        }
        return {
            for source in sources { source.cancel() }
            for (number, handler) in zip(numbers, handlers) { signal(number, handler) }
        }
    }
}
