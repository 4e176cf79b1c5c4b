import CEpoll
import Glibc
package import KVListening
package import NIOCore

/// Accepts TCP connections, and gives them to the event loops in turn.
///
/// SENDABLE: its variables are used only on the first loop.
package final class SocketListener: @unchecked Sendable {
    /// Called on the stream's event loop; it must open or close the stream.
    package typealias Handler = @Sendable (any ByteStream) -> Void

    /// How many connections are accepted in one turn.
    private static let acceptsMax = 16

    package let address: SocketAddress
    private let descriptor: CInt
    private let sets: [SocketSet]
    private let handler: Handler
    private var policy: AcceptPolicy
    /// Nil if sockets are opened as soon as they are accepted.
    private var order: ConnectionOrder?
    private var nextSet = 0
    private var isClosed = false

    package var eventLoop: any EventLoop { sets[0].eventLoop }

    /// Starts listening; if `port` is 0, the system chooses one.
    ///
    /// With `isPaused`, connections wait in the backlog until `resume`. With `keepsOrder`, a connection is opened only
    /// after the input of those that had closed before it has been read.
    /// - Throws: the system's error if the address cannot be bound.
    package init(
        host: String,
        port: Int,
        on group: any EventLoopGroup,
        keepAliveDelay: Duration,
        policy: AcceptPolicy,
        isPaused: Bool = false,
        keepsOrder: Bool = false,
        handler: @escaping Handler
    ) async throws {
        sets = try await EventLoopFuture.whenAllSucceed(group.makeIterator().map(SocketSet.of), on: group.any()).get()
        let socket = try await SharedSocket(listeningOn: host, port, for: 1, by: sets[0].eventLoop)
        (address, descriptor, self.policy, self.handler) = (socket.address, socket.descriptors[0], policy, handler)
        // One loop serves a closed connection before a new one anyway.
        if keepsOrder, sets.count > 1 { order = ConnectionOrder(sets) { self.handOver($0, hasEnded: $1) } }
        do {
            // Connections inherit these options.
            try setOption(of: descriptor, CInt(IPPROTO_TCP), TCP_NODELAY, to: 1)
            try KeepAlive.start(on: descriptor, after: keepAliveDelay)
            try await eventLoop.submit { [self] in try sets[0].add(self, as: descriptor, for: isPaused ? [] : .readable)
            }.get()
        } catch {
            order = nil
            socket.close()
            throw error
        }
    }

    /// Stops listening; accepted connections stay open.
    ///
    /// Call this before the event loop shuts down.
    package func stop() async {
        // Closing cannot fail.
        try? await eventLoop.submit { self.close() }.get()
    }

    /// Call this on `eventLoop`.
    package func resume() { if !isClosed { sets[0].watch(descriptor, for: .readable) } }

    /// Like `stop`, on `eventLoop`.
    package func close() {
        guard !exchange(&isClosed, with: true) else { return }
        sets[0].close(descriptor)
        order = nil
    }

    func accept() {
        defer { order?.beginRound() }
        for _ in 0..<Self.acceptsMax {
            guard policy.mayAccept(at: address) else { return pause() }
            var peer = sockaddr_storage()
            let accepted = kv_accept(descriptor, &peer)
            guard accepted >= 0 else {
                let error = IOError(errnoCode: errno, reason: "accept")
                if error.errnoCode != EAGAIN, policy.pauses(after: error, at: address) { pause() }
                return
            }
            let connection = (accepted, SocketAddress(stored: peer))
            if let order { order.add(connection) } else { handOver(connection, hasEnded: false) }
        }
    }

    private func handOver(_ accepted: ConnectionOrder.Accepted, hasEnded: Bool) {
        let (socket, peer) = accepted
        guard !hasEnded else {
            // Its input is read here and now, before the next socket is opened.
            let stream = SocketStream(socket, in: sets[0], local: SocketAddress(localEndOf: socket), remote: peer)
            handler(stream)
            return sets[0].serve(stream, [.readable, .inputEnded])
        }
        let set = sets[nextSet]
        nextSet = (nextSet + 1) % sets.count
        set.eventLoop.execute { [handler] in
            handler(SocketStream(socket, in: set, local: SocketAddress(localEndOf: socket), remote: peer))
        }
    }

    private func pause() {
        sets[0].watch(descriptor, for: [])
        eventLoop.scheduleTask(in: AcceptPolicy.pause) { self.resume() }
    }
}

extension SocketAddress {
    fileprivate init?(stored: sockaddr_storage) {
        switch CInt(stored.ss_family) {
        case AF_INET: self.init(withUnsafeBytes(of: stored) { $0.load(as: sockaddr_in.self) })
        case AF_INET6: self.init(withUnsafeBytes(of: stored) { $0.load(as: sockaddr_in6.self) })
        default: return nil
        }
    }

    fileprivate init?(localEndOf socket: CInt) {
        var (stored, size) = (sockaddr_storage(), socklen_t(MemoryLayout<sockaddr_storage>.size))
        _ = withUnsafeMutablePointer(to: &stored) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { getsockname(socket, $0, &size) }
        }
        self.init(stored: stored)
    }
}
