import KVBase
import KVEnvironment
import KVRaft
import KVSimulation
import KVTransport

/// The links between simulated nodes, with latency and partitions.
///
/// Raft messages may also be lost, duplicated or reordered. Proxied requests arrive once and in order, unless their
/// link is cut or their connection is lost.
// SENDABLE: the simulator runs in one thread.
final class SimulatedNetwork: @unchecked Sendable {
    /// Counts messages by outcome.
    struct Totals {
        var delivered = 0
        var dropped = 0
        var duplicated = 0
        var reordered = 0
        var damaged = 0
        var cut = 0
        var callsDisordered = 0
    }

    /// The call topics that start and withdraw a blocked client's wait.
    ///
    /// These calls are never duplicated, and are lost only with their connection.
    private static let waitTopics: ClosedRange<UInt32> = 40...41

    private struct Direction: Hashable {
        let from: NodeID
        let to: NodeID
    }

    private final class Connection {
        var isOpen = true
        var lastArrival: UInt64 = 0
        /// Messages about blocked clients that were sent during a partition.
        ///
        /// As with TCP, these messages arrive later if the connection survives the partition.
        var held: [PeerMessage] = []
    }

    let world: SimulatedWorld
    private let randomness: SeededRandomness
    private struct End {
        let life: Int
        let receiver: any PeerReceiver
        let home: any Scheduler
    }

    private var receivers: [NodeID: End] = [:]
    private var connections: [Direction: Connection] = [:]
    private var cutDirections: Set<Direction> = []
    /// The nodes that reach only each other.
    private var severed: Set<NodeID> = []
    private(set) var totals = Totals()

    /// The probabilities that a Raft message is lost, duplicated, reordered, or corrupted by a bit flip.
    var lossProbability = 0.0
    var duplicateProbability = 0.0
    var reorderProbability = 0.0
    var damageProbability = 0.0
    /// The probability that a call between nodes, such as a report, arrives late or a second time.
    var callDisorderProbability = 0.0
    /// The extra delay of Raft messages to each node, in nanoseconds.
    var lag: [NodeID: UInt64] = [:]
    /// Like `lag`, for single groups; `heal` leaves these delays.
    var groupLag: [NodeID: [GroupID: UInt64]] = [:]
    /// The nodes of a second site, and the extra delay of every message to or from the other nodes, in nanoseconds.
    var farSite: (nodes: Set<NodeID>, delay: UInt64) = ([], 0)
    /// The time that each snapshot chunk takes to reach a node; chunks travel one at a time.
    var pieceNanoseconds: [NodeID: UInt64] = [:]
    private var lastPiece: [NodeID: UInt64] = [:]
    /// For each node, the time until which sending to it fails as if the queue were full.
    var fullUntil: [NodeID: UInt64] = [:]
    /// For each node and group, the time until which incoming Raft messages are dropped.
    var deafUntil: [NodeID: [GroupID: UInt64]] = [:]
    /// Whether to drop every append that carries entries; heartbeats and other messages still arrive.
    var losesEntries = false
    /// Whether Raft messages travel as other messages do: in order, as over TCP, and without faults of their own.
    ///
    /// Otherwise each has its own latency, so messages that are sent together arrive in a random order.
    var keepsRaftOrder = false
    /// Whether connected nodes compare their clocks.
    var comparesClocks = true
    /// Whether reconnecting waits until both nodes know that the old connection is lost; off for regression seeds.
    var reportsLossFirst = false
    /// Whether both ends of a handshake learn that the other end belongs to another cluster.
    var reportsOtherClusters = false
    private var unreportedLosses: Set<Set<NodeID>> = []
    /// Called for every message that a replica sends, even if the message is never delivered.
    var onSend: (NodeID, GroupID, Message) -> Void = { _, _, _ in }
    /// Called for every chunk of a snapshot, with its sender and its receiver.
    var onChunk: (SnapshotChunk, NodeID, NodeID) -> Void = { _, _, _ in }
    /// Decides whether to take a message off the network; `resend` puts it back.
    var intercepts: (PeerMessage, _ from: NodeID, _ to: NodeID) -> Bool = { _, _, _ in false }
    /// Called with the entries of every append that is sent.
    var onEntries: (GroupID, [Entry]) -> Void = { _, _ in }

    init(_ world: SimulatedWorld) {
        self.world = world
        randomness = world.randomness.split()
    }

