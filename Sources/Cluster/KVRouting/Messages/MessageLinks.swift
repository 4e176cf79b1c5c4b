package import KVBase
import KVEnvironment
package import KVNodeCore
import KVRequests
import KVService

/// Exchanges batches of messages between the hub and the peers.
///
/// Each batch is sent as a numbered call. Only a few batches may be unanswered, so messages never pile up in front of
/// heartbeats. A batch is never resent. After a failure, the link restarts by sending all of this node's subscriptions.
///
/// A *relayed* link runs through a third node, so its ends share no connection whose closing would reveal a failure.
/// Each end drops the link at its first error, and sends empty batches to detect that the other end has dropped the
/// link. See docs/formats/peer-call.md, topic 50.
///
/// SENDABLE: touched on the home scheduler only.
package final class MessageLinks: @unchecked Sendable {
    typealias Send = (_ payload: [UInt8], _ node: NodeID, _ completion: @escaping CallCompletion) -> Void

    /// SENDABLE: touched on the home scheduler only.
    private final class Link: @unchecked Sendable {
        let outlet: MessageOutlet
        /// The node that passes the batches on; nil for a direct link.
        let relay: NodeID?
        var nextSent: UInt64 = 0
        var nextReceived: UInt64 = 0
        var unanswered = (batches: 0, bytes: 0)
        var isPaused = false

        init(_ outlet: MessageOutlet, relay: NodeID?) { (self.outlet, self.relay) = (outlet, relay) }
    }

    /// Sending to a peer pauses while this many batches or bytes are unanswered.
    static let window = (batches: 16, bytes: 1 << 20)
    /// The pause after a failure, which prevents a busy loop if a peer refuses every batch.
    static let pauseNanoseconds: UInt64 = 100_000_000
    /// How long to buffer a batch that arrives before the link to its sender is open.
    private static let earlyNanoseconds: UInt64 = 1_000_000_000

    private let hub: MessageHub
    private let home: any Scheduler
    private var links: [NodeID: Link] = [:]
    /// Batches that arrived before this node had finished its side of the handshake.
    private var early: [NodeID: [(payload: [UInt8], reply: CallCompletion)]] = [:]
    /// For each disconnected peer, the value of the publish counter when the peer was last up to date.
    ///
    /// If the counter has changed when the peer reconnects, the peer may have missed messages.
    private var publishedBeforeBreak: [NodeID: UInt64] = [:]
    /// The peers for which this node's clients do not wait.
    var unawaited: Set<NodeID> = [] {
        didSet {
            for node in unawaited.symmetricDifference(oldValue).ordered() {
                if let link = links[node] { hub.set(link.outlet, isAwaited: !unawaited.contains(node)) }
            }
        }
    }
    private var searchCount = 0
    private var isDue = false
    /// A callback that tells the owner that it should call `flush`.
    package var onDue: () -> Void = {}
    /// Whether this node leads a data group; only such nodes create keyspace notifications.
    package var leadsKeys: () -> Bool = { true }

    init(_ hub: MessageHub, home: any Scheduler) {
        self.hub = hub
        self.home = home
    }

    func connect(_ node: NodeID, through relay: NodeID? = nil) {
        // The publish counter does not reveal missed keyspace notifications, because they are not even created while no
        // subscriber is known. So assume that the peer of a relayed link has missed some.
        let mayLackNotifications = (relay ?? self.relay(to: node)) != nil && hub.keyspaceFlags.publishes && leadsKeys()
        disconnect(node)
        let hasMissed = mayLackNotifications || publishedBeforeBreak[node, default: 0] != hub.statistics.published
        let outlet = hub.attach(isPeer: true, node: node, hasMissed: hasMissed) { [weak self] in
            guard let self else { return }
            if home.isCurrent { becomeDue() } else { home.execute { self.becomeDue() } }
        }
        if unawaited.contains(node) { hub.set(outlet, isAwaited: false) }
        links[node] = Link(outlet, relay: relay)
        for (payload, reply) in early.removeValue(forKey: node) ?? [] { receive(payload, from: node, reply: reply) }
    }

    func disconnect(_ node: NodeID) {
        assert(home.isCurrentOrIdle)
        guard let link = links.removeValue(forKey: node) else { return }
        let published = hub.statistics.published
        let wasComplete = hub.detach(link.outlet)
        if link.relay == nil { publishedBeforeBreak[node] = wasComplete ? published : 0 }
    }

    func isLinked(to node: NodeID) -> Bool { links[node] != nil }

    func relay(to node: NodeID) -> NodeID? { links[node]?.relay }

    /// Picks a relay round-robin.
    func nextRelay(among nodes: [NodeID]) -> NodeID? {
        assert(home.isCurrentOrIdle)
        searchCount += 1
        return nodes.isEmpty ? nil : nodes[searchCount % nodes.count]
    }

    /// Sends an empty batch over each relayed link that is idle.
    func checkRelayedLinks(_ send: Send) {
        assert(home.isCurrentOrIdle)
        guard links.values.contains(where: { $0.relay != nil }) else { return }
        flush(send)
        for (node, link) in links.ordered(by: { $0.key < $1.key })
        where link.relay != nil && link.unanswered.batches == 0 {
            transmit([], end: 0, to: node, link, send)
        }
    }

    private func becomeDue() {
        isDue = true
        onDue()
    }

    /// Sends pending batches on each link, up to the link's limit on unanswered batches and bytes.
    func flush(_ send: Send) {
        assert(home.isCurrentOrIdle)
        guard isDue else { return }
        isDue = false
        for (node, link) in links.ordered(by: { $0.key < $1.key }) {
            while !link.isPaused, link.unanswered.batches < Self.window.batches,
                link.unanswered.bytes < Self.window.bytes, let batch = hub.take(from: link.outlet)
            {
                transmit(batch.bytes, end: batch.end, to: node, link, send)
            }
        }
    }

    private func transmit(_ records: [UInt8], end: UInt64, to node: NodeID, _ link: Link, _ send: Send) {
        var payload: [UInt8] = []
        payload.append(varint: link.nextSent)
        let size = records.count
        link.nextSent += 1
        link.unanswered = (link.unanswered.batches + 1, link.unanswered.bytes + size)
        send(payload + records, node) { [weak self] result in
            link.unanswered = (link.unanswered.batches - 1, link.unanswered.bytes - size)
            if let self, links[node] === link { finish(end, to: node, link, result) }
        }
    }

    private func finish(_ end: UInt64, to node: NodeID, _ link: Link, _ result: Result<[UInt8], ServiceError>) {
        if case .success = result {
            hub.settle(link.outlet, through: end)
            return becomeDue()
        }
        guard link.relay == nil else { return disconnect(node) }
        hub.restart(link.outlet, afterLosing: end)
        link.isPaused = true
        _ = home.schedule(afterNanoseconds: Self.pauseNanoseconds) { [weak self] in
            link.isPaused = false
            self?.becomeDue()
        }
    }

    package func receive(_ payload: [UInt8], from node: NodeID, reply: @escaping CallCompletion) {
        assert(home.isCurrentOrIdle)
        guard let link = links[node], link.relay == nil else { return keepEarly(payload, from: node, reply) }
        receive(payload, over: link, reply)
    }

    /// Receives a relayed batch; an empty payload is a probe of the route.
    func receive(_ payload: [UInt8], from node: NodeID, through relay: NodeID, reply: CallCompletion) {
        assert(home.isCurrentOrIdle)
        guard links[node] == nil || self.relay(to: node) != nil else {
            return reply(.failure(ServiceError(.conflict, "node \(node) is connected directly; use that connection")))
        }
        guard let number = payload.first else { return reply(.success([])) }
        if number == 0, links[node]?.nextReceived != 0 { connect(node, through: relay) }
        guard let link = links[node] else {
            return reply(.failure(ServiceError(.conflict, "the relayed link to node \(node) has ended; start anew")))
        }
        receive(payload, over: link, reply)
    }

    private func receive(_ payload: [UInt8], over link: Link, _ reply: CallCompletion) {
        do {
            try payload.withUnsafeBytes { try apply($0, link) }
            reply(.success([]))
        } catch {
            reply(.failure(error as? ServiceError ?? ServiceError(.badRequest, "cannot decode messages: \(error)")))
        }
    }

    private func apply(_ payload: UnsafeRawBufferPointer, _ link: Link) throws {
        var reader = ByteReader(payload)
        let number = try reader.readVarint()
        let records = try reader.readBytes(reader.remaining)
        guard number == link.nextReceived || MessageRecord.beginsWithRestart(records) else {
            throw ServiceError(.conflict, "batch \(link.nextReceived) of messages is missing; start anew")
        }
        try hub.receive(records, from: link.outlet)
        link.nextReceived = number &+ 1
    }

    /// Buffers a batch that arrived before its link was opened.
    ///
    /// If the batch is dropped, the sender times out and restarts the link.
    private func keepEarly(_ payload: [UInt8], from node: NodeID, _ reply: @escaping CallCompletion) {
        if early[node] == nil {
            _ = home.schedule(afterNanoseconds: Self.earlyNanoseconds) { [weak self] in self?.early[node] = nil }
        }
        if early[node, default: []].count < Self.window.batches { early[node, default: []].append((payload, reply)) }
    }
}
