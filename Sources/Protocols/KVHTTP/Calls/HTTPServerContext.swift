import HTTPTypes
import KVAccess
import KVRequests
import KVService
import KVTelemetry
import Logging

/// The objects that all connections and requests of a listener share.
final class HTTPServerContext: Sendable {
    /// The store, without permission checks.
    let service: any KeyValueService
    /// Nil if this server never requires a login.
    let authenticator: Authenticator?
    /// Runs Redis commands; nil if the node serves none.
    let commands: (any CommandRunner)?
    let plugin: (any HTTPPlugin)?
    let settings: HTTPSettings
    let registry: MetricRegistry
    let metrics: HTTPMetrics
    let scrapes: ScrapeCache
    let crossOrigin: CrossOrigin
    /// The memory budget for request bodies that are being read.
    let bodies: ByteBudget
    let openedStrings = OpenedStrings()
    let logger: Logger

    init(
        _ service: any KeyValueService,
        authenticator: Authenticator?,
        commands: (any CommandRunner)? = nil,
        plugin: (any HTTPPlugin)? = nil,
        _ settings: HTTPSettings,
        _ registry: MetricRegistry,
        _ logger: Logger
    ) {
        self.service = service
        self.authenticator = authenticator
        self.commands = commands
        self.plugin = plugin
        self.settings = settings
        self.registry = registry
        self.logger = logger
        metrics = HTTPMetrics(registry)
        crossOrigin = CrossOrigin(settings.crossOrigins)
        bodies = ByteBudget(bytesMax: settings.bodyBytesTotalMax, partOf: settings.buffers)
        scrapes = ScrapeCache(registry, lifetime: settings.scrapeLifetime)
    }

    /// Adds a data request to the slow log if the request was slow.
    ///
    /// Requests to `/v1/commands` are skipped, because that route reports each command separately.
    func noteIfSlow(
        _ method: HTTPRequest.Method,
        _ endpoint: Endpoint,
        _ session: ClientSession,
        _ nanoseconds: UInt64,
        key: @autoclosure () -> KeyStart? = nil
    ) {
        guard settings.slowNanoseconds > 0, nanoseconds >= settings.slowNanoseconds else { return }
        switch endpoint {
        case .key, .increment, .append, .scan, .collection, .collectionByQuery, .batch, .session, .query:
            session.noteSlow(.http, "\(method) \(endpoint.label)", key: key(), nanoseconds: nanoseconds)
        default: break
        }
    }

    /// Records why a response ended before its length, since the client cannot be told.
    func noteCutShort(_ requestID: String, by error: ServiceError) {
        metrics.reject(error.code.rawValue)
        guard settings.live.slowLines.admit() else { return }
        var metadata = Logger.Metadata.keys([.requestID: requestID])
        metadata["error"] = "\(error.message)"
        logger.notice("a long value was not sent to its end", metadata: metadata)
    }

    /// Logs slow requests and internal errors with their request id.
    func logIfNotable(
        _ method: HTTPRequest.Method,
        _ endpoint: Endpoint,
        _ status: HTTPResponse.Status,
        _ requestID: String,
        _ nanoseconds: UInt64
    ) {
        let isLong = settings.slowNanoseconds > 0 && nanoseconds >= settings.slowNanoseconds
        // A stream and a long poll are slow on purpose.
        let isSlow = isLong && endpoint != .changes && endpoint != .changePage
        let isBroken = status.code == 500
        guard isBroken || logger.logLevel <= .debug || isSlow && settings.live.slowLines.admit() else { return }
        var metadata = Logger.Metadata.keys([.requestID: requestID])
        metadata["method"] = "\(method)"
        metadata["endpoint"] = "\(endpoint.label)"
        metadata["status"] = "\(status.code)"
        metadata["total_us"] = "\(nanoseconds / 1_000)"
        if isBroken {
            logger.error("request failed", metadata: metadata)
        } else if isSlow {
            logger.notice("slow HTTP request", metadata: metadata)
        } else {
            logger.debug("request", metadata: metadata)
        }
    }
}
