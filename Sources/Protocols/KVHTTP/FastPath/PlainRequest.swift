import HTTPTypes
import KVRequests
import KVTelemetry
import NIOHTTP1

/// A request that qualifies for the fast path: a GET, PUT or DELETE of one key, without options.
///
/// `Responder` handles all others, including those with a query or a condition.
struct PlainRequest {
    enum Operation {
        case get
        case put
        case delete

        var method: HTTPRequest.Method {
            switch self {
            case .get: .get
            case .put: .put
            case .delete: .delete
            }
        }
    }

    let operation: Operation
    /// The key's bytes, at least one.
    let key: [UInt8]
    /// The client's `X-Request-Id`.
    private(set) var requestID: String?
    private(set) var authorization: String?

    private static let beginning = "/v1/kv/"
    /// Java's client always offers an HTTP/2 upgrade with this `Connection` value.
    ///
    /// The offer is ignored.
    private static let offer = "upgrade, http2-settings"

    /// Returns nil if the request is invalid or does not qualify for the fast path.
    init?(_ head: HTTPRequestHead, _ limits: RequestLimits) {
        switch head.method {
        case .GET: operation = .get
        case .PUT: operation = .put
        case .DELETE: operation = .delete
        default: return nil
        }
        guard head.version == .http1_1, let key = Self.key(head.uri), (1...limits.keyBytesMax).contains(key.count)
        else { return nil }
        self.key = key
        var length: Int?
        var hosts = 0
        for (name, value) in head.headers {
            guard let header = RequestHeader(name: name) else { continue }
            switch header {
            case .host: hosts += 1
            case .contentLength:
                guard length == nil, let count = Int(value) else { return nil }
                length = count
            case .authorization:
                guard authorization == nil else { return nil }
                authorization = value
            case .requestID:
                guard requestID == nil, RequestID.isOne(value) else { return nil }
                requestID = value
            case .connection: guard value.isField("keep-alive") || value.isField(Self.offer) else { return nil }
            case .proxyConnection: guard value.isField("keep-alive") else { return nil }
            case .upgrade: guard value.isField("h2c") else { return nil }
            // Browsers take the normal path, which applies `BrowserGuard`.
            case .userAgent: if BrowserGuard.isBrowser(userAgent: value) { return nil }
            case .origin, .fetchSite, .fetchDestination, .accessControlRequestMethod, .kvConsole: return nil
            case .expect, .contentRange, .transferEncoding, .ifMatch, .ifNoneMatch, .idempotencyKey, .kvSession,
                .kvSequence, .kvRedirect:
                return nil
            // Only other routes read these headers.
            case .accept, .lastEventID: break
            // The console's cookie counts only together with `Kv-Console`.
            case .cookie: break
            }
        }
        // A missing or repeated `Host` takes the normal path, where `HostField` reports the error.
        guard hosts == 1 else { return nil }
        // A longer value may have to be uploaded.
        let bytesMax = min(limits.valueBytesMax, limits.strings.pageSize.wholeTransferBytesMax)
        guard operation == .put ? (0...bytesMax).contains(length ?? -1) : (length ?? 0) == 0 else { return nil }
    }

    private static func key(_ uri: String) -> [UInt8]? {
        guard uri.hasPrefix(beginning) else { return nil }
        let rest = uri.utf8.dropFirst(beginning.utf8.count)
        var hasEscapes = false
        for byte in rest {
            guard byte > 0x20, byte < 0x7f, byte != UInt8(ascii: "?"), byte != UInt8(ascii: "#") else { return nil }
            if byte == UInt8(ascii: "%") { hasEscapes = true }
        }
        return hasEscapes ? percentDecoded(rest) : [UInt8](rest)
    }
}

extension String {
    /// Compares case-insensitively with `other`, which must be lowercase.
    func isField(_ other: String) -> Bool {
        utf8.count == other.utf8.count
            && zip(utf8, other.utf8).allSatisfy { $0 == $1 || ($0 | 0x20 == $1 && $1 >= UInt8(ascii: "a")) }
    }
}