    /// Adds a node that has just started, and connects it to the other nodes.
    func attach(_ node: NodeID, life: Int, receiver: any PeerReceiver, home: any Scheduler) {
        receivers[node] = End(life: life, receiver: receiver, home: home)
        for other in receivers.keys.sorted() where other != node { connectLater(node, other) }
    }

    /// Removes a node that has stopped; its peers see their connections close.
    func detach(_ node: NodeID) {
        receivers[node] = nil
        for other in receivers.keys.sorted() { disconnect(node, other, closedByPeer: true) }
    }

    /// Blocks all messages in one direction until `heal` is called; the connection times out after a while.
    func cut(_ from: NodeID, _ to: NodeID) {
        cutDirections.insert(Direction(from: from, to: to))
        totals.cut += 1
        world.after(400_000_000 + UInt64(randomness.below(400_000_000))) { [self] in
            guard isCut(from, to) else { return }
            disconnect(from, to, closedByPeer: false)
        }
    }

    /// Repairs all cut links and removes all extra delays.
    func heal() {
        cutDirections = []
        lag = [:]
        let nodes = receivers.keys.sorted()
        for from in nodes {
            for to in nodes {
                guard let connection = connections[Direction(from: from, to: to)] else { continue }
                for message in exchange(&connection.held, with: []) { send(message, from, to, connection) }
            }
        }
        for a in nodes {
            for b in nodes where a < b { connectLater(a, b) }
        }
    }

    /// Cuts these nodes off from all others, until the next call names other nodes; `heal` does not reconnect them.
    func sever(_ nodes: [NodeID]) {
        severed = Set(nodes)
        for node in nodes {
            for other in attached where !severed.contains(other) { cut(node, other) }
        }
        heal()
    }

    var attached: [NodeID] { receivers.keys.sorted() }

    /// Whether a link is cut, or messages may be lost, damaged or reordered.
    var isFaulty: Bool {
        !cutDirections.isEmpty || lossProbability + damageProbability + reorderProbability > 0
            || deafUntil.values.contains { $0.values.contains { $0 > world.now } }
    }

    /// Closes a connection; both ends redial until they are accepted.
    func drop(_ a: NodeID, _ b: NodeID) { disconnect(a, b, closedByPeer: false) }

    func isConnected(_ a: NodeID, _ b: NodeID) -> Bool {
        connections[Direction(from: a, to: b)]?.isOpen == true
    }

    private func isCut(_ from: NodeID, _ to: NodeID) -> Bool {
        cutDirections.contains(Direction(from: from, to: to))
            || (!severed.isEmpty && severed.contains(from) != severed.contains(to))
    }

    // MARK: Connections

    private func connectLater(_ a: NodeID, _ b: NodeID) {
        world.after(1_000_000 + UInt64(randomness.below(20_000_000))) { [self] in connect(a, b) }
    }

    private func connect(_ a: NodeID, _ b: NodeID) {
        guard !isConnected(a, b), !isCut(a, b), !isCut(b, a), let one = receivers[a], let two = receivers[b] else {
            return
        }
        if reportsOtherClusters, one.receiver.hello.cluster != two.receiver.hello.cluster {
            one.home.execute { one.receiver.peerIsInOtherCluster(two.receiver.hello, dialedAs: b) }
            two.home.execute { two.receiver.peerIsInOtherCluster(one.receiver.hello, dialedAs: a) }
        }
        one.home.execute { [self] in
            one.receiver.admit(two.receiver.hello) { [self] verdict in
                guard verdict == .admitted else { return refused(b, two, by: a, one, verdict) }
                two.home.execute { [self] in
                    two.receiver.admit(one.receiver.hello) { [self] verdict in
                        guard verdict == .admitted else { return refused(a, one, by: b, two, verdict) }
                        world.after(500_000) { [self] in establish(a, one, b, two) }
                    }
                }
            }
        }
    }

    /// Reports the refusal and retries, as the real transport does, because the refusal may be temporary.
    private func refused(_ a: NodeID, _ one: End, by b: NodeID, _ two: End, _ verdict: PeerVerdict) {
        world.after(500_000) { [self] in
            guard receivers[a]?.life == one.life, receivers[b]?.life == two.life else { return }
            if case .removed(let reason) = verdict {
                one.home.execute { one.receiver.peerSaysRemoved(b, reason: reason) }
                return
            }
            if case .refused(let reason) = verdict {
                one.home.execute { one.receiver.peerRefuses(b, reason: reason) }
            }
            world.after(250_000_000) { [self] in
                guard receivers[a]?.life == one.life, receivers[b]?.life == two.life else { return }
                connect(a, b)
            }
        }
    }

