import Glibc
import KVClient
import SystemPackage

/// A blocking TCP connection to the Redis server that is imported.
///
/// An import reads only as fast as the cluster writes, so blocking reads are all the flow control that it needs.
final class RedisSocket {
    /// How long the server may stay silent before the connection is considered lost.
    ///
    /// This is Redis's default `repl-timeout`; a master pings every 10 seconds.
    private static let silenceMax = Duration.seconds(60)
    private static let pollMilliseconds: Int32 = 100
    private static let pieceBytes = 64 << 10

    private let endpoint: Endpoint
    private let descriptor: Int32
    /// Called periodically while waiting for input; it can throw to abort the wait.
    private let whileWaiting: () throws -> Void
    private var lastHeard = ContinuousClock.now

    init(_ endpoint: Endpoint, timeout: Duration, whileWaiting: @escaping () throws -> Void) throws {
        self.endpoint = endpoint
        self.whileWaiting = whileWaiting
        descriptor = try Self.connect(to: endpoint, timeout: timeout)
    }

    deinit { close(descriptor) }

    private static func connect(to endpoint: Endpoint, timeout: Duration) throws -> Int32 {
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
                if descriptor >= 0, Glibc.connect(descriptor, address.ai_addr, address.ai_addrlen) == 0 {
                    setSendTimeout(silenceMax, of: descriptor)
                    var isOn: Int32 = 1
                    setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &isOn, socklen_t(MemoryLayout<Int32>.size))
                    return descriptor
                }
                reason = errno == EINPROGRESS ? "no answer in time" : "\(Errno(rawValue: errno))"
                close(descriptor)
            }
        }
        let message = "cannot connect to Redis at \(endpoint): \(reason); check the address in --from"
        throw CtlFailure(.cannotConnect, "cannot_connect", message)
    }

    private static func setSendTimeout(_ timeout: Duration, of descriptor: Int32) {
        let (seconds, attoseconds) = timeout.components
        var time = timeval(tv_sec: Int(seconds), tv_usec: Int(attoseconds / 1_000_000_000_000))
        setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &time, socklen_t(MemoryLayout<timeval>.size))
    }

    func send(_ bytes: [UInt8]) throws {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL)) }
            guard count >= 0 || errno == EINTR else { throw lost("\(Errno(rawValue: errno))") }
            rest = rest.dropFirst(max(0, count))
        }
    }

    /// Whether `receive` would return without blocking; with `waits`, it first waits up to 100 ms for input.
    func isReadable(waits: Bool) throws -> Bool {
        var request = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        if poll(&request, 1, waits ? Self.pollMilliseconds : 0) > 0 { return true }
        guard .now - lastHeard < Self.silenceMax else { throw lost("it sent nothing for 60 s") }
        return false
    }

    /// Restarts the silence timeout.
    func expectReply() { lastHeard = .now }

    /// Blocks until at least one byte has arrived.
    func receive() throws -> [UInt8] {
        while !(try isReadable(waits: true)) { try whileWaiting() }
        let piece: [UInt8]
        do { piece = try FileDescriptor(rawValue: descriptor).read(atMost: Self.pieceBytes) } catch {
            throw lost("\(error)")
        }
        guard !piece.isEmpty else { throw lost("it closed the connection") }
        lastHeard = .now
        return piece
    }

    private func lost(_ reason: String) -> CtlFailure {
        let remedy = "look for the cause in its log, such as client-output-buffer-limit, then import again"
        return CtlFailure(.error, "source_lost", "lost Redis at \(endpoint): \(reason); \(remedy)")
    }
}
