package import KVBase
import KVListening
import KVSockets
package import KVTransport
package import Logging
package import NIOCore

/// The node's TCP connections to all other nodes, run on the node's home event loop.
///
/// Each node dials every other node and sends only on the connection that it dialed, so the two need not agree on who
/// dials. Snapshot chunks use a third connection, opened on demand. A lost link is redialed with backoff, and the
/// address is resolved each time.
///
/// The transport handles only bytes and connections. The receiver decides which peers to admit, and senders retry
/// dropped messages.
package final class NIOPeerTransport: PeerTransport, @unchecked Sendable {
    // SENDABLE: all state is confined to `loop`; `start` and `stop` hop to it, and other methods assert it.
    private let loop: any EventLoop
    private var settings: PeerSettings
    private let logger: Logger
    private let ownNode: NodeID
    private(set) var links: [NodeID: PeerLink] = [:]
    private var receiver: (any PeerReceiver)?
    private var server: SocketListener?
    /// Accepted connections whose handshake is not done.
    private var unidentified: [ObjectIdentifier: PeerConnection] = [:]
    /// The last logged reason for closing an unidentified connection, and when it was logged.
    private var lastRefusal = (reason: "", time: NIODeadline.uptimeNanoseconds(0))
    private var ticker: RepeatedTask?
    private var lastTick = NIODeadline.now()

    /// The limit on accepted connections that are still in their handshake; further ones are closed.
    private static let unidentifiedMax = 256
    /// If a node has more peers than this, it pings them less often.
    ///
    /// Otherwise pings would make up a third of an idle node's messages.
    private static let denseLinksMax = 4

    /// Creates a transport without starting it; this node's own entry in `peers` is ignored.
    package init(
        node: NodeID,
        peers: [NodeID: PeerAddress],
        loop: any EventLoop,
        settings: PeerSettings = PeerSettings(),
        logger: Logger
    ) {
        self.ownNode = node
        self.loop = loop
        self.settings = settings
        self.logger = logger
        for (peer, address) in peers where peer != node { links[peer] = makeLink(peer, address) }
    }

    // MARK: Starting and stopping

    /// Starts listening, dials every peer and returns the port; callable from any thread.
    ///
    /// If listening fails, the future fails and nothing is started.
    package func start(listen: PeerAddress, receiver: any PeerReceiver) -> EventLoopFuture<Int> {
        loop.makeFutureWithTask { [self] in
            try await SocketListener(
                host: listen.host,
                port: listen.port,
                on: loop,
                keepAliveDelay: .zero,
                policy: AcceptPolicy(logger, nil, for: .nodes),
                isPaused: true,
                handler: accept
            )
        }.map { [self] listener in
            (self.receiver, server) = (receiver, listener)
            listener.resume()
            startTicking()
            for link in links.values { dial(link) }
            return listener.address.port ?? listen.port
        }
    }

    /// Says goodbye to every peer, closes all connections and releases the receiver; callable from any thread.
    package func stop() -> EventLoopFuture<Void> {
        loop.flatSubmit { [self] in
            receiver = nil
            ticker?.cancel()
            var ends: [EventLoopFuture<Void>] = []
            for link in links.values {
                link.cancelRedial()
                let open = [link.dialing, link.outgoing, link.incoming, link.incomingBulk, link.bulk.connection]
                ends += open.compactMap { $0?.closeFuture }
                link.isUp = false
                link.closeAll("the node is stopping", isStopping: true)
            }
            for connection in unidentified.values { connection.abandon("the node is stopping", isStopping: true) }
            unidentified = [:]
            server?.close()
            server = nil
            return EventLoopFuture.andAllComplete(ends, on: loop)
        }
    }

    /// Changes how fast snapshots are sent to each peer, including running ones; callable from any thread.
    package func limitBulk(toBytesPerSecond rate: Int) {
        loop.execute { [self] in
            settings.bulkBytesPerSecond = rate
            for link in links.values { link.bulk.bytesPerSecond = rate }
        }
    }

    // MARK: Peers

    /// Adds a node, or changes the address for its next dial; call on the event loop.
    package func setPeer(_ node: NodeID, address: PeerAddress) {
        loop.preconditionInEventLoop()
        guard node != ownNode else { return }
        if let link = links[node] {
            link.move(to: address)
        } else {
            let link = makeLink(node, address)
            links[node] = link
            if server != nil { dial(link) }
        }
    }

    package func setPeer(_ node: NodeID, address: String) {
        guard let parsed = PeerAddress(address) else {
            return logger.error("node \(node) cannot be reached: '\(address)' is not a valid address")
        }
        setPeer(node, address: parsed)
    }

    package func greet(_ node: NodeID, address: String) {
        loop.preconditionInEventLoop()
        guard links[node] == nil, server != nil, unidentified.count < Self.unidentifiedMax / 2,
            let parsed = PeerAddress(address)
        else { return }
        let connection = connect(makeLink(node, parsed), purpose: .stream)
        unidentified[ObjectIdentifier(connection)] = connection
    }

    package var peers: [NodeID] {
        loop.preconditionInEventLoop()
        return links.keys.ordered()
    }

    /// Closes all connections to a node and forgets it; call on the event loop.
    package func removePeer(_ node: NodeID) {
        loop.preconditionInEventLoop()
        guard let link = links.removeValue(forKey: node) else { return }
        link.cancelRedial()
        let wasUp = link.isUp
        link.isUp = false
        link.closeAll("this node is no longer a peer")
        if wasUp { receiver?.peerDisconnected(node, closedByPeer: false) }
    }

    /// Why the node is unreachable; nil if it is connected.
    ///
    /// Call on the event loop.
    package func lastProblem(of node: NodeID) -> String? {
        loop.preconditionInEventLoop()
        guard let link = links[node], !link.isUp else { return nil }
        return link.lastProblem
    }

    // MARK: PeerTransport

    package func queuedBytes(to node: NodeID) -> Int { links[node]?.queuedBytes ?? 0 }

    package func isConnected(_ node: NodeID) -> Bool {
        loop.preconditionInEventLoop()
        return links[node]?.isUp == true
    }

    @discardableResult
    package func send(_ messages: [PeerMessage], to node: NodeID) -> Bool {
        loop.preconditionInEventLoop()
        guard let link = links[node], link.isUp, let outgoing = link.outgoing else { return false }
        guard !messages.isEmpty else { return true }
        guard messages.contains(where: \.isBulk) else { return send(messages, link, outgoing) }
        let rest = messages.filter { !$0.isBulk }
        var areQueued = rest.isEmpty || send(rest, link, outgoing)
        for message in messages where message.isBulk { areQueued = link.bulk.send(message) && areQueued }
        return areQueued
    }

    /// Encodes the messages into as few frames as possible, and sends them as one buffer.
    private func send(_ messages: [PeerMessage], _ link: PeerLink, _ outgoing: PeerConnection) -> Bool {
        var (total, largest) = (0, 0)
        for message in messages {
            let size = message.wireBytesMax
            (total, largest) = (total + size, max(largest, size))
        }
        guard largest <= settings.frameBytesMax else {
            // Senders should stay below the frame limit. Drop only the oversized messages.
            logger.error(
                "a message of \(largest) bytes to node \(link.node) was dropped because it exceeds the frame size limit"
            )
            let others = messages.filter { $0.wireBytesMax <= settings.frameBytesMax }
            return !others.isEmpty && send(others, link, outgoing)
        }
        // An empty queue accepts any size; otherwise a batch larger than the limit could never be sent.
        guard link.queuedBytes == 0 || link.queuedBytes + total <= settings.queueBytesMax else { return false }
        var buffer = ByteBufferAllocator().buffer(capacity: total)
        var start = 0
        while start < messages.count {
            let end = total <= settings.frameBytesMax ? messages.count : endOfFrame(in: messages, from: start)
            do {
                try Self.encode(messages[start..<end], into: &buffer)
            } catch {
                logger.error("messages to node \(link.node) are dropped: \(error)")
                return false
            }
            start = end
        }
        guard outgoing.send(buffer) else { return false }
        link.sentBytes += UInt64(buffer.readableBytes)
        return true
    }

    /// The position of the first message that does not fit into a frame which begins with `messages[start]`.
    private func endOfFrame(in messages: [PeerMessage], from start: Int) -> Int {
        var frameBytes = 0
        for position in start..<messages.count {
            frameBytes += messages[position].wireBytesMax
            if frameBytes > settings.frameBytesMax { return position }
        }
        return messages.count
    }

    private static func encode(
        _ messages: ArraySlice<PeerMessage>,
        into buffer: inout ByteBuffer
    ) throws(PeerFrameError) {
        if StreamEnvelope.encode(messages, into: &buffer) { return }
        var envelope = WireEnvelope()
        var payloads: [[UInt8]] = []
        envelope.messages.reserveCapacity(messages.count)
        for message in messages { envelope.messages.append(message.wire(payloads: &payloads)) }
        try PeerFrameEncoder.encode(envelope, payloads: payloads, into: &buffer)
    }

    // MARK: Opening

    private func makeLink(_ node: NodeID, _ address: PeerAddress) -> PeerLink {
        let bulk = BulkSender(loop: loop, settings: settings) { [weak self] _ in
            guard let self, let link = links[node] else { return nil }
            return connect(link, purpose: .bulk)
        }
        return PeerLink(node: node, address: address, bulk: bulk)
    }

    private func accept(_ stream: any ByteStream) {
        guard receiver != nil, unidentified.count < Self.unidentifiedMax else { return stream.close() }
        let connection = PeerConnection(.accepting, purpose: .stream, owner: self, settings: settings)
        unidentified[ObjectIdentifier(connection)] = connection
        connection.open(on: stream, secure: settings.secureAccepted)
        connection.closeFuture?.whenComplete { [weak self] _ in
            self?.unidentified[ObjectIdentifier(connection)] = nil
        }
    }

    private func dial(_ link: PeerLink) {
        link.cancelRedial()
        guard receiver != nil, links[link.node] === link, link.dialing == nil, link.outgoing == nil else { return }
        link.dialing = connect(link, purpose: .stream)
    }

    private func connect(_ link: PeerLink, purpose: WirePurpose) -> PeerConnection {
        let connection = PeerConnection(.dialing(link.node), purpose: purpose, owner: self, settings: settings)
        // Send snapshots to the same address as the main connection, since the node's other addresses may be stale.
        let target = purpose == .bulk ? link.dialled ?? link.target : link.target
        if purpose == .stream { link.dialled = target }
        let timeout = TimeAmount(settings.connectTimeout)
        SocketDialer.dial(host: target.host, port: target.port, timeout: timeout, on: loop) { [self] result in
            switch result {
            case .success(let stream):
                guard let secure = settings.secureDialed else { return connection.open(on: stream) }
                connection.open(on: stream) { secure($0, target.host) }
            case .failure(let error):
                connectionClosed(connection, PeerClosure(closedByPeer: false, reason: "\(target): \(error)"))
            }
        }
        return connection
    }

    // MARK: Keepalive

    private func startTicking() {
        let interval = TimeAmount.nanoseconds(max(1_000_000, TimeAmount(settings.idleTimeout).nanoseconds / 4))
        lastTick = .now()
        ticker = loop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { [weak self] _ in
            self?.tick(interval)
        }
    }

    private func tick(_ interval: TimeAmount) {
        let now = NIODeadline.now()
        // If the process was paused, skip the idle check until the sockets have been read.
        let isLate = now - lastTick > interval * 2
        lastTick = now
        guard !isLate else { return }
        for link in links.values {
            link.outgoing?.tick(now: now, partner: link.isUp && links.count > Self.denseLinksMax ? link.incoming : nil)
            for connection in [link.incoming, link.incomingBulk] { connection?.tick(now: now) }
            link.bulk.tick(now: now)
        }
    }

    /// Closes a link's remaining connections and schedules a redial.
    private func takeDown(_ link: PeerLink, _ closure: PeerClosure) {
        let wasUp = link.isUp
        link.isUp = false
        if !wasUp, link.lastProblem != closure.reason {
            logger.info(
                "a connection with node \(link.node) closed before both directions were established: \(closure.reason)"
            )
        }
        link.lastProblem = closure.reason
        // Skip the goodbye if the peer's process is gone.
        link.closeAll(closure.closedByPeer ? nil : closure.reason)
        link.scheduleRedial(on: loop, settings) { [weak self] in self?.dial(link) }
        guard wasUp else { return }
        logger.notice("connection to node \(link.node) lost: \(closure.reason)")
        receiver?.peerDisconnected(link.node, closedByPeer: closure.closedByPeer)
    }

    private func bringUp(_ link: PeerLink) {
        guard link.isWhole, !link.isUp, let hello = link.outgoing?.hello, let caller = link.incoming else { return }
        guard hello.incarnation == caller.hello?.incarnation else {
            takeDown(
                link,
                PeerClosure(
                    closedByPeer: false,
                    reason: "node \(link.node) is connected with two different incarnations"
                )
            )
            return
        }
        guard hello.process == caller.hello?.process else {
            // The two connections lead to different processes. The incoming one is from a copy of the node, or from the
            // node's previous process. Close it, and keep the outgoing connection.
            link.incoming = nil
            caller.abandon("another process answers as node \(link.node) at \(link.target)")
            return
        }
        link.isUp = true
        link.lastProblem = nil
        link.lastRefusal = nil
        link.resetBackOff()
        logger.info("connected to node \(link.node) at \(link.target)")
        receiver?.peerConnected(hello)
    }
}

