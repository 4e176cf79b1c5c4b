import HTTPTypes
import Hummingbird

/// The request headers that the server reads; all others are ignored.
///
/// `Responder` removes the other headers before any handler runs, so a handler's new header needs a case here.
/// `PlainRequest` must then say whether a request with that header can take the fast path.
enum RequestHeader: String, CaseIterable {
    // The connection and the body
    case host
    case connection
    /// NIO's decoder treats this header like `Connection`.
    case proxyConnection = "proxy-connection"
    case upgrade
    case expect
    case contentLength = "content-length"
    case contentRange = "content-range"
    case transferEncoding = "transfer-encoding"

    // The client
    case authorization
    case cookie
    case userAgent = "user-agent"
    case origin
    case fetchSite = "sec-fetch-site"
    case fetchDestination = "sec-fetch-dest"
    case accessControlRequestMethod = "access-control-request-method"
    case kvConsole = "kv-console"

    // The request's options
    case requestID = "x-request-id"
    case accept
    case ifMatch = "if-match"
    case ifNoneMatch = "if-none-match"
    case idempotencyKey = "idempotency-key"
    case kvSession = "kv-session"
    case kvSequence = "kv-sequence"
    case kvRedirect = "kv-redirect"
    case lastEventID = "last-event-id"

    /// The cases by the length of their names, which leaves only a few names to compare.
    private static let byLength: [[RequestHeader]] = (0...(allCases.map(\.rawValue.utf8.count).max() ?? 0)).map {
        length in allCases.filter { $0.rawValue.utf8.count == length }
    }

    /// Finds a header by its name, in upper or lower case.
    init?(name: String) {
        let length = name.utf8.count
        guard length < Self.byLength.count,
            let header = Self.byLength[length].first(where: { name.isField($0.rawValue) })
        else { return nil }
        self = header
    }
}

extension Request {
    /// A copy of the request with only the headers in `RequestHeader`.
    var withoutIgnoredHeaders: Request {
        var head = head
        head.headerFields.removeAll { RequestHeader(name: $0.name.canonicalName) == nil }
        return Request(head: head, body: body)
    }
}
