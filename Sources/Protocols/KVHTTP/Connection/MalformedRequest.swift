import HTTPTypes
import KVBase
import KVListening
import KVTelemetry
import NIOCore
import NIOHTTP1
import NIOHTTPTypes

/// Answers malformed HTTP with the usual JSON error, instead of the library's empty 400.
///
/// Use it only on the channel's event loop.
final class MalformedRequest: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPRequestPart
    typealias InboundOut = HTTPRequestPart
    typealias OutboundIn = HTTPResponsePart
    typealias OutboundOut = HTTPResponsePart

    private let metrics: HTTPMetrics
    private let headBytesMax: Int
    private var reason: String?

    init(_ metrics: HTTPMetrics, headBytesMax: Int) { (self.metrics, self.headBytesMax) = (metrics, headBytesMax) }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if let error = error as? HTTPParserError { reason = describe(error) }
        context.fireErrorCaught(error)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard let reason, case .head(var head) = Self.unwrapOutboundIn(data), head.status == .badRequest,
            head.headerFields[.contentLength] == "0"
        else { return context.write(data, promise: promise) }
        self.reason = nil
        let failure = HTTPFailure.badRequest(reason)
        metrics.reject(failure.code)
        let requestID = RequestID.make()
        let body = ByteBuffer(string: failure.json(requestID: requestID) + "\n")
        head.headerFields[.contentType] = "application/json"
        head.headerFields[.contentLength] = String(body.readableBytes)
        head.headerFields[.requestID] = requestID
        head.headerFields[.cacheControl] = HTTPResponse.cacheControl
        head.headerFields[.date] = httpDate()
        context.write(Self.wrapOutboundOut(.head(head)), promise: nil)
        context.write(Self.wrapOutboundOut(.body(body)), promise: promise)
    }

    private func describe(_ error: HTTPParserError) -> String {
        switch error {
        case .headerOverflow: "the request line or the headers are over \(headBytesMax >> 10) KiB"
        case .invalidMethod: "unknown HTTP method"
        case .invalidURL, .invalidPath, .invalidHost, .invalidPort, .invalidQueryString, .invalidFragment:
            "the target has bytes that must be percent-encoded"
        case .invalidContentLength: "Content-Length is not a number or is too large"
        case .unexpectedContentLength: "Content-Length is repeated or combined with Transfer-Encoding"
        case .invalidChunkSize: "a chunk size is not a hexadecimal number"
        case .invalidHeaderToken, .invalidCharactersUsed: "a header contains invalid bytes"
        case .invalidVersion: "unknown HTTP version"
        case .invalidEOFState, .closedConnection: "the request is incomplete"
        default:
            "HTTP/1.1 requires exactly one Host header and forbids Content-Length together with Transfer-Encoding"
        }
    }
}
