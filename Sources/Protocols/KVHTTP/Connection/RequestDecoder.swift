import NIOCore
import NIOHTTP1

/// Decodes requests, also behind one that offers another protocol (`Upgrade: h2c`, as Java's client does with each request).
///
/// Such an offer may be ignored. The library's decoder, however, leaves all that follows to the other protocol, so a new one takes over there.
///
/// On its channel's event loop only.
final class RequestDecoder: ByteToMessageDecoder {
    typealias InboundOut = HTTPServerRequestPart

    /// How long the head of a request may be, in bytes.
    private static let headBytesMax = 80 << 10
    private static let fieldsMax = 1_000

    private let idleConnection: IdleConnection
    private var decoder = makeDecoder()
    /// Whether the request that is arriving offers another protocol.
    private var isOffering = false
    /// Whether the decoder has stopped behind such a request.
    private var hasStopped = false
    /// Whether the bytes that are being decoded ended anything.
    private var hasDecoded = false

    /// A decoder that tells `idleConnection` of heads that have begun, of which nobody else knows.
    init(_ idleConnection: IdleConnection) { self.idleConnection = idleConnection }

    private static func makeDecoder() -> HTTPRequestDecoder {
        var limits = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderFieldSize = headBytesMax
        limits.maxHeaderListSize = headBytesMax
        limits.maxHeaderFieldCount = fieldsMax
        return HTTPRequestDecoder(limitConfiguration: limits)
    }

    /// Whoever stands next in the pipeline calls this with each part, as soon as it gets it.
    func decoded(_ part: HTTPServerRequestPart) {
        hasDecoded = true
        switch part {
        case .head(let head): isOffering = head.protocolChange == .offered
        case .body: break
        case .end: hasStopped = isOffering
        }
    }

    func decoderAdded(context: ChannelHandlerContext) { decoder.decoderAdded(context: context) }

    func decoderRemoved(context: ChannelHandlerContext) { decoder.decoderRemoved(context: context) }

    func decode(context: ChannelHandlerContext, buffer: inout ByteBuffer) throws -> DecodingState {
        hasDecoded = false
        let state = try decoder.decode(context: context, buffer: &buffer)
        if !hasDecoded || buffer.readableBytes > 0 { idleConnection.headBegan() }
        guard hasStopped else { return state }
        (hasStopped, isOffering) = (false, false)
        decoder.decoderRemoved(context: context)
        decoder = Self.makeDecoder()
        decoder.decoderAdded(context: context)
        return buffer.readableBytes > 0 ? .continue : .needMoreData
    }

    func decodeLast(
        context: ChannelHandlerContext,
        buffer: inout ByteBuffer,
        seenEOF: Bool
    ) throws -> DecodingState {
        while buffer.readableBytes > 0, try decode(context: context, buffer: &buffer) == .continue {}
        return try decoder.decodeLast(context: context, buffer: &buffer, seenEOF: seenEOF)
    }
}

/// What a request says about the protocol that its connection is to speak afterwards.
enum ProtocolChange {
    case none
    /// Another one, if the server likes: the library's decoder stops behind the request.
    case offered
    /// Another one (`CONNECT`), or words that the decoder may read in another way than we do: nothing is read behind such a request.
    case demanded
}

extension HTTPRequestHead {
    /// The change of protocol that the request asks for.
    ///
    /// It is `offered` only where the decoder certainly stops: a new one in place of one that still reads would begin in the midst of a request.
    var protocolChange: ProtocolChange {
        if method == .CONNECT { return .demanded }
        guard headers.contains(name: "upgrade") else { return .none }
        let connection = headers.filter { $0.name.isField("connection") }.map { $0.value.lowercased() }
        // `Upgrade` is for the next hop only, which `Connection` has to say.
        guard connection.contains(where: { $0.contains("upgrade") }) else { return .none }
        let isNamed = connection.contains { value in
            value.split(separator: ",").contains { $0.split(separator: " ") == ["upgrade"] }
        }
        return isNamed && headers["upgrade"].allSatisfy { !$0.isEmpty } ? .offered : .demanded
    }
}
