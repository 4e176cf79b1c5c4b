import NIOCore
import NIOHTTP1

/// Refuses a request of HTTP/1.1 that does not say for which host it is, or says it twice (RFC 9112, 3.2): a proxy in front may have read another one.
///
/// On its channel's event loop only.
final class HostField: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart

    /// Whether the connection ends with the refusal: what else comes is dropped.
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
