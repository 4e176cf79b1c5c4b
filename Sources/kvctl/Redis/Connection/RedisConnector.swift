import KVBase
import KVClient

/// Opens connections to the servers of a Redis source.
struct RedisConnector {
    /// What `--from` and the options `--from-…` say.
    struct Settings: Sendable {
        var address: RedisAddress
        var tls: RedisTLS?
        /// The name under which sentinels know the master.
        var masterName: String?
        /// The login for sentinels, if it differs from the one in `address`.
        var sentinelLogin: RedisLogin?
        var timeout: Duration
    }

    let settings: Settings
    /// Called periodically while a connection waits; it can throw to abort the wait.
    let whileWaiting: () throws -> Void

    /// Connects without logging in.
    func open(_ endpoint: Endpoint) throws -> RedisLink {
        let socket = try RedisSocket(endpoint, tls: settings.tls, timeout: settings.timeout, whileWaiting: whileWaiting)
        let link = RedisLink(endpoint, socket)
        link.soleDatabase = UInt64(settings.address.database?.number ?? 0)
        return link
    }

    /// Connects and logs in.
    func link(to endpoint: Endpoint) throws -> RedisLink {
        let link = try open(endpoint)
        try link.logIn(settings.address.login)
        return link
    }
}

/// Keeps one open connection to each server.
final class RedisLinks {
    private let connect: (Endpoint) throws -> RedisLink
    private var links: [Endpoint: RedisLink] = [:]

    init(connect: @escaping (Endpoint) throws -> RedisLink) { self.connect = connect }

    /// Lends a connection to `body`, and closes it if `body` throws, because replies may then be unread.
    func using<Value>(_ endpoint: Endpoint, _ body: (RedisLink) throws -> Value) throws -> Value {
        let link = try take(endpoint)
        let value = try body(link)
        keep(link)
        return value
    }

    /// Removes a connection from the pool, or opens one, and gives it to the caller.
    func take(_ endpoint: Endpoint) throws -> RedisLink {
        guard let link = links.removeValue(forKey: endpoint) else { return try connect(endpoint) }
        // A server closes idle connections. Replace such a connection silently.
        link.socket.expectReply()
        return (try? link.hasInput(waits: false)) == false ? link : try connect(endpoint)
    }

    func keep(_ link: RedisLink) { links[link.endpoint] = link }
}
