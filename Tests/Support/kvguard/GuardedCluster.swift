import KVBase
import KVNode
import KVNodeCore
import KVRESP
import KVRedisCommands
import KVReplication
import KVRequests
import KVSimulation
import KVTelemetry
import Logging

/// Three nodes with their Redis listeners, on simulated disks and in virtual time.
struct GuardedCluster {
    /// A node with its simulated thread, transport and Redis server.
    final class Host: Sendable {
        let id: NodeID
        let node: Node
        let home: VirtualThread
        let loop: VirtualLoop
        let transport: VirtualTransport
        let server: RESPServer

        init(_ settings: NodeSettings, in time: VirtualTime) throws {
            id = settings.node
            home = VirtualThread(in: time)
            loop = VirtualLoop(home)
            transport = VirtualTransport(of: id)
            let disk = SimulatedFileSystem()
            // The kernel's page cache holds every block.
            disk.faults.cachedReadProbability = 1
            let environment = NodeEnvironment(
                fileSystem: disk,
                home: home,
                logThread: VirtualThread(in: time, delayNanoseconds: 200_000),
                readers: VirtualThread(in: time, delayNanoseconds: 20_000),
                background: VirtualThread(in: time, delayNanoseconds: 30_000),
                flushers: VirtualThread(in: time, delayNanoseconds: 30_000),
                clock: time,
                randomness: SeededRandomness(seed: id.rawValue)
            )
            let logger = Logger(label: "guard") { _ in SwiftLogNoOpLogHandler() }
            node = try Node.open(settings, environment: environment, log: logger)
            var resp = RESPSettings(node: id, softwareVersion: "0") { time.wallMilliseconds }
            // Disable the slow log: it reads the real clock, and callgrind makes every command slow.
            resp.slowLogMicrosecondsDefault = 3_600_000_000
            resp.slowNanoseconds = 3_600_000_000_000
            server = RESPServer(service: node, settings: resp, metrics: MetricRegistry(), logger: logger)
        }
    }

    // SENDABLE: the program has one thread.
    private final class Answer<Value>: @unchecked Sendable {
        var value: Value?
    }

    private let time = VirtualTime()
    private let hosts: [Host]

    /// Starts the nodes and lets them elect their leaders.
    init() throws {
        let members = (1...3).map { NodeSettings.Member(id: NodeID($0), peerAddress: "node\($0):7400") }
        hosts = try members.map { [time] member in
            var settings = NodeSettings(node: member.id, members: members, dataDirectory: "data")
            // A run would carry applied entries across the start or the end of the count.
            settings.group.followersApplyInRuns = false
            // 4 MiB is small enough to prepare quickly, and large enough for all writes of a scenario.
            settings.logSegmentBytes = 4 << 20
            settings.checkedBytesPerSecond = 0
            settings.blockCacheBytes = 128 << 10
            return try Host(settings, in: time)
        }
        for host in hosts { try ask(host) { $0(host.node.start(host.transport)) } }
        for (index, host) in hosts.enumerated() {
            for peer in hosts[..<index] { try connect(host, peer) }
        }
        time.run(seconds: 3)
    }

    /// The leader of the data group, and one of its followers.
    func roles() throws -> (leader: Host, follower: Host) {
        let leaders = hosts.filter { $0.node.reigns.contains { $0.group != .controller } }
        guard leaders.count == 1, let follower = hosts.first(where: { $0 !== leaders[0] }) else {
            throw GuardError("the nodes elected no leader: \(hosts.map(\.node.summary))")
        }
        return (leaders[0], follower)
    }

    /// Moves all keys of a node into SSTables.
    func compact(_ host: Host) throws {
        _ = try ask(host) { host.node.compact(nil, completion: $0) }.get()
    }

    func cacheMisses(of host: Host) throws -> UInt64 {
        try ask(host) { $0(host.node.measurements.storage.cacheMisses) }
    }

    private func connect(_ one: Host, _ other: Host) throws {
        let directions = [(one, other), (other, one)]
        for (host, peer) in directions {
            let verdict = try ask(host) { host.node.admit(peer.node.hello, completion: $0) }
            guard verdict == .admitted else { throw GuardError("node \(host.id) refused node \(peer.id): \(verdict)") }
        }
        for (host, peer) in directions {
            host.transport.connect(to: peer)
            host.home.execute {
                host.node.peerConnected(peer.node.hello)
                host.node.peerClock(peer.id, shows: peer.node.clockReading, roundTripNanoseconds: 100_000)
            }
        }
    }

    /// Starts `call` on the host's home scheduler, and runs all jobs until it has answered.
    private func ask<Value>(
        _ host: Host,
        _ call: @escaping @Sendable (@escaping @Sendable (Value) -> Void) -> Void
    ) throws -> Value {
        let answer = Answer<Value>()
        host.home.execute { call { answer.value = $0 } }
        guard time.run(until: { answer.value != nil }), let value = answer.value else {
            throw GuardError("node \(host.id) did not answer")
        }
        return value
    }
}
