import Foundation
import Synchronization
import Testing

/// A cluster of real processes in a temporary folder, on free ports, driven by scripts/cluster.
final class TestCluster: Sendable {
    /// A node as cluster.json describes it.
    struct Node: Decodable {
        let id: Int
        let config: String
        let data: String
        let resp: Int
        let http: Int
        let grpc: Int
        let peer: Int
        /// The port for clients of Redis Cluster; 0 without the option `--cluster-listeners`.
        let respCluster: Int
        /// The port for clients of Redis Sentinel; 0 unless the test asked for sentinels.
        let respSentinel: Int
        /// The port for clients of etcd; 0 without the option `--etcd`.
        let etcd: Int
    }

    let folder: TemporaryFolder
    private let known: Mutex<[Node]>

    /// All nodes, including removed ones.
    var nodes: [Node] { known.withLock { $0 } }

    private init(folder: TemporaryFolder, nodes: [Node]) {
        self.folder = folder
        known = Mutex(nodes)
    }

    /// Runs `body` with a ready cluster, and always stops the cluster afterwards.
    ///
    /// If `body` fails, the tails of the nodes' logs are attached to the failure. With `diskBytes`, each node gets a
    /// `SmallDisk` of that size. `options` are passed to `scripts/cluster start`.
    ///
    /// The nodes have the timeouts of `Patience`, which `settings` override. Tests of failover and of large writes
    /// clear `isPatient` to get the shipped timeouts.
    static func run(
        nodes count: Int = 3,
        settings: [String] = [],
        options: [String] = [],
        isPatient: Bool = true,
        hasSentinels: Bool = false,
        diskBytes: Int? = nil,
        _ body: (TestCluster) throws -> Void
    ) throws {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        let disks = try diskBytes.map { bytes in
            try (1...count).map { try SmallDisk(at: folder.file("n\($0)"), bytes: bytes) }
        }
        defer { for disk in disks ?? [] { disk.remove() } }
        let patience = isPatient ? try Patience.settings(forNodes: count) : []
        let overrides = (patience + settings).flatMap { ["--config-set", $0] }
        let flags = options + (hasSentinels ? [] : ["--no-sentinels"]) + overrides
        let started = try script(
            folder,
            ["start", "--nodes", "\(count)", "--base-port", "auto", "--timeout", "60"] + flags,
            within: 90
        )
        try #require(started.code == 0, "\(started.everything)")
        let cluster = TestCluster(folder: folder, nodes: try described(folder))
        defer { cluster.killAll() }
        do {
            try body(cluster)
        } catch {
            Issue.record("\(error)\n\(cluster.logs)")
        }
    }

    /// The nodes that cluster.json names.
    private static func described(_ folder: TemporaryFolder) throws -> [Node] {
        struct Description: Decodable {
            let nodes: [Node]
        }
        let text = try Data(contentsOf: folder.file("cluster.json"))
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        return try decoder.decode(Description.self, from: text).nodes
    }

    /// Starts a new or wiped node, which waits to be added to the cluster.
    ///
    /// Returns the node's peer address.
    func join(_ id: Int) throws -> String {
        let address = try script("join", "\(id)")
        let all = try Self.described(folder)
        known.withLock { $0 = all }
        return address
    }

    /// Starts a node directly, with extra arguments; the caller must stop it.
    func launch(_ id: Int, _ arguments: [String]) throws -> Process {
        let process = Process()
        process.executableURL = URL(filePath: Programs.kvnode)
        process.arguments = ["--config", try node(id).config] + arguments
        process.standardError = FileHandle.nullDevice
        try process.run()
        return process
    }

    private static func script(
        _ folder: TemporaryFolder,
        _ arguments: [String],
        within seconds: Double
    ) throws -> Command {
        var all = arguments
        all.insert(contentsOf: ["--dir", folder.url.path], at: 1)
        return try Command.run(Programs.cluster, all, environment: ["KVNODE": Programs.kvnode], within: seconds)
    }

    /// Runs scripts/cluster on this cluster and expects success; returns what it printed.
    @discardableResult
    func script(_ arguments: String..., within seconds: Double = 90) throws -> String {
        let command = try Self.script(folder, arguments, within: seconds)
        try #require(command.code == 0, "scripts/cluster \(arguments): \(command.everything)\n\(logs)")
        return command.text.trimmingCharacters(in: .whitespacesAndNewlines)
    }

    /// Runs scripts/cluster without expecting success.
    func tryScript(_ arguments: String...) throws -> Command { try Self.script(folder, arguments, within: 90) }

