import NIOCore
import NIOHTTP1

/// Refuses an HTTP/1.1 request with a missing or repeated `Host`, which a proxy may interpret differently.
///
/// See RFC 9112, 3.2. Use it only on the channel's event loop.
final class HostField: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart

    /// After a refusal, further input is dropped until the connection closes.
    private var hasRefused = false

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !hasRefused else { return }
        if case .head(let head) = Self.unwrapInboundIn(data), head.version == .http1_1,
            head.headers.count(where: { name, _ in name.isField("host") }) != 1
        {
            hasRefused = true
            context.fireErrorCaught(HTTPParserError.unknown)
        } else {
            context.fireChannelRead(data)
        }
    }
}