extension NIOPeerTransport: PeerConnectionOwner {
    var ownHello: PeerHello? { receiver?.hello }

    func admit(
        _ hello: PeerHello,
        on connection: PeerConnection,
        completion: @escaping @Sendable (PeerVerdict) -> Void
    ) {
        let isKnown = links[hello.node] != nil
        receiver?.admit(hello) { [ownNode] verdict in
            // Refuse unknown nodes. If `receiver` has already refused, use its reason, which is more specific.
            guard verdict == .admitted, !isKnown else { return completion(verdict) }
            completion(.refused("node \(hello.node) is not a peer of node \(ownNode): add it with kvctl member add"))
        }
    }

    func join(_ hello: PeerHello, completion: @escaping @Sendable (JoinAnswer) -> Void) {
        receiver?.join(hello, completion: completion)
    }

    func peerSaysRemoved(_ connection: PeerConnection, reason: String) {
        if let node = connection.peer { receiver?.peerSaysRemoved(node, reason: reason) }
    }

    func peerRefuses(_ connection: PeerConnection, reason: String) {
        if let node = connection.peer, links[node] != nil { receiver?.peerRefuses(node, reason: reason) }
    }

    func peerSaysDuplicate(_ connection: PeerConnection, reason: String) {
        if let node = connection.peer { receiver?.peerSaysDuplicate(node, reason: reason) }
    }

