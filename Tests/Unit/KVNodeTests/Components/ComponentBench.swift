import KVBase
import KVEnvironment
import KVReplication
import KVSimulation
import KVTransport
import Logging

@testable import KVNode

/// The basic components of node 1 in a three-node cluster, without a `Node` or running replicas.
///
/// The tests act as the peers.
struct ComponentBench {
    let world = SimulatedWorld(seed: 1)
    let transport = RecordingTransport()
    let groups = HostedGroups()
    let peers = Peers(idleNanoseconds: 1_000_000_000)
    let parts: NodeParts
    let context: NodeContext
    let lifecycle: Lifecycle
    let cluster: ClusterView
    let calls: PeerCalls
    let leaders: LeaderDirectory
    let controllerClient: ControllerClient
    let parking: RequestParking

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
        parts = try NodeOpener(settings: settings, environment: environment, log: log).open()
        parts.host.outbox.attach(transport)
        context = NodeContext(
            settings: settings,
            identity: parts.identityStore.identity,
            environment: environment,
            log: log,
            turnEnd: parts.host.turnEnd
        )
        lifecycle = Lifecycle(context, participation: Participation(context.identity, hasSeenElection: false))
        cluster = ClusterView(context, parts.controller, groups, peers, initialShardMap: parts.initialShardMap)
        calls = PeerCalls(context, parts.host.outbox, lifecycle, cluster, firstID: 0)
        leaders = LeaderDirectory(context, parts.controller, groups, cluster, calls)
        controllerClient = ControllerClient(context, parts.controller, groups, lifecycle, cluster, calls)
        parking = RequestParking(context, parts.controller, cluster, leaders)
        cluster.followPlacements()
    }

    func makeRouter() -> Router {
        Router(
            context,
            parts.host.outbox,
            parts.controller,
            groups,
            nil,
            lifecycle,
            cluster,
            calls,
            leaders,
            controllerClient,
            parking,
            firstID: 0
        )
    }

    func connect(_ node: NodeID) {
        var settings = context.settings
        settings.node = node
        peers.noteConnected(DataDirectory.joinHello(settings, context.identity))
    }

    /// Connects a peer that claims to lead group 1.
    func elect(_ node: NodeID, term: Term = 1) {
        connect(node)
        _ = leaders.replaceClaims(of: node, with: LeaderClaims([GroupID(1): term]))
    }

    /// Lets time pass, and hands the queued messages to the transport.
    func run(for duration: Duration = .milliseconds(1)) {
        world.run(for: duration)
        parts.host.outbox.flush { _, _ in }
    }

    /// Replies to the most recently sent peer call.
    func answer(_ payload: [UInt8]) {
        for case (let node, .call(let call)) in transport.sent.suffix(1) {
            calls.receive(PeerCall(.answer, id: call.id, topic: call.topic, payload: payload), from: node)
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
