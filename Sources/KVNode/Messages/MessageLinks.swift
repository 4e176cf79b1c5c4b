import KVBase
import KVEnvironment
import KVService

/// Carries the hub's batches to the peers, and theirs to the hub. docs/formats/peer-call.md, topic 50
///
/// Each batch is a numbered question. The answer confirms it and makes room for the next, so messages never pile up in front of
/// heartbeats. A batch is never sent twice: after a failure, the link starts anew with this node's whole interest.
///
/// SENDABLE: touched on the home scheduler only.
final class MessageLinks: @unchecked Sendable {
    typealias Send = (_ payload: [UInt8], _ node: NodeID, _ completion: @escaping CallCompletion) -> Void

    /// SENDABLE: touched on the home scheduler only.
    private final class Link: @unchecked Sendable {
        let outlet: MessageOutlet
        var nextSent: UInt64 = 0
        var nextReceived: UInt64 = 0
        var unanswered = (batches: 0, bytes: 0)
        var isPaused = false

        init(_ outlet: MessageOutlet) { self.outlet = outlet }
    }

    /// No further batch goes to a peer while so many batches or bytes are unanswered.
    static let window = (batches: 16, bytes: 1 << 20)
    /// The wait after a failure, so that a peer that refuses everything causes no busy loop.
    static let pauseNanoseconds: UInt64 = 100_000_000
    /// How long a batch is kept for a connection that is still half open.
    private static let earlyNanoseconds: UInt64 = 1_000_000_000

    private let hub: MessageHub
    private let home: any Scheduler
    private var links: [NodeID: Link] = [:]
    /// Batches of peers that saw the connection complete before this node did.
    private var early: [NodeID: [(payload: [UInt8], reply: CallCompletion)]] = [:]
    private var isDue = false
    /// Asks for a call of `flush`.
    var onDue: () -> Void = {}

    init(_ hub: MessageHub, home: any Scheduler) {
        self.hub = hub
        self.home = home
    }

    func connect(_ node: NodeID) {
        disconnect(node)
        let outlet = hub.attach(isPeer: true) { [weak self] in
            guard let self else { return }
            if home.isCurrent { becomeDue() } else { home.execute { self.becomeDue() } }
        }
        links[node] = Link(outlet)
        for (payload, reply) in early.removeValue(forKey: node) ?? [] { receive(payload, from: node, reply: reply) }
    }

    func disconnect(_ node: NodeID) {
        if let link = links.removeValue(forKey: node) { hub.detach(link.outlet) }
    }

    private func becomeDue() {
        isDue = true
        onDue()
    }

    /// Sends as many batches as the windows allow.
    func flush(_ send: Send) {
        guard isDue else { return }
        isDue = false
        for (node, link) in links.sorted(by: { $0.key < $1.key }) {
            while !link.isPaused, link.unanswered.batches < Self.window.batches,
                link.unanswered.bytes < Self.window.bytes, let batch = hub.take(from: link.outlet)
            {
                var payload: [UInt8] = []
                payload.append(varint: link.nextSent)
                let (end, size) = (batch.end, batch.bytes.count)
                link.nextSent += 1
                link.unanswered = (link.unanswered.batches + 1, link.unanswered.bytes + size)
                send(payload + batch.bytes, node) { [weak self] result in
                    link.unanswered = (link.unanswered.batches - 1, link.unanswered.bytes - size)
                    if let self, links[node] === link { finish(end, of: link, result) }
                }
            }
        }
    }

    private func finish(_ end: UInt64, of link: Link, _ result: Result<[UInt8], ServiceError>) {
        if case .success = result {
            hub.settle(link.outlet, through: end)
            return becomeDue()
        }
        hub.restart(link.outlet, afterLosing: end)
        link.isPaused = true
        _ = home.schedule(afterNanoseconds: Self.pauseNanoseconds) { [weak self] in
            link.isPaused = false
            self?.becomeDue()
        }
    }

    func receive(_ payload: [UInt8], from node: NodeID, reply: @escaping CallCompletion) {
        guard let link = links[node] else { return keepEarly(payload, from: node, reply) }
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

    /// The sender of a batch that is dropped here runs into its timeout and starts anew.
    private func keepEarly(_ payload: [UInt8], from node: NodeID, _ reply: @escaping CallCompletion) {
        if early[node] == nil {
            _ = home.schedule(afterNanoseconds: Self.earlyNanoseconds) { [weak self] in self?.early[node] = nil }
        }
        if early[node, default: []].count < Self.window.batches { early[node, default: []].append((payload, reply)) }
    }
}
