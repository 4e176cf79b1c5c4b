import Glibc
import KVClient
import KVTransfer
import NIOCore
import SystemPackage

/// A blocking connection to a Redis server, with or without TLS.
///
/// An import reads only as fast as the cluster writes, so blocking reads are all the flow control that it needs.
final class RedisSocket {
    /// How long a server may stay silent while it dumps a value or replicates.
    ///
    /// This is Redis's default `repl-timeout`; a master pings every 10 seconds.
    static let silenceMax = Duration.seconds(60)
    private static let pollMilliseconds: Int32 = 100
    private static let pieceBytes = 64 << 10

    /// How long the server may stay silent before the connection is considered lost.
    var patience: Duration
    private let endpoint: Endpoint
    private let descriptor: Int32
    private var session: TLSSession?
    /// Called periodically while waiting for input; it can throw to abort the wait.
    private let whileWaiting: () throws -> Void
    private var lastHeard = ContinuousClock.now
    private var hasAnswered = false
    /// The input that `isReadable` has found, and `receive` has not yet returned.
    private var input: [UInt8] = []

    init(_ endpoint: Endpoint, tls: RedisTLS?, timeout: Duration, whileWaiting: @escaping () throws -> Void) throws {
        let connection = try Self.connect(to: endpoint, timeout: timeout)
        (self.endpoint, descriptor, patience) = (endpoint, connection.descriptor, max(timeout, .seconds(5)))
        self.whileWaiting = whileWaiting
        session = try tls?.session(host: endpoint.host, peer: connection.peer)
    }

    deinit { close(descriptor) }

    private static func connect(
        to endpoint: Endpoint,
        timeout: Duration
    ) throws -> (descriptor: Int32, peer: SocketAddress) {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var first: UnsafeMutablePointer<addrinfo>?
        var reason = "the host name does not resolve"
        // SAFETY: the list of addresses is freed only after the loop.
        if getaddrinfo(endpoint.host, String(endpoint.port), &hints, &first) == 0, let first {
            defer { freeaddrinfo(first) }
            for address in sequence(first: first.pointee, next: { $0.ai_next?.pointee }) {
                let descriptor = socket(address.ai_family, address.ai_socktype, address.ai_protocol)
                // On Linux, the timeout for sending also limits connecting.
                setSendTimeout(timeout, of: descriptor)
                if descriptor >= 0, let peer = address.ai_addr, Glibc.connect(descriptor, peer, address.ai_addrlen) == 0
                {
                    setSendTimeout(silenceMax, of: descriptor)
                    var isOn: Int32 = 1
                    setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &isOn, socklen_t(MemoryLayout<Int32>.size))
                    // SAFETY: the family says which structure the address has, and only these two are resolved.
                    let raw = UnsafeRawPointer(peer)
                    if address.ai_family == AF_INET { return (descriptor, .init(raw.load(as: sockaddr_in.self))) }
                    return (descriptor, .init(raw.load(as: sockaddr_in6.self)))
                }
                reason = errno == EINPROGRESS ? "no answer in time" : "\(Errno(rawValue: errno))"
                close(descriptor)
            }
        }
        throw CtlFailure.cannotReach(endpoint, "\(reason); check the address in --from")
    }

    private static func setSendTimeout(_ timeout: Duration, of descriptor: Int32) {
        let (seconds, attoseconds) = timeout.components
        var time = timeval(tv_sec: Int(seconds), tv_usec: Int(attoseconds / 1_000_000_000_000))
        setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &time, socklen_t(MemoryLayout<timeval>.size))
    }

    /// Waits up to 100 ms until one of the sockets has input.
    static func wait(forAny sockets: [RedisSocket]) {
        var requests = sockets.map { pollfd(fd: $0.descriptor, events: Int16(POLLIN), revents: 0) }
        _ = poll(&requests, nfds_t(requests.count), pollMilliseconds)
    }

    func send(_ bytes: [UInt8]) throws {
        session?.write(bytes)
        try transmit(session?.takeOutput() ?? bytes)
    }

    private func transmit(_ bytes: [UInt8]) throws {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL)) }
            guard count >= 0 || errno == EINTR else { throw lost("\(Errno(rawValue: errno))") }
            rest = rest.dropFirst(max(0, count))
        }
    }

    /// Whether `receive` would return without blocking; with `waits`, it first waits up to 100 ms for input.
    func isReadable(waits: Bool) throws -> Bool {
        guard input.isEmpty else { return true }
        var request = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        if poll(&request, 1, waits ? Self.pollMilliseconds : 0) > 0 {
            input = try readPlaintext()
            lastHeard = .now
            if !input.isEmpty { hasAnswered = true }
        }
        guard .now - lastHeard < patience else { throw lost("it sent nothing for \(patience.components.seconds) s") }
        return !input.isEmpty
    }

    /// Restarts the silence timeout.
    func expectReply() { lastHeard = .now }

    /// Blocks until at least one byte has arrived.
    func receive() throws -> [UInt8] {
        while !(try isReadable(waits: true)) { try whileWaiting() }
        return exchange(&input, with: [])
    }

    private func readPlaintext() throws -> [UInt8] {
        let piece: [UInt8]
        do { piece = try SystemPackage.FileDescriptor(rawValue: descriptor).read(atMost: Self.pieceBytes) } catch {
            throw lost("\(error)")
        }
        guard !piece.isEmpty else { throw lost("it closed the connection") }
        guard let session else { return piece }
        let plaintext: [UInt8]
        do { plaintext = try session.decrypt(piece) } catch {
            throw hasAnswered
                ? lost("\(error)")
                : CtlFailure.cannotReach(endpoint, SourceTLS.advice(for: error, plainScheme: "redis"))
        }
        // Ignore a failure, so that the caller still sees the server's last reply. The next read reports the broken
        // connection.
        try? transmit(session.takeOutput())
        return plaintext
    }

    private func lost(_ reason: String) -> CtlFailure {
        guard !hasAnswered else { return .outage("lost Redis at \(endpoint): \(reason)") }
        let remedy =
            session == nil
            ? "if it uses TLS, write rediss:// in --from"
            : "check that this port uses TLS, and whether it needs --from-cert"
        return .cannotReach(endpoint, "\(reason); \(remedy)")
    }
}

extension CtlFailure {
    /// A transient failure of the Redis source, for example during a failover.
    static func outage(_ message: String) -> CtlFailure { CtlFailure(.error, "source_lost", message) }

    fileprivate static func cannotReach(_ endpoint: Endpoint, _ reason: String) -> CtlFailure {
        CtlFailure(.cannotConnect, "cannot_connect", "cannot connect to Redis at \(endpoint): \(reason)")
    }

    /// Whether trying the Redis source again can help.
    var isOutage: Bool { code == "source_lost" || code == "cannot_connect" }
}
