import KVListening
package import KVRequests
package import KVService
package import NIOCore

package struct HTTPSettings: Sendable {
    /// How long a connection may be idle between requests.
    ///
    /// This must exceed the idle timeout of load balancers (60 s, or 600 s at Google), or they may reuse a closing
    /// connection.
    package var idleTimeout: Duration {
        get { live.idleTimeout }
        set { live.idleTimeout = newValue }
    }
    /// How long a new connection may stay silent; capped by `idleTimeout`.
    package var silenceTimeout: Duration = .seconds(75)
    /// How long to wait for the rest of a request's head or for its next part; capped by `idleTimeout`.
    package var requestTimeout: Duration = .seconds(60)
    /// How long a request's body may take to arrive; for a string that is uploaded, each MiB of it.
    package var bodyTimeout: Duration {
        get { live.inputTimeout }
        set { live.inputTimeout = newValue }
    }
    /// Adds TLS to a new connection; nil for plaintext.
    package var secure: (@Sendable (any Channel) throws -> Void)?
    /// How long a client may leave an answer unread.
    package var writeTimeout: Duration {
        get { live.writeTimeout }
        set { live.writeTimeout = newValue }
    }
    /// How long a refused body is drained before the connection closes.
    package var lingerTimeout: Duration = .seconds(5)
    /// The origins allowed by CORS; `*` allows all.
    package var crossOrigins: [String] = []
    /// The host names that browsers may use besides `localhost`.
    ///
    /// They are checked only if both TLS and login are off.
    package var hostNames: [String] = []
    /// Whether the console and `POST /v1/commands` are served.
    package var servesConsole = true
    /// This node's conditions for etcd clients, which the console applies to every keyspace.
    package var keyspaceAccess = KeyspaceAccess()
    /// Enables `GET /put`, `/get` and `/delete`, for load tools that can send only GET.
    package var queryRoutes = false
    /// The URL scheme for redirects to other nodes: `http` or `https`.
    package var scheme = "http"
    /// Whether this listener serves only metrics and health checks.
    package var servesMetricsOnly = false
    /// The maximum total size of partly received request bodies over all connections, in bytes.
    package var bodyBytesTotalMax = 512 << 20
    /// The buffer budget shared by all of the node's listeners; nil if only this listener's limits apply.
    package var buffers: ByteBudget?
    /// The node's memory budget for replies; nil if replies never wait for memory.
    package var replies: ReplyBudget?
    /// The maximum number of open connections; further connections wait in the listen queue.
    package var connectionsMax = 10_000
    /// Requests that take at least this long are logged as slow; 0 turns that off.
    package var slowNanoseconds: UInt64 {
        get { live.slowNanoseconds }
        set { live.slowNanoseconds = newValue }
    }
    /// How long the response of `/metrics` is cached, so that frequent scrapes cost little.
    package var scrapeLifetime: Duration = .zero
    /// The number of keys in a page if the request sets no limit.
    package var pageLimitDefault = 100
    /// The maximum number of keys in a page.
    package var pageLimitMax = 10_000
    /// The limits that can change at run time, which all copies of these settings share.
    let live = ListenerLimits(idleTimeout: .seconds(620), inputTimeout: .seconds(30), writeTimeout: .seconds(60))

    package init() {}
}
