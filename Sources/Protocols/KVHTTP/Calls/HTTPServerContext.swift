import HTTPTypes
import Hummingbird
import KVAccess
import KVBase
import KVEtcd
import KVJSON
import KVRequests
import KVService
import KVTelemetry
import Logging
import NIOCore

/// Routes requests, and converts failures to JSON errors.
struct HTTPServerContext: HTTPResponder {
    typealias Context = HTTPContext

    /// The store; while a request is handled, this is the client's session, which wraps the store and checks
    /// permissions.
    var service: any KeyValueService
    /// Nil if this server never requires a login.
    let authenticator: Authenticator?
    /// Nil if this server cannot change users.
    let users: (any AccessAdministration)?
    /// The current request's user; `default` if login is off.
    var user = "default"
    /// The current request's id.
    var requestID = ""
    /// Whether the current request's client may see operational details.
    var isKnown = true
    /// The audit record of the current request, if it is under `/admin`.
    var adminCall: AdminCall?
    /// Forwards requests to other nodes; nil if forwarding is unavailable.
    var relay: HTTPServer.Relay?
    let admin: (any AdminService)?
    let backup: (any BackupService)?
    let etcd: (any EtcdService)?
    var scheduling: (any BackupScheduling)?
    let operations: (any OperationsService)?
    /// Runs Redis commands; nil if the node serves none.
    var commands: (any CommandRunner)?
    let settings: HTTPSettings
    let registry: MetricRegistry
    let metrics: HTTPMetrics
    let scrapes: ScrapeCache
    let crossOrigin: CrossOrigin
    let browsers: BrowserGuard
    /// The console's logins; nil if this listener serves no console.
    let logins: ConsoleLogins?
    /// The memory budget for request bodies that are being read.
    let bodies: ByteBudget
    let logger: Logger

    /// No response may be cached, because any write can invalidate a value or a 404.
    static let cacheControl = "no-store"

    init(
        _ service: any KeyValueService,
        admin: (any AdminService)? = nil,
        authenticator: Authenticator?,
        users: (any AccessAdministration)?,
        backup: (any BackupService)? = nil,
        operations: (any OperationsService)? = nil,
        _ settings: HTTPSettings,
        _ registry: MetricRegistry,
        _ logger: Logger
    ) {
        self.service = service
        self.authenticator = authenticator
        self.users = users
        self.admin = admin
        self.backup = backup
        etcd = service as? any EtcdService
        self.operations = operations
        self.settings = settings
        self.registry = registry
        self.logger = logger
        metrics = HTTPMetrics(registry)
        crossOrigin = CrossOrigin(settings.crossOrigins)
        browsers = BrowserGuard(settings)
        logins = settings.servesConsole && !settings.servesMetricsOnly ? ConsoleLogins(service.clusterService) : nil
        bodies = ByteBudget(bytesMax: settings.bodyBytesTotalMax, partOf: settings.buffers)
        scrapes = ScrapeCache(registry, lifetime: settings.scrapeLifetime)
    }

    func respond(to request: Request, context: HTTPContext) async throws -> Response {
        let started = NIODeadline.now()
        let requestID = Self.requestID(request)
        var endpoint = Endpoint.unknown
        var response: Response
        do throws(HTTPFailure) {
            response = try await authorized(request, context, requestID, &endpoint)
        } catch {
            metrics.reject(error.code)
            response = failure(error, requestID)
            if request.method == .head { response = Response(status: response.status, headers: response.headers) }
        }
        response.headers[.requestID] = requestID
        response.headers[.cacheControl] = Self.cacheControl
        crossOrigin.mark(&response, to: request)
        browsers.mark(&response, to: request)
        let elapsed = UInt64(max(0, (NIODeadline.now() - started).nanoseconds))
        metrics.record(endpoint, request.method, response.status, nanoseconds: elapsed)
        logIfNotable(request.method, endpoint, response.status, requestID, elapsed)
        return response
    }

    /// Runs the route that matches the request's path and method, and sets `endpoint` for the metrics.
    func route(
        _ request: Request,
        _ context: HTTPContext,
        _ target: Target,
        _ endpoint: inout Endpoint
    ) async throws(HTTPFailure) -> Response {
        let path = target.path
        let method = request.method
        if path.hasPrefix("/v1/kv/") {
            let rest = path.dropFirst("/v1/kv/".count)
            if method == .post, rest.hasSuffix("/increment") {
                endpoint = .increment
                return try await increment(key(rest.dropLast("/increment".count)), request, context, target)
            }
            endpoint = .key
            switch method {
            case .get: return try await get(key(rest), request, target)
            case .head: return try await head(key(rest), request, target)
            case .put: return try await put(key(rest), request, context, target)
            case .delete: return try await delete(key(rest), request, target)
            default: throw notAllowed("GET, HEAD, PUT, DELETE" + (rest.hasSuffix("/increment") ? ", POST" : ""))
            }
        }
        if let response = try await collectionRoute(request, context, target, &endpoint) { return response }
        if let response = try await dataRoute(request, context, target, &endpoint) { return response }
        if let response = try await changeRoute(request, context, target, &endpoint) { return response }
        if let response = try await consoleRoute(request, target, &endpoint) { return response }
        if let response = try await userRoute(request, context, target, &endpoint) { return response }
        if let found = adminEndpoint(path) {
            endpoint = found
            return try await administer(found, request, context, target)
        }
        if let response = try await scheduleRoute(request, context, target, &endpoint) { return response }
        if let response = try await etcdRoute(request, context, target, &endpoint) { return response }
        if let found = backupEndpoint(path) {
            endpoint = found
            return try await backUp(found, method, target)
        }
        if let response = try await operatorRoute(path, method, target, &endpoint) { return response }
        guard let found = Endpoint.allCases.first(where: { $0.rawValue == path && $0 != .unknown }) else {
            let hint = settings.servesConsole ? ConsoleFiles.hint(at: path) : ""
            throw HTTPFailure(.notFound, "not_found", "unknown path '\(path)'; keys are at /v1/kv/{key}\(hint)")
        }
        endpoint = found
        guard method == .get else { throw notAllowed("GET") }
        return try await answer(found, request, target)
    }

