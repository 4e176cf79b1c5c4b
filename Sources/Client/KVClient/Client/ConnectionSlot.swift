import NIOCore
import Synchronization

/// Holds the shared connection to one endpoint, connecting on demand and again after a disconnect.
final class ConnectionSlot: Sendable {
    private struct State {
        var future: EventLoopFuture<RESPConnection>?
        /// Numbers the connection attempts, so that closing an old connection does not discard its replacement.
        var generation = 0
        var isShutDown = false
    }

    let endpoint: Endpoint
    private let options: RESPConnection.Options
    private let group: any EventLoopGroup
    private let state = Mutex(State())

    init(endpoint: Endpoint, options: RESPConnection.Options, group: any EventLoopGroup) {
        self.endpoint = endpoint
        self.options = options
        self.group = group
    }

    var isShutDown: Bool { state.withLock { $0.isShutDown } }

    /// Returns the connection; with `isProven`, pings the node first unless it was checked very recently.
    /// - Throws: `.cannotConnect`, or `.closed` after `shutdown`; the caller's request was not sent.
    func connection(isProven: Bool = false) async throws(ClientError) -> RESPConnection {
        guard let future = current() else { throw .closed }
        do {
            let connection = try await future.get()
            if isProven { try await connection.prove() }
            return connection
        } catch let error as ClientError {
            // The node rejected the credentials, and so would every other node.
            throw error
        } catch {
            throw .cannotConnect("\(endpoint): \(RESPConnection.reason(error))")
        }
    }

    func shutdown() {
        let future = state.withLock { state in
            state.isShutDown = true
            defer { state.future = nil }
            return state.future
        }
        future?.whenSuccess { $0.close() }
    }

    private func current() -> EventLoopFuture<RESPConnection>? {
        // It is safe to start connecting under the lock, because that only posts a task to an event loop. The close
        // callback is registered after unlocking, because it takes the lock and may run immediately.
        let (future, generation, isNew) = state.withLock { state -> (EventLoopFuture<RESPConnection>?, Int, Bool) in
            if state.isShutDown { return (nil, 0, false) }
            if let future = state.future { return (future, state.generation, false) }
            let future = RESPConnection.start(to: endpoint, options: options, on: group)
            state.future = future
            state.generation += 1
            return (future, state.generation, true)
        }
        if isNew, let future {
            future.whenComplete { result in
                switch result {
                case .failure: self.forget(generation)
                case .success(let connection): connection.closeFuture.whenComplete { _ in self.forget(generation) }
                }
            }
        }
        return future
    }

    private func forget(_ generation: Int) {
        state.withLock { state in
            if state.generation == generation { state.future = nil }
        }
    }
}
