import AsyncHTTPClient
import NIOCore
import NIOPosix
import Synchronization

/// An HTTP client for each host name, and one for all IP addresses.
///
/// AsyncHTTPClient takes no resolver, and SwiftNIO's runs all look-ups of an event loop in one queue. Each name therefore
/// gets a loop of its own, so that a name whose look-ups time out blocks no other. Thread-safe.
final class HTTPClients: Sendable {
    /// The loops are never shut down, because a look-up cannot be cancelled and reports to its loop.
    private static let loops = Mutex<[String: MultiThreadedEventLoopGroup]>([:])

    private let options: HTTPClient.Configuration
    /// The key nil stands for all IP addresses; the dictionary is nil after the shutdown.
    private let clients = Mutex<[String?: HTTPClient]?>([:])

    init(_ options: HTTPClient.Configuration) { self.options = options }

    /// Shuts the clients down, because `HTTPClient` traps if it is released without a shutdown.
    deinit { for client in takeAll() { client.shutdown { _ in } } }

    /// - Throws: `HTTPClientError.alreadyShutdown` after `shutdown`.
    func client(for host: String) throws -> HTTPClient {
        let name = (try? SocketAddress(ipAddress: host, port: 0)) == nil ? host : nil
        return try clients.withLock { clients in
            guard clients != nil else { throw HTTPClientError.alreadyShutdown }
            if let known = clients?[name] { return known }
            let made = HTTPClient(eventLoopGroup: name.map(Self.loop(for:)) ?? .singleton, configuration: options)
            clients?[name] = made
            return made
        }
    }

    func shutdown() async {
        // This fails only if a client is already shut down.
        for client in takeAll() { try? await client.shutdown() }
    }

    private func takeAll() -> [HTTPClient] { clients.withLock { $0.take() }.map { Array($0.values) } ?? [] }

    private static func loop(for name: String) -> MultiThreadedEventLoopGroup {
        loops.withLock { loops in
            let loop = loops[name] ?? MultiThreadedEventLoopGroup(numberOfThreads: 1)
            loops[name] = loop
            return loop
        }
    }
}
