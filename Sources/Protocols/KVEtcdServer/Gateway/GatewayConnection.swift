import KVEtcd
import KVGRPC
import KVRequests
import NIOCore
import NIOHTTP1

/// Serves the JSON gateway on an HTTP/1 connection; NIO's handlers pass it one request at a time.
///
/// SENDABLE: used only on the channel's event loop.
final class GatewayConnection: ChannelInboundHandler, TimedConnection, @unchecked Sendable {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private static let versions: Set<Substring> = ["v3", "v3beta", "v3alpha"]

    let channel: any Channel
    let client: EtcdClient
    private(set) var unreadBytes = 0
    private var context: ChannelHandlerContext?
    /// The request that is being answered.
    private var request: HTTPRequestHead?
    private var call: GatewayCall?
    private var isInBody = false
    private var hasSentHead = false
    private var isResponseComplete = false
    private var isLastRequest = false
    private var isFlushScheduled = false
    /// When output last became pending or was written to the socket; initially, when the connection opened.
    private var movedAt = NIODeadline.now()

    init(_ channel: any Channel, _ client: EtcdClient) { (self.channel, self.client) = (channel, client) }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) { detach() }

    /// Closes the connection without responding.
    ///
    /// NIO has already answered a malformed request, and would trap on a second response.
    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        detach()
        context.flush()
        context.close(promise: nil)
    }

    private func detach() {
        context = nil
        client.server.limits.unread.remove(exchange(&unreadBytes, with: 0))
        call.take()?.connectionClosed()
    }

    // MARK: Requests

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard self.context != nil else { return }
        switch Self.unwrapInboundIn(data) {
        case .head(let head):
            (request, isInBody, hasSentHead) = (head, true, false)
            if !head.isKeepAlive || head.version != .http1_1 { isLastRequest = true }
            if head.headers.first(name: "expect")?.lowercased() == "100-continue" {
                write(.head(HTTPResponseHead(version: head.version, status: .continue)))
            }
            route(head)
        case .body(let bytes): call?.receive(bytes)
        case .end:
            isInBody = false
            call?.receive(nil)
            if request == nil, isLastRequest { context.close(promise: nil) }
        }
    }

    private func route(_ head: HTTPRequestHead) {
        let parts = head.uri.prefix { $0 != "?" }.split(separator: "/", maxSplits: 1)
        // HAProxy's health check sends OPTIONS by default.
        if [.GET, .HEAD, .OPTIONS].contains(head.method),
            let probe = parts.first.flatMap({ GatewayProbe(rawValue: String($0)) })
        {
            return probe.answer(head.uri, client.server.keyspace) { [self, loop = client.loop] status, text in
                loop.execute { [self] in respond(ByteBuffer(string: text), status) }
            }
        }
        guard parts.count == 2, Self.versions.contains(parts[0]) else {
            return refuse(EtcdError(.notFound, "kv: this port serves only etcd's v3 API; for metrics, use http.listen"))
        }
        let path = String(parts[1])
        guard let method = EtcdMethod.byGatewayPath[path] else { return refuse(EtcdMethod.leftOut(path)) }
        guard head.method == .POST else { return refuse(EtcdError(.unimplemented, "Method Not Allowed")) }
        // Browsers send `Origin` with every POST. Without this check, any web page could write to a node on the
        // browser's machine.
        guard !head.headers.contains(name: "origin") else {
            return refuse(EtcdError(.permissionDenied, "kv: web pages may not call etcd's API; send no Origin header"))
        }
        var metadata = CallMetadata()
        for (name, value) in head.headers {
            metadata.take(String(name.lowercased().trimmingPrefix("grpc-metadata-")), value)
        }
        let line = GatewayCall(method, on: self)
        call = line
        EtcdCall(method, metadata, line, client).start()
    }

    // MARK: Responses

    private func refuse(_ error: EtcdError) { respond(error.json(isInStream: false), error.httpStatus) }

    private func respond(_ body: ByteBuffer, _ status: HTTPResponseStatus) {
        write(body, status, isWhole: true)
        endResponse()
    }

    /// Writes the whole body or one chunk of it; `status` is used only for a response's first write.
    func write(_ body: ByteBuffer, _ status: HTTPResponseStatus, isWhole: Bool) {
        guard let request, context != nil else { return }
        let size = body.readableBytes
        if !exchange(&hasSentHead, with: true) {
            let isJSON = body.readableBytesView.first == UInt8(ascii: "{")
            var headers: HTTPHeaders = ["Content-Type": isJSON ? "application/json" : "text/plain"]
            if isWhole { headers.add(name: "Content-Length", value: String(size)) }
            if isLastRequest { headers.add(name: "Connection", value: "close") }
            write(.head(HTTPResponseHead(version: request.version, status: status, headers: headers)))
        }
        if unreadBytes == 0 { movedAt = .now() }
        unreadBytes += size
        _ = client.server.limits.unread.add(size)
        write(.body(.byteBuffer(request.method == .HEAD ? ByteBuffer() : body))) { [self] in
            guard context != nil else { return }
            client.server.limits.unread.remove(size)
            (unreadBytes, movedAt) = (unreadBytes - size, .now())
            if call?.unreadBytes == 0 { call?.handler?.outputDrained() }
            if isResponseComplete { scheduleFlush() }
        }
    }

    func endResponse() {
        if !hasSentHead { write(ByteBuffer(), .ok, isWhole: true) }
        (call, isResponseComplete) = (nil, true)
        scheduleFlush()
    }

    private func write(_ part: HTTPServerResponsePart, then next: @escaping () -> Void = {}) {
        context?.write(Self.wrapOutboundOut(part)).assumeIsolated().whenComplete { _ in next() }
        scheduleFlush()
    }

    private func scheduleFlush() {
        guard !exchange(&isFlushScheduled, with: true) else { return }
        client.loop.execute { [self] in
            isFlushScheduled = false
            context?.flush()
            // Writing `.end` makes NIO deliver the next request, so delay it until the client has read this response.
            guard isResponseComplete, unreadBytes == 0 else { return }
            (request, isResponseComplete) = (nil, false)
            write(.end(nil)) { [self] in
                // Closing with unread input would discard the response.
                if isLastRequest, request == nil, !isInBody { channel.close(promise: nil) }
            }
            context?.flush()
        }
    }

    // MARK: Ending

    func look(_ now: NIODeadline) {
        let settings = client.server.settings.transport
        var deadline = call?.awaitedSince.map { $0 + TimeAmount(settings.messageTimeout) } ?? .distantFuture
        if unreadBytes > 0 { deadline = min(deadline, movedAt + client.server.limits.outputPatience) }
        if request == nil { deadline = movedAt + TimeAmount(isInBody ? settings.messageTimeout : settings.idleTimeout) }
        if deadline <= now { channel.close(promise: nil) }
    }

    func stop() {
        isLastRequest = true
        if request == nil { channel.close(promise: nil) } else { call?.handler?.serverIsStopping() }
    }
}
