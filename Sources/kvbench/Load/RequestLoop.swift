import CEpoll
import Glibc

/// One thread of the load generator, which sends one source's requests over several connections.
///
/// Each turn spreads the due requests over the connections that have room, with one `send` each. It then waits for a
/// reply or the next due time, to within microseconds, and passes the replies to the source without copying.
///
/// Latency counts from a request's due time, even if it had to wait for room, which avoids coordinated omission.
/// Requests are never retried.
// SENDABLE: created on one thread, and then used only by the thread that runs the loop until `run` has returned.
final class RequestLoop<Source: RequestSource>: @unchecked Sendable {
    private let source: Source
    private let connections: [LoadConnection]
    private let timeoutNanoseconds: UInt64
    private let set: Int32
    private var turn = 0
    private var pendingCount = 0
    private var lastCheck: UInt64 = 0
    private var lastConnected: UInt64 = 0
    /// Why `run` ended early.
    private(set) var failure: BenchmarkError?
    private static var checkInterval: UInt64 { 5_000_000 }

    /// Spreads the connections over the endpoints, starting at index `offset`.
    init(
        _ source: Source,
        endpoints: [LoadEndpoint],
        offset: Int = 0,
        connections count: Int,
        depth: Int,
        timeoutNanoseconds: UInt64
    ) throws {
        self.source = source
        self.timeoutNanoseconds = timeoutNanoseconds
        set = kv_epoll_create()
        guard set >= 0 else {
            throw BenchmarkError("cannot create an epoll instance: \(String(cString: strerror(errno)))")
        }
        connections = (0..<count).map { LoadConnection(endpoints, startingAt: offset + $0, depth: depth) }
    }

    deinit {
        for connection in connections where connection.descriptor >= 0 { close(connection.descriptor) }
        close(set)
    }

    /// Runs until the source has no more requests, and each request is answered or has timed out.
    ///
    /// With `needsServer`, it fails if no connection has been open for a whole request timeout.
    func run(needsServer: Bool = false) {
        lastConnected = nowNanoseconds()
        var ready = [kv_ready](repeating: kv_ready(), count: 64)
        while failure == nil {
            var now = nowNanoseconds()
            check(now)
            var due = issue(now)
            if due == nil, pendingCount == 0 { return }
            if needsServer, lastCheck > lastConnected + timeoutNanoseconds {
                failure = BenchmarkError("no endpoint accepts connections; start a node, or check --endpoints")
            }
            flush(now)
            now = nowNanoseconds()
            if let next = due, next <= now, !hasRoom { due = .max }
            let waking = min(due ?? .max, lastCheck + Self.checkInterval)
            let found = kv_epoll_wait(set, &ready, 64, Int64(waking > now ? waking - now : 0))
            if found < 0 { failure = BenchmarkError("cannot wait for sockets: \(String(cString: strerror(errno)))") }
            for index in 0..<max(0, Int(found)) { handle(ready[index]) }
        }
    }

    private var hasRoom: Bool { connections.contains { $0.hasRoom } }

    /// Sends the due requests, and returns the next due time.
    private func issue(_ now: UInt64) -> UInt64? {
        var fullInARow = 0
        while let due = source.nextDue(now) {
            guard due <= now, fullInARow < connections.count else { return due }
            let connection = connections[turn]
            turn += 1
            if turn == connections.count { turn = 0 }
            guard connection.hasRoom else {
                fullInARow += 1
                continue
            }
            fullInARow = 0
            let tag = source.issue(into: connection.output, due: due)
            connection.push(IssuedRequest(tag: tag, due: due, sent: now))
            pendingCount += 1
        }
        return nil
    }

    private func flush(_ now: UInt64) {
        for (index, connection) in connections.enumerated() where connection.output.count > 0 {
            guard case .open = connection.state else { continue }
            if !connection.flush(set, tag: UInt64(index)) { drop(connection, .connectionLost, now) }
        }
    }

    /// Handles reconnects and request timeouts.
    private func check(_ now: UInt64) {
        guard now >= lastCheck + Self.checkInterval else { return }
        lastCheck = now
        for (index, connection) in connections.enumerated() {
            if case .open = connection.state { lastConnected = now }
            if let oldest = connection.oldest, now > oldest.sent + timeoutNanoseconds {
                drop(connection, .timedOut, now)
            }
            connection.connect(set, tag: UInt64(index), now: now)
        }
    }

    private func handle(_ event: kv_ready) {
        let connection = connections[Int(event.tag)]
        switch connection.state {
        case .closed: return
        case .connecting:
            guard event.writable != 0 else { return }
            let now = nowNanoseconds()
            if !connection.finishConnecting() || !connection.flush(set, tag: event.tag) {
                drop(connection, .connectionLost, now)
                connection.connect(set, tag: event.tag, now: now)
            }
        case .open:
            if event.readable != 0 { receive(connection, event.tag) }
            if event.writable != 0, case .open = connection.state, !connection.flush(set, tag: event.tag) {
                drop(connection, .connectionLost, nowNanoseconds())
            }
        }
    }

    private func receive(_ connection: LoadConnection, _ tag: UInt64) {
        let outcome = connection.input.read(connection.descriptor)
        let now = nowNanoseconds()
        switch outcome {
        case .wouldBlock: return
        case .ended:
            drop(connection, .connectionLost, now)
            return connection.connect(set, tag: tag, now: now)
        case .moved: break
        }
        var taken = 0
        let bytes = connection.input.bytes
        scanning: while taken < bytes.count {
            switch ReplyScanner.scan(UnsafeRawBufferPointer(rebasing: bytes[taken...])) {
            case .incomplete: break scanning
            case .malformed: return drop(connection, .malformed, now)
            case .reply(let reply, let length):
                guard let request = connection.oldest else { return drop(connection, .malformed, now) }
                taken += length
                switch source.advance(request, reply, into: connection.output) {
                case .awaitsReply: break
                case .continued:
                    _ = connection.pop()
                    connection.push(IssuedRequest(tag: request.tag, due: request.due, sent: now))
                case .finished:
                    _ = connection.pop()
                    pendingCount -= 1
                    source.completed(request, reply, now: now)
                }
            }
        }
        connection.input.consume(taken)
    }

    private func drop(_ connection: LoadConnection, _ failure: RequestFailure, _ now: UInt64) {
        connection.close(now: now)
        while let request = connection.pop() {
            pendingCount -= 1
            source.failed(request, failure, now: now)
        }
    }
}
