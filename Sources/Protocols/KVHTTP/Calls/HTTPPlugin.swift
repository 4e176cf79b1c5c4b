package import HTTPTypes
package import Hummingbird
package import KVAccess
package import KVService

/// Adds administration and the console to a server.
package protocol HTTPPlugin: Sendable {
    /// The additional routes outside `/admin`.
    var routes: [Route] { get }

    /// Answers a request under `/admin`, and sets `endpoint` for the metrics; the plugin checks the user's rights.
    func administer(_ call: HTTPCall, _ endpoint: inout Endpoint) async throws(HTTPFailure) -> Response

    /// Responds with a file that needs no login; nil if there is none at this path.
    func file(for request: Request, path: String) -> Response?

    /// The addition to an error at this path, which tells people where to look; usually empty.
    func hint(at path: String) -> String

    /// The user of the request's cookie, with that user's current permissions; nil if the request has no valid cookie.
    func loggedInUser(
        _ request: Request,
        _ control: AccessControl
    ) async throws(HTTPFailure) -> (Principal, LoginPassword)?
}

/// A method and a fixed path, with the code that answers them.
package struct Route: Sendable {
    let method: HTTPRequest.Method
    let path: String
    let answer: @Sendable (HTTPCall) async throws -> Response

    /// `answer` refuses a request by throwing an `HTTPFailure` or a `ServiceError`.
    package init(
        _ method: HTTPRequest.Method,
        _ path: String,
        _ answer: @escaping @Sendable (HTTPCall) async throws -> Response
    ) { (self.method, self.path, self.answer) = (method, path, answer) }
}
