import COpenAPI
import HTTPTypes
package import Hummingbird
import KVJSON
import KVService
import KVTelemetry

extension HTTPCall {
    /// The routes whose paths are fixed.
    static let routes = [
        Route(.get, "/v1/kv") { try await $0.scan() },
        Route(.get, "/v1/collections") { try await $0.readCollectionByQuery() },
        Route(.post, "/v1/batch") { try await $0.batch() },
        Route(.post, "/v1/commands") { try await $0.runCommands() },
        Route(.post, "/v1/session") { try await $0.openSession() },
        Route(.get, "/v1/changes") { try await $0.streamChanges() },
        Route(.get, "/v1/changes/page") { try await $0.pollChanges() },
        Route(.get, "/livez") { _ in .text("ok\n") },
        Route(.get, "/readyz") { await $0.health() },
        Route(.get, "/healthz") { await $0.health() },
        Route(.get, "/status") { call in
            try call.target.check([])
            return .json(report: await call.service.status())
        },
        Route(.get, "/metrics") { call in
            let format = ExpositionFormat(accept: call.request.headers[.accept] ?? "")
            return .text(call.server.scrapes.text(format), contentType: format.contentType)
        },
        Route(.get, "/openapi.json") { call in
            try call.target.check([])
            return .text(String(cString: kv_openapi_json()), contentType: "application/json")
        },
    ]

    /// Runs the route that matches the request's path and method, and sets `endpoint` for the metrics.
    package func route(_ endpoint: inout Endpoint) async throws(HTTPFailure) -> Response {
        if let rest = path(below: "/v1/kv/") {
            if request.method == .post, rest.hasSuffix("/append") {
                endpoint = .append
                return try await append(key(rest.dropLast("/append".count)))
            }
            let increments = request.method == .post && rest.hasSuffix("/increment")
            endpoint = increments ? .increment : .key
            return try await increments ? increment(key(rest.dropLast("/increment".count))) : answerKey(at: rest)
        }
        if let rest = path(below: "/v1/collections/") {
            endpoint = .collection
            return try await answerCollection(at: rest)
        }
        if let rest = path(below: "/v1/session/") {
            endpoint = .session
            return try await answerSession(at: rest)
        }
        if settings.queryRoutes, ["/put", "/get", "/delete"].contains(target.path) {
            endpoint = .query
            return try await query()
        }
        return try await runFixedRoute(&endpoint)
    }

    private func path(below prefix: String) -> Substring? {
        target.path.hasPrefix(prefix) ? target.path.dropFirst(prefix.count) : nil
    }

    private func runFixedRoute(_ endpoint: inout Endpoint) async throws(HTTPFailure) -> Response {
        let path = String(target.path)
        let found = Self.routes.filter { $0.path == path } + (server.plugin?.routes ?? []).filter { $0.path == path }
        guard !found.isEmpty else {
            throw .notFound("unknown path '\(path)'; keys are at /v1/kv/{key}\(server.plugin?.hint(at: path) ?? "")")
        }
        endpoint = Endpoint(path)
        guard let route = found.first(where: { $0.method == request.method }) else {
            throw .notAllowed(found.map(\.method.rawValue).joined(separator: ", "))
        }
        do { return try await route.answer(self) } catch { throw HTTPFailure(thrown: error) }
    }

    /// Responds with 200 if the node is ready, or with 503 and the reasons.
    private func health() async -> Response {
        let status = await service.status()
        var response = Response.json(status.isReady ? .ok : .serviceUnavailable) {
            $0.field("ready", status.isReady)
            $0.field("alarms", strings: isKnown ? status.alarms : [])
        }
        if !status.isReady { response.headers[.retryAfter] = "1" }
        return response
    }
}
