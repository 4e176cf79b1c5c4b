import Foundation
import Synchronization

/// Background clients that write and read their own keys through the given nodes, and record every failure.
final class Load: Sendable {
    private struct State {
        var ports: [Int]
        var isStopped = false
        var requests = 0
        var failures: [String] = []
        /// The expected value of each key.
        var written: [String: String] = [:]
    }

    private let state: Mutex<State>
    private let ended = DispatchSemaphore(value: 0)
    private let clients: Int

    /// Starts the clients immediately.
    init(clients: Int = 4, ports: [Int]) {
        self.clients = clients
        state = Mutex(State(ports: ports))
        for client in 0..<clients { Thread.detachNewThread { self.run(client) } }
    }

    /// Switches the clients to these ports, starting with their next request.
    func move(to ports: [Int]) {
        state.withLock { $0.ports = ports }
        // Wait until the requests to the previous nodes have finished.
        let before = requests
        _ = Poll.until(20) { requests >= before + clients * 4 }
    }

    var requests: Int { state.withLock { $0.requests } }
    var failures: [String] { state.withLock { $0.failures } }

    /// Stops the clients, and returns the expected value of each key.
    func stop() -> [String: String] {
        state.withLock { $0.isStopped = true }
        for _ in 0..<clients { ended.wait() }
        return state.withLock { $0.written }
    }

    private func run(_ client: Int) {
        defer { ended.signal() }
        var connection: (port: Int, open: RESPConnection)?
        var number = 0
        while true {
            let (ports, isStopped) = state.withLock { ($0.ports, $0.isStopped) }
            if isStopped { return }
            let port = ports[(client + number / 16) % ports.count]
            number += 1
            let (key, value) = ("load-\(client)-\(number % 64)", "\(number)")
            do {
                if connection?.port != port { connection = (port, try RESPConnection(port: port, within: 10)) }
                guard let open = connection?.open else { continue }
                let isRead = number.isMultiple(of: 3)
                let answer = try isRead ? open.ask("GET", key) : open.ask("SET", key, value)
                let expected = state.withLock { $0.written[key] }
                let isRight = isRead ? answer == (expected.map { .text($0) } ?? .none) : answer == .ok
                state.withLock { state in
                    state.requests += 1
                    if !isRight { state.failures.append("\(isRead ? "GET" : "SET") \(key) at \(port): \(answer)") }
                    if !isRead, isRight { state.written[key] = value }
                }
            } catch {
                connection = nil
                state.withLock { $0.failures.append("\(key) at \(port): \(error)") }
                usleep(20_000)
            }
        }
    }
}
