struct TimedOut: Error {}

/// Cancels `body` and throws `TimedOut` if it takes longer than `limit`.
func withTimeout<Value: Sendable>(
    _ limit: Duration,
    _ body: @escaping @Sendable () async throws -> Value
) async throws -> Value {
    try await withThrowingTaskGroup(of: Value.self) { group in
        group.addTask { try await body() }
        group.addTask {
            try await Task.sleep(for: limit)
            throw TimedOut()
        }
        defer { group.cancelAll() }
        guard let first = try await group.next() else { throw CancellationError() }
        return first
    }
}

/// Runs a clean-up in a task of its own, which the caller's cancellation does not reach, and ignores its failure.
func despiteCancellation(within limit: Duration, _ body: @escaping @Sendable () async throws -> Void) async {
    _ = await Task { try await withTimeout(limit, body) }.result
}