    private func establish(_ a: NodeID, _ one: End, _ b: NodeID, _ two: End) {
        guard receivers[a]?.life == one.life, receivers[b]?.life == two.life, !isConnected(a, b) else { return }
        if reportsLossFirst, unreportedLosses.contains([a, b]) { return connectLater(a, b) }
        let (there, back) = (Connection(), Connection())
        connections[Direction(from: a, to: b)] = there
        connections[Direction(from: b, to: a)] = back
        one.home.execute { one.receiver.peerConnected(two.receiver.hello) }
        two.home.execute { two.receiver.peerConnected(one.receiver.hello) }
        guard comparesClocks else { return }
        askForTime(a, one, of: b, two, there)
        askForTime(b, two, of: a, one, back)
    }

    /// Compares clocks on connecting and every half second, as the real transport's pings do.
    private func askForTime(_ a: NodeID, _ one: End, of b: NodeID, _ two: End, _ connection: Connection) {
        guard connection.isOpen, receivers[a]?.life == one.life, receivers[b]?.life == two.life else { return }
        if !isCut(a, b), !isCut(b, a) {
            let shown = two.receiver.clockReading
            let askedAt = world.now
            one.home.execute { [world] in
                one.receiver.peerClock(b, shows: shown, roundTripNanoseconds: 200_000 + world.now - askedAt)
            }
        }
        world.after(500_000_000) { [self] in askForTime(a, one, of: b, two, connection) }
    }

    private func disconnect(_ a: NodeID, _ b: NodeID, closedByPeer: Bool) {
        guard isConnected(a, b) else { return }
        for direction in [Direction(from: a, to: b), Direction(from: b, to: a)] {
            connections.removeValue(forKey: direction)?.isOpen = false
        }
        unreportedLosses.insert([a, b])
        let lives = (receivers[a]?.life, receivers[b]?.life)
        world.after(200_000 + UInt64(randomness.below(2_000_000))) { [self] in
            unreportedLosses.remove([a, b])
            if let life = lives.0, let one = receivers[a], one.life == life {
                one.home.execute { one.receiver.peerDisconnected(b, closedByPeer: closedByPeer) }
            }
            if let life = lives.1, let two = receivers[b], two.life == life {
                two.home.execute { two.receiver.peerDisconnected(a, closedByPeer: closedByPeer) }
            }
            // Keep redialing until it succeeds, as the real transport does.
            redialLater(a, b)
        }
    }

    private func redialLater(_ a: NodeID, _ b: NodeID) {
        world.after(50_000_000) { [self] in
            guard receivers[a] != nil, receivers[b] != nil, !isConnected(a, b) else { return }
            connect(a, b)
            if !isConnected(a, b) { redialLater(a, b) }
        }
    }

    // MARK: Messages

    func send(_ messages: [PeerMessage], from: NodeID, to: NodeID) -> Bool {
        guard let connection = connections[Direction(from: from, to: to)] else { return false }
        guard world.now >= fullUntil[to] ?? 0 else { return false }
        for message in messages where !intercepts(message, from, to) { send(message, from, to, connection) }
        return true
    }

    /// Sends an intercepted message; it is lost if the nodes are not connected.
    func resend(_ message: PeerMessage, from: NodeID, to: NodeID) {
        if let connection = connections[Direction(from: from, to: to)] { send(message, from, to, connection) }
    }

    /// Holds back a message about a blocked client until the link is repaired.
    ///
    /// Other calls can simply be dropped, because they time out within seconds. A blocked client's call stays open for
    /// a minute.
    private func hold(_ message: PeerMessage, on connection: Connection) {
        if case .call(let call) = message, Self.waitTopics.contains(call.topic) { connection.held.append(message) }
    }

