import HTTPTypes
import Hummingbird
import KVAccess
import KVRequests
import KVService
import KVTelemetry
import Logging
import NIOCore

/// Answers the requests outside the fast path: authenticates the client, runs the route, and records the outcome.
struct Responder: HTTPResponder {
    /// Hummingbird's per-request context, with the connection's channel.
    struct Context: RequestContext {
        var coreContext: CoreRequestContextStorage
        let channel: any Channel

        init(source: ApplicationRequestContextSource) {
            (coreContext, channel) = (.init(source: source), source.channel)
        }
    }

    private let server: HTTPServerContext
    private let browsers: BrowserGuard

    init(_ server: HTTPServerContext) { (self.server, browsers) = (server, BrowserGuard(server.settings)) }

    func respond(to request: Request, context: Context) async throws -> Response {
        let started = NIODeadline.now()
        let request = request.withoutIgnoredHeaders
        let requestID = Self.requestID(request)
        var endpoint = Endpoint.unknown
        var response: Response
        do throws(HTTPFailure) {
            response = try await answer(request, on: context.channel, requestID, &endpoint)
        } catch {
            server.metrics.reject(error.code)
            response = Response(error, requestID: requestID)
            if request.method == .head { response = response.withoutBody }
        }
        response.headers[.requestID] = requestID
        response.headers[.cacheControl] = HTTPResponse.cacheControl
        server.crossOrigin.mark(&response, to: request)
        browsers.mark(&response, to: request)
        let elapsed = Self.nanoseconds(since: started)
        server.metrics.record(endpoint, request.method, response.status, nanoseconds: elapsed)
        server.logIfNotable(request.method, endpoint, response.status, requestID, elapsed)
        return response
    }

    private func answer(
        _ request: Request,
        on channel: any Channel,
        _ requestID: String,
        _ endpoint: inout Endpoint
    ) async throws(HTTPFailure) -> Response {
        // Take it before anything can fail, so that it is never left for a later request.
        let opened = server.openedStrings.take(for: channel)
        if let response = server.crossOrigin.preflight(request) { return response }
        // Access checks use the same parsed path as routing, so that a client cannot bypass them by encoding the URL
        // differently.
        let target = try Target(request.head.path ?? "/")
        let (path, control) = (String(target.path), server.authenticator?.control)
        try browsers.check(request, path: path, isLoginRequired: control?.isRequired == true)
        if server.settings.servesMetricsOnly, path != "/metrics", !Endpoint.openPaths.contains(path) {
            throw .notFound("this listener serves only /metrics, /livez, /readyz and /healthz")
        }
        if let file = server.plugin?.file(for: request, path: path) {
            endpoint = .console
            return file
        }
        let connection = HTTPConnection(channel: channel)
        let session = ClientSession(server.service, control, isForOneRequest: true, connection: connection)
        let started = NIODeadline.now()
        defer { server.noteIfSlow(request.method, endpoint, session, Self.nanoseconds(since: started)) }
        // A HEAD request is served as a GET without the body. Keys are the exception: they have their own HEAD route,
        // which avoids reading the value.
        let isHead = request.method == .head && !path.hasPrefix("/v1/kv/")
        // HAProxy's health check sends OPTIONS by default.
        let isProbe = request.method == .options && Endpoint.openPaths.contains(path)
        let routed = isHead || isProbe ? request.asking(.get) : request
        var call = HTTPCall(server: server, request: routed, target: target, requestID: requestID, channel: channel)
        call.opened = opened
        try await logIn(&call, session, path: path)
        let response: Response
        if let plugin = server.plugin, path.hasPrefix("/admin/") {
            response = try await plugin.administer(call, &endpoint)
        } else {
            try call.refuseFragment()
            response = try await call.route(&endpoint)
        }
        return isHead ? response.withoutBody : response
    }

    /// Gives the call its session, with the permissions of the request's credentials or cookie.
    private func logIn(_ call: inout HTTPCall, _ session: ClientSession, path: String) async throws(HTTPFailure) {
        let credentials = call.request.headers[.authorization]
        if let authenticator = server.authenticator, authenticator.examines(credentials) {
            if let credentials {
                call.proven = try await principal(credentials, authenticator, call)
                session.begin(as: call.proven)
            } else if let (user, password) = try await server.plugin?.loggedInUser(call.request, authenticator.control)
            {
                call.proven = user
                session.begin(as: user, with: password)
            }
            call.isKnown = !session.isLocked
            guard call.isKnown || Endpoint.openPaths.contains(path) else {
                let hint = server.plugin?.hint(at: path) ?? ""
                let text = "authentication required: send Basic or Bearer credentials\(hint)"
                throw HTTPFailure(ServiceError(.unauthenticated, text), leavingUnread: call.request)
            }
        }
        // Save the user's name now, because this request may delete the user who sent it.
        (call.session, call.user) = (session, session.name)
    }

    private func principal(
        _ credentials: String,
        _ authenticator: Authenticator,
        _ call: HTTPCall
    ) async throws(HTTPFailure) -> Principal {
        let address = call.address
        do throws(ServiceError) {
            return try await authenticator.prove(Credentials(authorization: credentials), from: address)
        } catch {
            let user = authenticator.knownName(inField: credentials)
            server.logger.notice("authentication failed", metadata: .keys([.address: address, .user: user]))
            throw HTTPFailure(error, leavingUnread: call.request)
        }
    }

    /// The client's `X-Request-Id` if it is valid, or else a generated id.
    private static func requestID(_ request: Request) -> String {
        if let given = request.headers[.requestID], RequestID.isOne(given) { return given }
        // The logger's request id is unusable, because a log handler may discard metadata.
        return RequestID.make()
    }

    private static func nanoseconds(since start: NIODeadline) -> UInt64 {
        UInt64(max(0, (NIODeadline.now() - start).nanoseconds))
    }
}

extension Request {
    /// A copy of the request with another method.
    fileprivate func asking(_ method: HTTPRequest.Method) -> Request {
        var head = head
        head.method = method
        return Request(head: head, body: body)
    }
}
