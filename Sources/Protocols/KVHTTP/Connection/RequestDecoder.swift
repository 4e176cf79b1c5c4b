import NIOCore
import NIOHTTP1

/// Decodes requests, and continues after an upgrade offer such as the `Upgrade: h2c` that Java's client always sends.
///
/// A server may ignore the offer, but NIO's decoder stops after it, so this class starts a new decoder.
///
/// Use it only on the channel's event loop.
final class RequestDecoder: ByteToMessageDecoder {
    typealias InboundOut = HTTPServerRequestPart

    private static let fieldsMax = 1_000

    private let idleConnection: IdleConnection
    /// How long the head of a request may be, in bytes.
    let headBytesMax: Int
    private var decoder: HTTPRequestDecoder
    /// Whether the incoming request offers an upgrade to another protocol.
    private var isOffering = false
    /// Whether NIO's decoder has stopped after an upgrade offer.
    private var hasStopped = false
    /// Whether the current input has produced a request part.
    private var hasDecoded = false

    /// Reports incomplete request heads to `idleConnection`, because only the decoder sees them.
    init(_ idleConnection: IdleConnection, keyBytesMax: Int = 0) {
        self.idleConnection = idleConnection
        // A scan names up to three keys in percent-encoding, which triples them, and a fourth key in its cursor.
        headBytesMax = max(80 << 10, 11 * keyBytesMax + (32 << 10))
        decoder = Self.makeDecoder(headBytesMax)
    }

    private static func makeDecoder(_ headBytesMax: Int) -> HTTPRequestDecoder {
        var limits = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderFieldSize = headBytesMax
        limits.maxHeaderListSize = headBytesMax
        limits.maxHeaderFieldCount = fieldsMax
        return HTTPRequestDecoder(limitConfiguration: limits)
    }

    /// Records that a part of a request was decoded.
    ///
    /// The next handler in the pipeline must call this as soon as it receives the part.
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
        decoder = Self.makeDecoder(headBytesMax)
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

/// Whether a request asks to switch its connection to another protocol.
enum ProtocolChange {
    case none
    /// An optional upgrade; NIO's decoder stops after the request.
    case offered
    /// The request is a `CONNECT`, or has ambiguous upgrade headers.
    ///
    /// Nothing is read after it.
    case demanded
}

extension HTTPRequestHead {
    /// The protocol change that the request asks for.
    ///
    /// The result is `.offered` only if NIO's decoder is certain to stop after this request. If a decoder that is still
    /// running were replaced, the new decoder would start in the middle of a request.
    var protocolChange: ProtocolChange {
        if method == .CONNECT { return .demanded }
        guard headers.contains(name: "upgrade") else { return .none }
        let connection = headers.filter { $0.name.isField("connection") }.map { $0.value.lowercased() }
        // `Upgrade` is a hop-by-hop header, so it counts only if `Connection` lists it.
        guard connection.contains(where: { $0.contains("upgrade") }) else { return .none }
        let isNamed = connection.contains { value in
            value.split(separator: ",").contains { $0.split(separator: " ") == ["upgrade"] }
        }
        return isNamed && headers["upgrade"].allSatisfy { !$0.isEmpty } ? .offered : .demanded
    }
}