    private func answer(
        _ endpoint: Endpoint,
        _ request: Request,
        _ target: Target
    ) async throws(HTTPFailure) -> Response {
        switch endpoint {
        case .scan: return try await scan(target)
        case .status:
            try target.check([])
            return json(.ok, report: await service.status())
        case .digest:
            try target.check([])
            return try await digest()
        case .hot: return try await hotKeys(target)
        case .big: return try await bigKeys(target)
        case .livez: return text(.ok, "ok\n")
        case .readyz, .healthz: return await health()
        case .metrics:
            let format = ExpositionFormat(accept: request.headers[.accept] ?? "")
            return text(.ok, scrapes.text(format), contentType: format.contentType)
        case .overview, .traffic, .events, .browse, .browsedKeyspaces, .browsedValue, .login, .etcd, .etcdImport,
            .key, .increment, .batch, .session, .openapi, .query, .members, .member, .leadership, .stop, .users, .user,
            .shards, .shardMoves, .shardSplits, .groups, .groupRecovery, .authentication, .unknown, .logLevel,
            .slowRequests,
            .snapshots, .snapshot, .clusterState, .changes, .changePage, .retention, .backups, .backupSchedule,
            .console, .commands, .log, .config, .compact, .placement, .placementPlan, .collection, .collectionByQuery:
            throw HTTPFailure(.notFound, "not_found", "unknown path '\(target.path)'")
        }
    }

    /// Percent-decodes a key from the path, exactly once.
    func key(_ raw: Substring) throws(HTTPFailure) -> [UInt8] {
        guard let key = percentDecoded(raw.utf8) else {
            throw .badRequest("invalid percent escape in the key '\(raw)'")
        }
        guard !key.isEmpty else { throw .badRequest("the key is empty") }
        let bytesMax = service.requestLimits.keyBytesMax
        guard service.requestLimits.allows(key: key) else {
            throw .badRequest("the key has \(key.count) bytes; the limit is \(bytesMax)")
        }
        return key
    }

    /// A 405 that lists the allowed methods; GET implies HEAD.
    func notAllowed(_ methods: String) -> HTTPFailure {
        let methods = methods.contains("HEAD") ? methods : methods.replacing("GET", with: "GET, HEAD")
        var failure = HTTPFailure(.methodNotAllowed, "method_not_allowed", "method not allowed; use \(methods)")
        failure.headers.append((.allow, methods.split(separator: ";").first.map(String.init) ?? methods))
        return failure
    }

    // MARK: Responses

    func json(_ status: HTTPResponse.Status, _ text: String) -> Response {
        self.text(status, text + "\n", contentType: "application/json")
    }

    /// Builds a response from a JSON document.
    ///
    /// The document may be large, so its bytes are copied only once.
    func json(_ status: HTTPResponse.Status, _ document: JSONText) -> Response {
        var bytes = ByteBufferAllocator().buffer(capacity: document.utf8.count + 1)
        bytes.writeBytes(document.utf8)
        bytes.writeStaticString("\n")
        return Response(
            status: status,
            headers: [.contentType: "application/json"],
            body: ResponseBody(byteBuffer: bytes)
        )
    }

    func text(
        _ status: HTTPResponse.Status,
        _ text: String,
        contentType: String = "text/plain; charset=utf-8"
    ) -> Response {
        Response(
            status: status,
            headers: [.contentType: contentType],
            body: ResponseBody(byteBuffer: ByteBuffer(string: text))
        )
    }

    func failure(_ failure: HTTPFailure, _ requestID: String) -> Response {
        var response = json(failure.status, failure.json(requestID: requestID))
        for (name, value) in failure.headers { response.headers[name] = value }
        // `LingeringClose` closes the connection after this response.
        if failure.closesConnection { response.headers[.connection] = "close" }
        return response
    }

    /// The client's `X-Request-Id` if it is valid, or else a generated id.
    private static func requestID(_ request: Request) -> String {
        if let given = request.headers[.requestID], RequestID.isOne(given) { return given }
        // The logger's request id is unusable, because a log handler may discard metadata.
        return RequestID.make()
    }
}

extension HTTPField.Name {
    /// `X-Request-Id`, which clients and proxies send to find a request in logs.
    static let requestID = field("x-request-id")

    /// Creates a header name from a constant that must be valid.
    static func field(_ name: String) -> HTTPField.Name {
        guard let name = HTTPField.Name(name) else { preconditionFailure("'\(name)' is not a valid header name") }
        return name
    }
}
