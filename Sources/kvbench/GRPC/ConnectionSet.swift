import CEpoll
import Glibc

/// Waits for several connections, which are known by their index.
final class ConnectionSet {
    private static let waitNanoseconds = 100_000_000

    private let connections: [MethodConnection]
    private let set = kv_epoll_create()
    private var ready = [kv_ready](repeating: kv_ready(), count: 64)
    private var awaitsRoom: [Bool]

    init(_ connections: [MethodConnection]) throws {
        self.connections = connections
        awaitsRoom = connections.map { _ in true }
        try check(set, "create an epoll instance")
        for index in connections.indices { try watch(index, isNew: true) }
    }

    deinit { close(set) }

    /// Waits briefly, and calls `body` for each connection that can be read or written.
    func wait(_ body: (_ index: Int, _ now: UInt64) throws -> Void) throws {
        let found = kv_epoll_wait(set, &ready, 64, .init(Self.waitNanoseconds))
        try check(found, "wait for sockets")
        let now = nowNanoseconds()
        for index in 0..<Int(found) { try body(Int(ready[index].tag), now) }
    }

    func flush(_ index: Int) throws {
        let isBlocked = try !connections[index].flush()
        guard isBlocked != awaitsRoom[index] else { return }
        awaitsRoom[index] = isBlocked
        try watch(index, isNew: false)
    }

    private func watch(_ index: Int, isNew: Bool) throws {
        let descriptor = connections[index].descriptor
        let result = kv_epoll_watch(set, descriptor, UInt64(index), isNew ? 1 : 0, awaitsRoom[index] ? 1 : 0)
        try check(result, "watch a socket")
    }

    private func check(_ result: Int32, _ action: String) throws {
        guard result >= 0 else { throw BenchmarkError("cannot \(action): \(String(cString: strerror(errno)))") }
    }
}
