extension Sequence where Element: Sendable {
    /// Runs `body` for up to `width` elements at a time; the first error cancels the rest.
    package func forEach(inParallel width: Int, _ body: @escaping @Sendable (Element) async throws -> Void) async throws
    {
        _ = try await map(inParallel: width, body)
    }

    /// Like `forEach(inParallel:_:)`, and returns the results in the order of the elements.
    package func map<Value: Sendable>(
        inParallel width: Int,
        _ body: @escaping @Sendable (Element) async throws -> Value
    ) async throws -> [Value] {
        try await withThrowingTaskGroup(of: (Int, Value).self) { tasks in
            var results: [Value?] = []
            for (position, element) in enumerated() {
                if position >= width, let (done, value) = try await tasks.next() { results[done] = value }
                results.append(nil)
                tasks.addTask { (position, try await body(element)) }
            }
            for try await (done, value) in tasks { results[done] = value }
            return results.compactMap { $0 }
        }
    }
}
