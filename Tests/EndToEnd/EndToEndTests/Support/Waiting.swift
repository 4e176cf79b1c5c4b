import Dispatch
import Synchronization

/// Runs what awaits, from a test that does not, which keeps its thread meanwhile.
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

/// How it ended.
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
