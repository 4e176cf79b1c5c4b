package import KVRequests
package import NIOCore

/// What bounds an HTTP listener.
package struct HTTPSettings: Sendable {
    /// How long a connection may be idle between requests: longer than load balancers keep theirs (60 s, Google's 600 s), or they send a request
    /// on one that closes.
    package var idleTimeout: Duration = .seconds(620)
    /// How long a new connection may say nothing; `idleTimeout` where that is shorter.
    package var silenceTimeout: Duration = .seconds(75)
    /// How long a request that has begun may leave one waiting for the rest of its head, or the next part; `idleTimeout` where that is shorter.
    package var requestTimeout: Duration = .seconds(60)
    /// How long a request's body may take to arrive.
    package var bodyTimeout: Duration = .seconds(30)
    /// Puts TLS on a new connection; nil where clients speak in the clear.
    package var secure: (@Sendable (any Channel) throws -> Void)?
    /// How long a client may leave an answer unread.
    package var writeTimeout: Duration = .seconds(60)
    /// How long a client whose body is refused may go on sending it before the connection is closed: its answer is there already.
    package var lingerTimeout: Duration = .seconds(5)
    /// The origins whose pages may call from a browser; `*` is any.
    package var crossOrigins: [String] = []
    /// The names, besides `localhost`, under which browsers may reach a listener that has neither TLS nor logins.
    package var hostNames: [String] = []
    /// Whether the console and `POST /v1/commands` are served.
    package var servesConsole = true
    /// Whether `GET /put`, `/get` and `/delete` with the key in the query are served, for load tools that can only send GET.
    package var queryRoutes = false
    /// How clients reach the other nodes' listeners for HTTP: `http` or `https`.
    package var scheme = "http"
    /// Whether only metrics and health are served, for a listener of their own.
    package var servesMetricsOnly = false
    /// How many bytes of bodies that are being read there may be, over all connections.
    package var bodyBytesTotalMax = 512 << 20
    /// The memory for buffers that all listeners of the node share; nil if only this listener's limits apply.
    package var buffers: ByteBudget?
    /// The node's memory for replies; nil if replies never wait for memory.
    package var replies: ReplyBudget?
    /// How many connections may be open at once; further ones wait in the listen queue.
    package var connectionsMax = 10_000
    /// From how many nanoseconds on a request is logged as slow, with its id; 0 for never.
    package var slowNanoseconds: UInt64 = 0
    /// For how long the text of a scrape is given again, so that a storm of scrapes costs little.
    package var scrapeLifetime: Duration = .zero
    /// How many keys a page has unless asked for otherwise.
    package var pageLimitDefault = 100
    /// How many keys a page has at most.
    package var pageLimitMax = 10_000

    /// Settings with the defaults.
    package init() {}
}