    func peerIsInOtherCluster(_ hello: PeerHello, dialedAs member: NodeID?) {
        receiver?.peerIsInOtherCluster(hello, dialedAs: member)
    }

    func connectionIsReady(_ connection: PeerConnection) {
        unidentified[ObjectIdentifier(connection)] = nil
        guard let node = connection.hello?.node, let link = links[node] else {
            return connection.abandon("this node is no longer a peer")
        }
        switch (connection.role, connection.purpose) {
        case (.dialing, .bulk):
            link.bulk.connectionIsReady()
        case (.dialing, _):
            guard link.dialing === connection else { return connection.abandon("no longer needed") }
            link.dialing = nil
            link.outgoing = connection
            bringUp(link)
        case (.accepting, .bulk):
            link.incomingBulk?.abandon("replaced by a newer connection")
            link.incomingBulk = connection
        case (.accepting, _):
            if link.incoming != nil {
                takeDown(link, PeerClosure(closedByPeer: false, reason: "node \(node) has opened a new connection"))
            }
            link.incoming = connection
            if link.outgoing == nil, let said = connection.hello?.addresses["peer"].flatMap({ PeerAddress($0) }) {
                link.says(said)
            }
            // The peer is reachable again, so dial without waiting for the backoff.
            dial(link)
            bringUp(link)
        }
    }

