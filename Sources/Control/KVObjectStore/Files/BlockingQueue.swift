import Dispatch
import Synchronization

/// Runs the file calls of one operation in order, outside Swift's cooperative threads.
///
/// A call on a dead NFS server can block for hours and cannot be interrupted. The caller therefore stops waiting after a
/// timeout, and the call ends whenever it can.
struct BlockingQueue: Sendable {
    /// The limit on timed-out calls that are still running for one path.
    ///
    /// Each holds a thread, so at this limit further calls for the path fail without being started.
    static let abandonedMax = 8
    private static let abandoned = Mutex<[String: Int]>([:])

    private let path: String
    private let timeout: Duration
    // Unlike the global queues, a serial queue gets a thread even if all cores are busy.
    private let queue = DispatchQueue(label: "kv.object-files")

    init(for path: String, timeout: Duration = .seconds(60)) {
        self.path = path
        self.timeout = timeout
    }

    func run<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws(ObjectStoreError) -> Value {
        if Task.isCancelled { throw .cancelled }
        let failure = ObjectStoreError(
            .unavailable,
            "\(path) did not answer within \(timeout); check the disk or the file server"
        )
        guard Self.abandoned.withLock({ $0[path, default: 0] < Self.abandonedMax }) else { throw failure }
        let (results, continuation) = AsyncStream.makeStream(of: Result<Value, ObjectStoreError>.self)
        queue.async {
            continuation.yield(Result(catching: body).mapError(ObjectStoreError.init))
        }
        let result = try? await withTimeout(timeout) { await results.first { _ in true } }
        if let result { return try result.get() }
        Self.abandoned.withLock { $0[path, default: 0] += 1 }
        queue.async { [path] in Self.abandoned.withLock { $0[path] = $0[path].flatMap { $0 > 1 ? $0 - 1 : nil } } }
        throw Task.isCancelled ? .cancelled : failure
    }

    /// Runs `body` after all earlier calls, even if the task is cancelled, and waits for it only briefly.
    func cleanUp(_ body: @escaping @Sendable () -> Void) async {
        let (done, continuation) = AsyncStream.makeStream(of: Void.self)
        queue.async {
            body()
            continuation.finish()
        }
        await despiteCancellation(within: min(timeout, .seconds(2))) { for await _ in done {} }
    }
}
