package import HTTPTypes
package import Hummingbird
import KVJSON
package import KVRequests

/// An error response; every route uses the same JSON fields for it.
package struct HTTPFailure: Error {
    package var status: HTTPResponse.Status
    package var code: String
    var message: String
    var isRetryable = false
    package var leader: String?
    /// For a `compacted` error, the oldest position still available in the change stream.
    var oldest: String?
    /// Additional response headers.
    var headers: [(HTTPField.Name, String)] = []
    /// Additional numeric fields for the JSON body.
    var details: [(name: String, value: Int)] = []
    /// Whether to close the connection instead of reading the rest of the body.
    var closesConnection = false

    init(_ status: HTTPResponse.Status, _ code: String, _ message: String) {
        self.status = status
        self.code = code
        self.message = message
    }

    package static func badRequest(_ message: String) -> HTTPFailure {
        HTTPFailure(.badRequest, "bad_request", message)
    }

    package static func notFound(_ message: String) -> HTTPFailure { HTTPFailure(.notFound, "not_found", message) }

    /// A 405 that lists the allowed methods; GET implies HEAD.
    package static func notAllowed(_ methods: String) -> HTTPFailure {
        let methods = methods.contains("HEAD") ? methods : methods.replacing("GET", with: "GET, HEAD")
        var failure = HTTPFailure(.methodNotAllowed, "method_not_allowed", "method not allowed; use \(methods)")
        failure.headers.append((.allow, methods.split(separator: ";").first.map(String.init) ?? methods))
        return failure
    }

    package init(_ error: ServiceError) {
        self.init(Self.status(of: error.code), error.code.rawValue, error.message)
        if error.code == .wrongType { message += Self.wrongTypeRemedy }
        isRetryable = error.isRetryable
        leader = error.leader.map(\.description)
        if status == .serviceUnavailable || status == .tooManyRequests { headers.append((.retryAfter, "1")) }
        if status == .unauthorized { headers.append((.wwwAuthenticate, #"Basic realm="kv", charset="UTF-8""#)) }
    }

    /// Converts the error of a route or a handler.
    package init(thrown error: any Error) {
        self = error as? HTTPFailure ?? HTTPFailure(error as? ServiceError ?? ServiceError(.internalError, "\(error)"))
    }

    /// Refuses a request without reading its body.
    package init(_ error: ServiceError, leavingUnread request: Request) {
        self.init(error)
        let length = request.headers[.contentLength].flatMap { Int($0) } ?? 0
        closesConnection = length > 0 || request.headers[.transferEncoding] != nil
    }

    /// The same failure, for a request whose body was not read to its end.
    var closingConnection: HTTPFailure {
        var failure = self
        failure.closesConnection = true
        return failure
    }

    static let wrongTypeRemedy = "; GET /v1/collections/{key} shows the key's type and elements"

    private static func status(of code: ServiceError.Code) -> HTTPResponse.Status {
        switch code {
        case .badRequest, .cursorExpired, .badPosition: .badRequest
        case .compacted: .gone
        case .unauthenticated: .unauthorized
        case .permissionDenied: .forbidden
        case .accessNotFound: .notFound
        case .accessConflict: .conflict
        case .tooLarge: .contentTooLarge
        case .notFound: .notFound
        case .notAnInteger, .notANumber, .outOfRange, .conflict, .wrongType, .changesOff: .conflict
        case .noLeader, .notLeader, .moving, .unavailable: .serviceUnavailable
        case .overloaded: .tooManyRequests
        case .diskFull: HTTPResponse.Status(code: 507, reasonPhrase: "Insufficient Storage")
        case .unknownOutcome, .timeout: .gatewayTimeout
        default: .internalServerError
        }
    }

    func json(requestID: String) -> String {
        var json = JSONText()
        json.object {
            $0.field("code", code)
            $0.field("message", message)
            $0.field("retryable", isRetryable)
            if let leader {
                $0.key("leader")
                $0.object { $0.field("id", leader) }
            }
            if let oldest { $0.field("oldest", oldest) }
            for detail in details { $0.field(detail.name, detail.value) }
            $0.field("requestId", requestID)
        }
        return json.text
    }
}
