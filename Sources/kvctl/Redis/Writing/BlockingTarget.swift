import Dispatch
import KVBase
import KVClient
import KVEnvironment
import Synchronization

/// Reads the kv cluster on behalf of a blocking thread.
struct BlockingTarget {
    let client: KVClient

    /// Runs `body`, and blocks until it returns.
    func wait<Value: Sendable>(_ body: @escaping @Sendable (KVClient) async throws -> Value) throws -> Value {
        let answer = Answer<Value>()
        Task { [client] in
            let result: Result<Value, any Error>
            do { result = .success(try await body(client)) } catch { result = .failure(error) }
            answer.result.withLock { $0 = result }
            answer.arrived.signal()
        }
        answer.arrived.wait()
        return try answer.result.withLock { $0 }.get()
    }

    /// Runs `body` for each input, with up to `concurrencyMax` in flight, and returns the results in order.
    func map<Input: Sendable, Value: Sendable>(
        _ inputs: [Input],
        concurrencyMax: Int,
        _ body: @escaping @Sendable (KVClient, Input) async throws -> Value
    ) throws -> [Value] {
        try wait { client in try await inputs.map(inParallel: concurrencyMax) { try await body(client, $0) } }
    }

    /// Runs a Redis command that changes nothing; returns nil if the cluster refuses it.
    func ask(_ words: [[UInt8]]) throws -> RESPValue? {
        do { return try wait { try await $0.execute(words, isRead: true) } } catch ClientError.rejected { return nil }
    }

    /// Lists the keys of those databases that are in the scope and that the source has, page by page.
    func forEachPage(
        in scope: ImportScope,
        of source: RedisSource,
        keysOnly: Bool,
        _ body: ([ScanPage.Row]) throws -> Void
    ) throws {
        if let database = scope.onlyDatabase, try !source.has(database) {
            let problem = "the source has no database \(database.number)"
            throw CtlFailure.notFound("\(problem); correct or omit the number at the end of --from")
        }
        let query = ScanQuery(prefix: scope.onlyDatabase?.prefix ?? [], keysOnly: keysOnly)
        var cursor: String?
        repeat {
            let page = try wait { [cursor] in try await $0.scan(query, cursor: cursor) }
            try body(page.rows.filter { try scope.covers(stored: $0.key) && source.has(Database(of: $0.key)) })
            cursor = page.cursor
        } while cursor != nil
    }
}

private final class Answer<Value: Sendable>: Sendable {
    let result = Mutex<Result<Value, any Error>>(.failure(CancellationError()))
    let arrived = DispatchSemaphore(value: 0)
}

/// Runs blocking code on a thread of its own.
func onOwnThread<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value {
    await withCheckedContinuation { continuation in
        DispatchQueue.global().async { continuation.resume(returning: body()) }
    }
}
