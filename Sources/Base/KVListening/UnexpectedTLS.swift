package import Logging
package import NIOCore

/// Logs a TLS handshake on a plaintext port, since the client could not read an error reply.
///
/// This must be the connection's first handler, and removes itself after the first read. Confined to the channel's
/// event loop.
package final class UnexpectedTLS: ChannelInboundHandler, RemovableChannelHandler {
    package typealias InboundIn = ByteBuffer
    package typealias InboundOut = ByteBuffer

    /// Limits the warning to one line a minute for each listener.
    package final class Notice: Sendable {
        private let notices: ClientNotices
        private let setting: String

        /// Creates the reporter for one listener; `setting` is the name of the option that would enable TLS on that
        /// listener.
        package init(_ logger: Logger, _ setting: String) {
            notices = ClientNotices(logger)
            self.setting = setting
        }

        /// Logs the warning if a connection's first bytes start a TLS handshake.
        package func check(_ firstBytes: ByteBuffer, from client: SocketAddress?) {
            // 0x16 marks a handshake record, and 0x03 is the major version byte of all TLS versions.
            guard firstBytes.readableBytesView.starts(with: [0x16, 0x03]) else { return }
            let text =
                "a client tried TLS on a plaintext port: turn \(setting) on, or have the client connect without TLS"
            notices.log(text, from: client)
        }
    }

    private let notice: Notice

    package init(_ notice: Notice) { self.notice = notice }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        notice.check(Self.unwrapInboundIn(data), from: context.remoteAddress)
        context.fireChannelRead(data)
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }
}