    func connection(_ connection: PeerConnection, received messages: [PeerMessage]) {
        guard let node = connection.hello?.node, let link = links[node] else { return }
        guard connection === link.incoming || connection === link.incomingBulk else { return }
        receiver?.receive(messages, from: node)
    }

    var ownClockReading: ClockReading? { receiver?.clockReading }

    func connection(_ connection: PeerConnection, clockShows reading: ClockReading, roundTripNanoseconds: UInt64) {
        guard let node = connection.peer, links[node] != nil else { return }
        receiver?.peerClock(node, shows: reading, roundTripNanoseconds: roundTripNanoseconds)
    }

    func connectionClosed(_ connection: PeerConnection, _ closure: PeerClosure) {
        unidentified[ObjectIdentifier(connection)] = nil
        guard receiver != nil else { return }
        let node: NodeID? = if case .dialing(let node) = connection.role { node } else { connection.hello?.node }
        guard let node, let link = links[node] else {
            // Do not log a connection that was closed without sending anything. Load balancers do this to check whether
            // the port is open.
            guard connection.role == .accepting, connection.hasHeard || !closure.closedByPeer else { return }
            // A refused caller retries every second, so log the same reason only once a minute.
            guard lastRefusal.reason != closure.reason || .now() > lastRefusal.time + .minutes(1) else { return }
            lastRefusal = (closure.reason, .now())
            logger.warning("a connection from an unidentified caller was closed: \(closure.reason)")
            return
        }
        if connection === link.outgoing || connection === link.incoming {
            takeDown(link, closure)
        } else if connection === link.dialing {
            link.dialing = nil
            // A refusal shows that the address reaches a node, so do not switch to another address.
            if !closure.isRefusal { link.attemptFailed() }
            if link.lastProblem != closure.reason {
                logger.log(
                    level: closure.isRefusal ? .error : .info,
                    "node \(node) cannot be reached: \(closure.reason)"
                )
            }
            link.lastProblem = closure.reason
            link.scheduleRedial(on: loop, settings) { [weak self] in self?.dial(link) }
        } else if connection === link.bulk.connection {
            logger.info("bulk connection to node \(node) closed: \(closure.reason)")
            link.bulk.connectionClosed()
        } else if connection === link.incomingBulk {
            link.incomingBulk = nil
        } else if closure.isRefusal, link.lastRefusal != closure.reason {
            link.lastRefusal = closure.reason
            logger.error("a connection from node \(node) failed: \(closure.reason)")
        }
    }
}
