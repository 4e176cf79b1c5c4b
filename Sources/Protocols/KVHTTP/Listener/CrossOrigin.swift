import HTTPTypes
import Hummingbird

/// The CORS policy; by default, no other origin is allowed.
struct CrossOrigin {
    /// The origins, such as `https://app.example.com`; `*` is any.
    private let origins: Set<String>

    init(_ origins: [String]) { self.origins = Set(origins) }

    /// Whether any cross-origin requests are allowed.
    var isOpen: Bool { !origins.isEmpty }
    /// The `Vary` value with CORS, which keeps caches from serving one origin's response to another.
    static let varies = "Origin"

    /// The response to an allowed CORS preflight request; nil for any other request.
    func preflight(_ request: Request) -> Response? {
        guard request.method == .options, allowed(request) != nil,
            request.headers[.accessControlRequestMethod] != nil
        else { return nil }
        return Response(
            status: .noContent,
            headers: [
                .accessControlAllowMethods: "GET, HEAD, PUT, POST, DELETE",
                .accessControlAllowHeaders: "authorization, content-type, if-match, if-none-match, idempotency-key, "
                    + "kv-session, kv-sequence, kv-redirect, last-event-id, x-request-id",
                .accessControlMaxAge: "600",
            ]
        )
    }

    /// Whether the request's origin is allowed.
    func admits(_ request: Request) -> Bool { origins.contains("*") || allowed(request) != nil }

    /// Adds the CORS headers to a response.
    func mark(_ response: inout Response, to request: Request) {
        guard isOpen else { return }
        response.headers[.vary] = Self.varies
        guard let origin = allowed(request) else { return }
        response.headers[.accessControlAllowOrigin] = origin
        response.headers[.accessControlExposeHeaders] =
            "etag, kv-expires-at, kv-type, location, retry-after, x-request-id"
    }

    /// The value of `Access-Control-Allow-Origin` for this request.
    private func allowed(_ request: Request) -> String? {
        guard let origin = request.headers[.origin] else { return nil }
        if origins.contains("*") { return "*" }
        return origins.contains(origin) ? origin : nil
    }
}
