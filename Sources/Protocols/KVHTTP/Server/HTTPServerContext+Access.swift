import HTTPTypes
import Hummingbird
import KVAccess
import KVRequests
import KVService
import KVTelemetry
import Logging
import NIOCore

// Authentication and authorization, which precede every route.

extension HTTPServerContext {
    /// These paths need no login, because load balancers have no credentials.
    static let openPaths: Set<String> = ["/livez", "/readyz", "/healthz"]

    /// Runs the request's route with its client's permissions.
    func authorized(
        _ request: Request,
        _ context: HTTPContext,
        _ requestID: String,
        _ endpoint: inout Endpoint
    ) async throws(HTTPFailure) -> Response {
        if let response = crossOrigin.preflight(request) { return response }
        // Access checks use the same parsed path as routing, so that a client cannot bypass them by encoding the URL
        // differently.
        let target = try Target(request.head.path ?? "/")
        let path = String(target.path)
        try browsers.check(request, path: path, isLoginRequired: authenticator?.control.isRequired == true)
        if settings.servesMetricsOnly, path != "/metrics", !Self.openPaths.contains(path) {
            throw HTTPFailure(
                .notFound,
                "not_found",
                "this listener serves only /metrics, /livez, /readyz and /healthz"
            )
        }
        if settings.servesConsole, let file = ConsoleFiles.response(to: request, path: path) {
            endpoint = .console
            return file
        }
        let session = ClientSession(
            service,
            authenticator?.control,
            isForOneRequest: true,
            connection: HTTPConnection(channel: context.channel)
        )
        let (started, method) = (NIODeadline.now(), request.method)
        defer { noteIfSlow(method, endpoint, session, UInt64(max(0, (NIODeadline.now() - started).nanoseconds))) }
        var server = self
        var proven: Principal?
        if let authenticator, authenticator.examines(request.headers[.authorization]) {
            if let credentials = request.headers[.authorization] {
                proven = try await principal(credentials, authenticator, request, context)
                session.begin(as: proven)
            } else if let (user, password) = try await loggedInUser(request, authenticator.control) {
                proven = user
                session.begin(as: user, with: password)
            }
            if session.isLocked {
                guard Self.openPaths.contains(path) else {
                    let hint = settings.servesConsole ? ConsoleFiles.hint(at: path) : ""
                    throw refused(
                        ServiceError(
                            .unauthenticated,
                            "authentication required: send Basic or Bearer credentials\(hint)"
                        ),
                        request
                    )
                }
                server.isKnown = false
            }
        }
        server.service = session
        // Save the user's name now, because this request may delete the user who sent it.
        server.user = session.name
        server.requestID = requestID
        if path.hasPrefix("/admin/") {
            let address = context.channel?.remoteAddress?.ipAddress ?? "?"
            server.adminCall = AdminCall(address: address, principal: proven)
        }
        // A HEAD request is served as a GET without the body. Keys are the exception: they have their own HEAD route,
        // which avoids reading the value.
        let isHead = request.method == .head && !path.hasPrefix("/v1/kv/")
        let request = isHead ? request.asking(.get) : request
        let result: Result<Response, HTTPFailure>
        do throws(HTTPFailure) {
            if server.adminCall != nil, !session.isAdministrator,
                let denial = denial(of: request.method, path, to: server.user, mayBackUp: session.principal?.mayBackUp)
            {
                throw refused(denial, request)
            }
            // Refuse `Content-Range`, because ignoring it would replace the whole value with a fragment (RFC 9110,
            // 14.4).
            if request.method == .put, request.headers[.contentRange] != nil {
                throw .badRequest("Content-Range is not supported: PUT replaces the whole value, so send all of it")
            }
            if let call = server.adminCall {
                result = .success(try await server.routeOrForward(call, request, context, target, &endpoint))
            } else {
                result = .success(try await server.route(request, context, target, &endpoint))
            }
        } catch {
            result = .failure(error)
        }
        server.adminCall?.audit(request, server, result)
        let response = try result.get()
        return isHead ? Response(status: response.status, headers: response.headers) : response
    }

    /// The reason to deny a non-administrator a route under `/admin`; nil if the route is allowed.
    ///
    /// Users may change their own password, unless they have ACL rules, which never grant that right.
    func denial(of method: HTTPRequest.Method, _ path: String, to name: String, mayBackUp: Bool?) -> ServiceError? {
        // Clients may escape the name's `:` and `@`. Decoding only that part of the path keeps an escaped `/` harmless.
        let parts = path.split(separator: "/", omittingEmptySubsequences: false)
        if let named = parts.dropLast().last, path == "\(Endpoint.users.rawValue)/\(named)/password",
            percentDecoded(named.utf8) == Array(name.utf8), authenticator?.control.user(name)?.rules == nil
        {
            return nil
        }
        guard BackupRight.allows(method, path[...]) else {
            return ServiceError(.permissionDenied, "only administrators may use this route")
        }
        let text = "only administrators may use this route, and users after 'kvctl user backup NAME on'"
        return mayBackUp == true ? nil : ServiceError(.permissionDenied, text)
    }

    private func principal(
        _ credentials: String,
        _ authenticator: Authenticator,
        _ request: Request,
        _ context: HTTPContext
    ) async throws(HTTPFailure) -> Principal {
        let address = context.channel?.remoteAddress?.ipAddress ?? "?"
        do throws(ServiceError) {
            return try await authenticator.prove(Credentials(authorization: credentials), from: address)
        } catch {
            let user = authenticator.knownName(inField: credentials)
            logger.notice("authentication failed", metadata: .keys([.address: address, .user: user]))
            throw refused(error, request)
        }
    }

    /// Refuses a request without reading its body.
    private func refused(_ error: ServiceError, _ request: Request) -> HTTPFailure {
        var failure = HTTPFailure(error)
        let length = request.headers[.contentLength].flatMap { Int($0) } ?? 0
        failure.closesConnection = length > 0 || request.headers[.transferEncoding] != nil
        return failure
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
