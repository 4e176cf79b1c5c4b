import HTTPTypes
import KVRequests
import NIOCore
import NIOHTTPTypes

/// Answers `Expect: 100-continue`, unless the announced body is too long.
///
/// Without this, curl waits a second before sending a value over 1 MiB.
///
/// SENDABLE: it holds only a constant.
final class ContinueHandler: ChannelInboundHandler, RemovableChannelHandler, Sendable {
    typealias InboundIn = HTTPRequestPart
    typealias InboundOut = HTTPRequestPart
    typealias OutboundOut = HTTPResponsePart

    private let limits: RequestLimits

    init(_ limits: RequestLimits) { self.limits = limits }

    private func bytesMax(of head: HTTPRequest) -> Int {
        head.path?.hasPrefix("/v1/kv/") == true ? limits.stringBytesMax : limits.valueBytesMax
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if case .head(let head) = Self.unwrapInboundIn(data),
            head.headerFields[.expect]?.lowercased() == "100-continue",
            head.headerFields[.contentLength].flatMap({ Int($0) }).map({ (1...bytesMax(of: head)).contains($0) })
                ?? (head.headerFields[.transferEncoding] != nil)
        {
            context.writeAndFlush(Self.wrapOutboundOut(.head(HTTPResponse(status: .continue))), promise: nil)
        }
        context.fireChannelRead(data)
    }
}
