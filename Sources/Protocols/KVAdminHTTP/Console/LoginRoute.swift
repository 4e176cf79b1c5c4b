import HTTPTypes
import Hummingbird
import KVAccess
import KVHTTP
import KVRequests
import KVService

// The console's login, which survives a page reload. See docs/design/threats.md
//
//     POST   /v1/login    exchanges Basic or Bearer credentials for a cookie
//     DELETE /v1/login    ends the login on all nodes

extension Console {
    func logIn(_ call: HTTPCall) async throws -> Response {
        let logins = try loginsIfServed(call.target)
        guard let authenticator, let user = call.session?.principal else {
            throw ServiceError(.accessConflict, "this cluster needs no login, because authentication is off")
        }
        // A cookie must not be exchanged for a new cookie, or a login would never expire.
        guard let field = call.request.headers[.authorization] else {
            throw ServiceError(.unauthenticated, "a new login needs Basic or Bearer credentials")
        }
        let password = try authenticator.loginPassword(in: Credentials(authorization: field))
        let secret = await logins.begin(as: user, with: password)
        return settingCookie(secret, seconds: ConsoleLogins.lifeMilliseconds / 1_000, call)
    }

    func logOut(_ call: HTTPCall) async throws -> Response {
        let logins = try loginsIfServed(call.target)
        if let secret = loginSecret(in: call.request) { await logins.end(secret) }
        return settingCookie("", seconds: 0, call)
    }

    /// The user of the request's cookie, with that user's current permissions; nil if the request has no valid cookie.
    ///
    /// - Throws: 503 if this node has just started and cannot check the cookie yet.
    func loggedInUser(
        _ request: Request,
        _ control: AccessControl
    ) async throws(HTTPFailure) -> (Principal, LoginPassword)? {
        guard let secret = loginSecret(in: request), let logins else { return nil }
        guard control.hasUsers else {
            throw HTTPFailure(ServiceError(.unavailable, "this node does not know any users yet; try again"))
        }
        guard let user = await logins.user(of: secret).flatMap(control.renewed) else { return nil }
        return logins.password(of: secret, among: control.loginPasswords(of: user.name)).map { (user, $0) }
    }

    private func loginsIfServed(_ target: Target) throws(HTTPFailure) -> ConsoleLogins {
        try target.check([])
        if let logins { return logins }
        throw HTTPFailure.notFound("this node serves no console; see the setting http.console")
    }

    /// Browsers share cookies among the ports of a host, so each cluster needs its own cookie name.
    private var cookieName: String { "kv-login-" + (cluster?.clusterID.prefix(8) ?? "") }

    /// The cookie's value, if the console itself sent the request.
    ///
    /// `SameSite` does not block pages from other ports or sibling domains, so the header `Kv-Console` is required too.
    /// Those pages cannot send that header, because CORS never allows it.
    private func loginSecret(in request: Request) -> String? {
        guard request.headers[.kvConsole] != nil, request.headers[.fetchSite] ?? "same-origin" == "same-origin" else {
            return nil
        }
        let cookies = request.headers[values: .cookie].flatMap { $0.split { $0 == ";" || $0 == " " } }
        let start = cookieName + "="
        return cookies.first { $0.hasPrefix(start) }.map { String($0.dropFirst(start.count)) }
    }

    private func settingCookie(_ value: String, seconds: UInt64, _ call: HTTPCall) -> Response {
        // The origin tells whether a proxy in front of this node provides TLS.
        let isSecure = call.settings.secure != nil || call.request.headers[.origin]?.hasPrefix("https://") == true
        let attributes = "Max-Age=\(seconds); Path=/; HttpOnly; SameSite=Strict" + (isSecure ? "; Secure" : "")
        return Response(status: .noContent, headers: [.setCookie: "\(cookieName)=\(value); \(attributes)"])
    }
}
