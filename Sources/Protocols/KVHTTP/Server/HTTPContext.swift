import Hummingbird
import Logging
import NIOCore

/// Hummingbird's per-request context, with the connection's channel.
struct HTTPContext: RequestContext {
    var coreContext: CoreRequestContextStorage
    /// The connection; nil for a forwarded request.
    let channel: (any Channel)?

    init(source: ApplicationRequestContextSource) {
        coreContext = .init(source: source)
        channel = source.channel
    }

    /// The context of a request that another node has forwarded.
    init(logger: Logger) {
        struct Forwarded: RequestContextSource {
            let logger: Logger
        }
        coreContext = .init(source: Forwarded(logger: logger))
        channel = nil
    }
}