    private func send(_ message: PeerMessage, _ from: NodeID, _ to: NodeID, _ connection: Connection) {
        if case .raft(let group, let raft) = message {
            onSend(from, group, raft)
            if case .append(let append) = raft.payload { onEntries(group, append.entries) }
        }
        guard !isCut(from, to) else {
            hold(message, on: connection)
            totals.dropped += 1
            return
        }
        let distance = farSite.nodes.contains(from) == farSite.nodes.contains(to) ? 0 : farSite.delay
        let latency = distance + 50_000 + UInt64(randomness.below(150_000))
        if case .call(let call) = message, randomness.chance(callDisorderProbability) {
            totals.callsDisordered += 1
            deliver(message, from, to, connection, at: world.now + UInt64(randomness.below(2_000_000_000)))
            if randomness.chance(0.5) || Self.waitTopics.contains(call.topic) { return }
        }
        if case .snapshotChunk(let chunk) = message { onChunk(chunk, from, to) }
        if case .snapshotChunk = message, let pace = pieceNanoseconds[to] {
            let time = max(lastPiece[to] ?? 0, world.now) + pace
            lastPiece[to] = time
            return deliver(message, from, to, connection, at: time)
        }
        guard case .raft(let group, let raft) = message, !keepsRaftOrder else {
            connection.lastArrival = max(connection.lastArrival + 1, world.now + latency)
            deliver(message, from, to, connection, at: connection.lastArrival)
            return
        }
        let hasEntries = if case .append(let append) = raft.payload { !append.entries.isEmpty } else { false }
        let isDeaf = world.now < deafUntil[to]?[group] ?? 0
        if isDeaf || (losesEntries && hasEntries) || randomness.chance(lossProbability) {
            totals.dropped += 1
            return
        }
        if randomness.chance(duplicateProbability) {
            totals.duplicated += 1
            deliver(message, from, to, connection, at: world.now + latency + UInt64(randomness.below(5_000_000)))
        }
        var late = (lag[to] ?? 0) + (groupLag[to]?[group] ?? 0)
        if randomness.chance(reorderProbability) {
            totals.reordered += 1
            late += UInt64(randomness.below(30_000_000))
        }
        if hasEntries, randomness.chance(damageProbability) {
            totals.damaged += 1
            deliver(.raft(group, damaged(raft)), from, to, connection, at: world.now + latency)
            return
        }
        deliver(message, from, to, connection, at: world.now + latency + late)
    }

    private func damaged(_ message: Message) -> Message {
        guard case .append(var append) = message.payload else { return message }
        let index = randomness.below(append.entries.count)
        if append.entries[index].payload.isEmpty {
            append.entries[index].payload = [1]
        } else {
            let byte = randomness.below(append.entries[index].payload.count)
            append.entries[index].payload[byte] ^= UInt8(1 << randomness.below(8))
        }
        return Message(.append(append), from: message.from, to: message.to, term: message.term)
    }

    private func deliver(
        _ message: PeerMessage,
        _ from: NodeID,
        _ to: NodeID,
        _ connection: Connection,
        at time: UInt64
    ) {
        let life = receivers[to]?.life
        world.after(time > world.now ? time - world.now : 0) { [self] in
            guard connection.isOpen, !isCut(from, to), let target = receivers[to], target.life == life else {
                hold(message, on: connection)
                totals.dropped += 1
                return
            }
            totals.delivered += 1
            target.home.execute { [world] in
                world.charge(bytes: message.clientBytes)
                target.receiver.receive([message], from: from)
            }
        }
    }
}

extension PeerMessage {
    /// The size of the clients' requests, replies and writes in the message.
    fileprivate var clientBytes: Int {
        switch self {
        case .requests(let requests): return requests.payload.count
        case .replies(let replies): return replies.payload.count
        case .raft(_, let message):
            guard case .append(let append) = message.payload else { return 0 }
            return append.entries.reduce(0) { $0 + $1.payload.count }
        default: return 0
        }
    }
}

/// One node's end of the simulated network.
///
// SENDABLE: the simulator runs in one thread.
final class SimulatedTransport: PeerTransport, @unchecked Sendable {
    private let network: SimulatedNetwork
    private let node: NodeID

    init(_ network: SimulatedNetwork, _ node: NodeID) {
        self.network = network
        self.node = node
    }

    func send(_ messages: [PeerMessage], to node: NodeID) -> Bool {
        network.send(messages, from: self.node, to: node)
    }

    func isConnected(_ node: NodeID) -> Bool {
        network.isConnected(self.node, node)
    }

    // All simulated nodes dial each other, so addresses are not needed.
    func setPeer(_ node: NodeID, address: String) {}

    func removePeer(_ node: NodeID) { network.drop(self.node, node) }

    var peers: [NodeID] { network.attached.filter { $0 != node } }
}
