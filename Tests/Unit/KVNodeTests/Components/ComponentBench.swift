import KVBase
import KVEnvironment
import KVReplication
import KVSimulation
import KVTransport
import Logging

@testable import KVNodeCore
@testable import KVRouting

/// The core of node 1 in a three-node cluster, without a `Node` or running replicas.
///
/// The tests act as the core.peers.
struct ComponentBench {
    let world = SimulatedWorld(seed: 1)
    let transport = RecordingTransport()
    let core: NodeCore
    let parking: RequestParking
    let router: Router
    private let routerOwner: WeakRouter.Owner

    init() throws {
        let members = (1...3).map { NodeSettings.Member(id: NodeID($0), peerAddress: "node\($0):7400") }
        var settings = NodeSettings(node: NodeID(1), members: members, dataDirectory: "/data")
        (settings.shardCount, settings.logSegmentBytes) = (1, 32 << 10)
        let domain = SimulatedDomain("node")
        let workers = world.makeWorkerPool("workers", in: domain)
        let environment = NodeEnvironment(
            fileSystem: SimulatedFileSystem(seed: 1),
            home: world.makeScheduler("home", in: domain),
            logThread: world.makeScheduler("log", in: domain),
            readers: workers,
            background: workers,
            flushers: workers,
            clock: SimulatedClock(world),
            randomness: world.randomness
        )
        let log = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let parts = try NodeOpener(settings: settings, environment: environment, log: log).open()
        core = NodeCore(settings: settings, environment: environment, log: log, parts: parts)
        core.outbox.attach(transport)
        parking = RequestParking(core)
        router = Router(core, nil, parking)
        routerOwner = WeakRouter.Owner(router)
        core.cluster.followPlacements()
    }

    func connect(_ node: NodeID) {
        var settings = core.settings
        settings.node = node
        core.peers.noteConnected(DataDirectory.joinHello(settings, core.identity))
    }

    /// Connects a peer that claims to lead group 1.
    func elect(_ node: NodeID, term: Term = 1) {
        connect(node)
        _ = core.leaders.replaceClaims(of: node, with: LeaderClaims([GroupID(1): term]))
    }

    /// Lets time pass, and hands the queued messages to the transport.
    func run(for duration: Duration = .milliseconds(1)) {
        world.run(for: duration)
        core.outbox.flush { _, _ in }
    }

    /// Replies to the most recently sent peer call.
    func answer(_ payload: [UInt8]) {
        for case (let node, .call(let call)) in transport.sent.suffix(1) {
            core.calls.receive(PeerCall(.answer, id: call.id, topic: call.topic, payload: payload), from: node)
        }
        run()
    }
}

/// SENDABLE: a simulated world has one thread.
final class RecordingTransport: PeerTransport, @unchecked Sendable {
    private(set) var sent: [(node: NodeID, message: PeerMessage)] = []
    let peers: [NodeID] = []

    func send(_ messages: [PeerMessage], to node: NodeID) -> Bool {
        sent += messages.map { (node, $0) }
        return true
    }

    func isConnected(_ node: NodeID) -> Bool { true }
    func setPeer(_ node: NodeID, address: String) {}
    func removePeer(_ node: NodeID) {}
    func queuedBytes(to node: NodeID) -> Int { 0 }
}

/// Keeps the result that a completion received.
///
/// SENDABLE: a simulated world has one thread.
final class Captured<Value, Failure: Error>: @unchecked Sendable {
    private(set) var value: Value?
    private(set) var error: Failure?

    func take(_ result: Result<Value, Failure>) {
        do { value = try result.get() } catch { self.error = error }
    }
}
