import NIOCore
import NIOEmbedded
import NIOHTTP1
import Testing

@testable import KVHTTP

@Suite struct RequestDecoderTests {
    /// Reports decoded parts back to the decoder, as `PlainRequestHandler` does.
    private final class Next: ChannelInboundHandler {
        typealias InboundIn = HTTPServerRequestPart
        private let decoder: RequestDecoder
        private(set) var targets: [String] = []

        init(_ decoder: RequestDecoder) { self.decoder = decoder }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            let part = unwrapInboundIn(data)
            decoder.decoded(part)
            if case .head(let head) = part { targets.append(head.uri) }
        }
    }

    /// Feeds `text` to the decoder in two pieces, and returns the decoded request targets.
    private func targets(_ text: String, cutAt offset: Int) throws -> [String] {
        let channel = EmbeddedChannel()
        let decoder = RequestDecoder(IdleConnection(HTTPSettings()))
        let next = Next(decoder)
        try channel.pipeline.syncOperations.addHandlers([ByteToMessageHandler(decoder), next])
        let bytes = ByteBuffer(string: text)
        for piece in [
            bytes.getSlice(at: 0, length: offset), bytes.getSlice(at: offset, length: text.utf8.count - offset),
        ] {
            if let piece { try channel.writeInbound(piece) }
        }
        _ = try channel.finish(acceptAlreadyClosed: true)
        return next.targets
    }

    @Test(arguments: [
        "Upgrade, HTTP2-Settings", "upgrade", "keep-alive, UPGRADE", "HTTP2-Settings ,Upgrade ", "Upgrade,,x",
    ])
    func `requests behind an offer of another protocol are read, wherever the bytes are cut`(words: String) throws {
        let text =
            "PUT /1 HTTP/1.1\r\nUpgrade: h2c\r\nConnection: \(words)\r\nContent-Length: 2\r\n\r\nab"
            + "GET /2 HTTP/1.1\r\nConnection: \(words)\r\nUpgrade: h2c\r\n\r\nGET /3 HTTP/1.1\r\nHost: x\r\n\r\n"
        for offset in 0...text.utf8.count {
            #expect(try targets(text, cutAt: offset) == ["/1", "/2", "/3"], "\(offset)")
        }
    }

    /// Our decoder and NIO's must agree on when parsing stops.
    ///
    /// Otherwise the connection would hang, or parsing would resume in the middle of a request.
    @Test(arguments: [
        "x-upgrade", "upgrade x", "upgrade\t", "\tupgrade", "close\t, upgrade", "upgrade;q=1", "\"upgrade\"",
        "up grade",
        "close x, upgrade", "keep-alive upgrade", "", ",", "upgradex, x", "x upgrade, y",
    ])
    func `no words of the connection have a request read from its middle`(words: String) throws {
        for upgrade in ["Upgrade: h2c\r\n", "Upgrade:\r\n", "Upgrade: \r\n", ""] {
            let text =
                "GET /1 HTTP/1.1\r\nHost: x\r\n\(upgrade)Connection: \(words)\r\n\r\n"
                + "PUT /2 HTTP/1.1\r\nHost: x\r\nContent-Length: 27\r\n\r\nGET /body HTTP/1.1\r\na: b\r\n\r\nGET /3 HTTP/1.1\r\n\r\n"
            for offset in 0...text.utf8.count {
                let found = try targets(text, cutAt: offset)
                #expect(found == ["/1", "/2", "/3"] || found == ["/1"], "\(upgrade) \(offset) \(found)")
            }
        }
    }
}
