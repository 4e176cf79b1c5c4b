import Dispatch
import Synchronization

/// Runs async code from a synchronous test, blocking the test's thread.
func waiting(_ body: @escaping @Sendable () async throws -> Void) throws {
    let outcome = Outcome()
    Task {
        do {
            try await body()
            outcome.set(.success(()))
        } catch {
            outcome.set(.failure(error))
        }
    }
    try outcome.wait()
}

private final class Outcome: Sendable {
    private let result = Mutex<Result<Void, any Error>?>(nil)
    private let ended = DispatchSemaphore(value: 0)

    func set(_ result: Result<Void, any Error>) {
        self.result.withLock { $0 = result }
        ended.signal()
    }

    func wait() throws {
        ended.wait()
        try result.withLock { $0 }?.get()
    }
}