    func node(_ id: Int) throws -> Node { try #require(nodes.first { $0.id == id }) }

    /// Kills the leader; returns its number.
    func killLeader() throws -> Int {
        let printed = try script("kill", "leader")
        return try #require(Int(printed))
    }

    /// Restarts all nodes without data, with their peer traffic going through relays that the caller must stop.
    func putRelaysBetween() throws -> [Int: PeerRelay] {
        killAll()
        var relays: [Int: PeerRelay] = [:]
        for node in nodes {
            relays[node.id] = try PeerRelay(to: node.peer)
            try FileManager.default.removeItem(atPath: node.data)
        }
        for node in nodes {
            var text = try String(contentsOfFile: node.config, encoding: .utf8)
            for other in nodes {
                let relay = try #require(relays[other.id])
                text = text.replacingOccurrences(of: "\"127.0.0.1:\(other.peer)\"", with: "\"127.0.0.1:\(relay.port)\"")
            }
            try Data(text.utf8).write(to: URL(filePath: node.config))
        }
        try script("start")
        return relays
    }

    /// The node that says it leads the data group; nil if none does within 30 seconds.
    ///
    /// It waits because a busy machine can cause an election at any time.
    func leader() throws -> Int? {
        var found: Int?
        _ = try Poll.until(30) {
            found = try currentLeader()
            return found != nil
        }
        return found
    }

    private func currentLeader() throws -> Int? {
        struct Status: Decodable {
            struct Node: Decodable {
                let id: Int
                let role: String?
                let term: Int64?
            }
            let nodes: [Node]
        }
        let command = try tryScript("status", "--json")
        let status = try JSONDecoder().decode(Status.self, from: Data(command.output))
        return status.nodes.filter { $0.role == "leader" }.max { ($0.term ?? 0) < ($1.term ?? 0) }?.id
    }

    func signal(_ id: Int, _ number: Int32) throws {
        kill(try process(id), number)
    }

    /// Sets the open-file limit of a running node.
    func limitDescriptors(_ id: Int, to count: Int) throws {
        let limited = try Command.run("/usr/bin/prlimit", ["--pid", "\(try process(id))", "--nofile=\(count):"])
        try #require(limited.code == 0, "\(limited.everything)")
    }

    /// The process that runs a node.
    private func process(_ id: Int) throws -> Int32 {
        let text = try String(contentsOf: folder.file("n\(id).pid"), encoding: .utf8)
        let pid = try #require(Int32(text.trimmingCharacters(in: .whitespacesAndNewlines)))
        try #require(isOurs(pid, try node(id)))
        return pid
    }

    /// Kills every running node with SIGKILL.
    func killAll() {
        for node in nodes {
            // A stopped node's pid file is missing or stale.
            if let text = try? String(contentsOf: folder.file("n\(node.id).pid"), encoding: .utf8),
                let pid = Int32(text.trimmingCharacters(in: .whitespacesAndNewlines)), isOurs(pid, node)
            {
                kill(pid, SIGKILL)
                _ = Poll.until(10) { !isOurs(pid, node) }
            }
        }
    }

    /// Whether `pid` still belongs to this node, since process ids are reused.
    private func isOurs(_ pid: Int32, _ node: Node) -> Bool {
        // The process has exited.
        guard let arguments = try? String(contentsOfFile: "/proc/\(pid)/cmdline", encoding: .utf8) else { return false }
        return arguments.contains(node.config)
    }

    /// Waits until the given nodes, by default all, have the same applied index in the data group.
    func waitCaughtUp(_ ids: [Int]? = nil, within seconds: Double = 60) throws {
        let chosen = nodes.filter { ids?.contains($0.id) ?? true }
        let isEqual = Poll.until(seconds) {
            let applied = chosen.map { appliedIndex($0) }
            return applied.allSatisfy { $0 != nil && $0 == applied[0] }
        }
        try #require(isEqual, "applied indexes: \(chosen.map { appliedIndex($0) })")
    }

    func appliedIndex(_ node: Node) -> Int64? {
        // A node that does not answer has not caught up.
        guard let status = try? HTTPExchange.send("GET", "/status", port: node.http, within: 2),
            let groups = status.object["groups"] as? [[String: Any]],
            let group = groups.first(where: { "\($0["id"] ?? "")" == "1" })
        else { return nil }
        return Int64("\(group["appliedIndex"] ?? "")")
    }

    /// Retries a RESP command until the reply is not an error; for use right after a failure.
    func askUntilServed(_ id: Int, _ words: [String], within seconds: Double = 30) throws -> RESPConnection.Answer {
        try askUntilServed(id, bytes: words.map { Array($0.utf8) }, within: seconds, eachWithin: 5)
    }

    /// Retries a command with binary arguments until the reply is not an error.
    func askUntilServed(
        _ id: Int,
        bytes words: [[UInt8]],
        within seconds: Double = 60,
        eachWithin attemptSeconds: Double = 30
    ) throws -> RESPConnection.Answer {
        let port = try node(id).resp
        var last = "no answer"
        var served: RESPConnection.Answer?
        _ = Poll.until(seconds) {
            do {
                let answer = try RESPConnection(port: port, within: attemptSeconds).ask(words)
                if case .error(let text) = answer {
                    last = text
                } else {
                    served = answer
                }
            } catch {
                last = "\(error)"
            }
            return served != nil
        }
        let start = words.prefix(3).map { String(decoding: $0.prefix(40), as: UTF8.self) }
        return try #require(served, "node \(id), \(start): \(last)")
    }

    /// The end of a node's log.
    func log(_ id: Int, bytes: Int = 4_000) -> String {
        // A missing log counts as empty.
        let text = (try? Data(contentsOf: folder.file("n\(id).log"))) ?? Data()
        return String(decoding: text.suffix(bytes), as: UTF8.self)
    }

    private var logs: String {
        nodes.map { "--- node \($0.id)\n\(log($0.id, bytes: 2_000))" }.joined(separator: "\n")
    }

    /// Runs kvctl against all nodes, or one.
    func kvctl(_ arguments: String..., node id: Int? = nil, input: [UInt8] = []) throws -> Command {
        let environment = Self.environment(nodes.filter { id == nil || $0.id == id })
        let words = Patience.extending(kvctl: arguments)
        return try Command.run(Programs.kvctl, words, input: input, environment: environment, within: 60)
    }

    /// The environment that gives kvctl the nodes' endpoints.
    var environment: [String: String] { Self.environment(nodes) }

    private static func environment(_ nodes: [Node]) -> [String: String] {
        environment(resp: nodes.map(\.resp), http: nodes.map(\.http))
    }

    static func environment(resp: [Int], http: [Int]) -> [String: String] {
        ["KVCTL_ENDPOINTS": resp, "KVCTL_HTTP_ENDPOINTS": http].mapValues { ports in
            ports.map { "127.0.0.1:\($0)" }.joined(separator: ",")
        }
    }
}
