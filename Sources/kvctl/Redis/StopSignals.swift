import Dispatch
import Glibc
import Synchronization

/// Counts SIGINT and SIGTERM instead of letting them end the process.
final class StopSignals: Sendable {
    private let received = Atomic<Int>(0)

    var count: Int { received.load(ordering: .relaxed) }

    func counting<Value>(during body: () -> Value) -> Value {
        let numbers = [SIGINT, SIGTERM]
        let handlers = numbers.map { signal($0, SIG_IGN) }
        let sources = numbers.map { DispatchSource.makeSignalSource(signal: $0, queue: .global()) }
        for source in sources {
            source.setEventHandler { self.received.add(1, ordering: .relaxed) }
            source.resume()
        }
        defer {
            for source in sources { source.cancel() }
            for (number, handler) in zip(numbers, handlers) { signal(number, handler) }
        }
        return body()
    }
}
