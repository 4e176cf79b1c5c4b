import Glibc
import KVBackup
import KVBase
import KVClient
import KVEnvironment
import KVPosix
import KVRESPReader

/// The nodes of a drill, which listen only on loopback.
final class DrillCluster {
    struct Member: Encodable {
        let id: Int
        let resp: String
        let http: String
        let grpc: String
        let directory: String
    }

    struct Keyspace: Encodable, Equatable {
        let database: UInt64
        let keys: UInt64
        let expiring: UInt64
    }

    private static let administrator = "drill"
    private static let startTimeout = Duration.seconds(300)

    let members: [Member]
    private let hasUsers: Bool
    private let client: KVClient
    private var processes: [NodeProcess] = []

    /// Writes the nodes' configurations.
    ///
    /// If the backup has users, logins are required, and a new administrator gets a random password.
    init(_ restored: DrillRestore.Outcome) throws {
        let (folder, peers, shardCount) = (restored.folder, restored.peers, restored.manifest.configuredShardCount)
        hasUsers = restored.hasUsers
        let free = try Self.freeAddresses(3 * peers.count, besides: peers)
        members = peers.indices.map {
            Member(
                id: $0 + 1,
                resp: free[3 * $0],
                http: free[3 * $0 + 1],
                grpc: free[3 * $0 + 2],
                directory: folder.node($0 + 1)
            )
        }
        var credentials: Credentials?
        if hasUsers {
            let password = hexadecimal(.random(in: 0 ... .max)) + hexadecimal(.random(in: 0 ... .max))
            try PosixFileSystem().replace(folder.administrator, with: Array("\(Self.administrator):\(password)\n".utf8))
            credentials = .password(user: Self.administrator, password: password)
        }
        func quoted(_ path: String) -> String { "'\(path.replacing("'", with: "''"))'" }
        let nodes = peers.enumerated().map { "{id: \($0 + 1), peer: '\($1)'}" }.joined(separator: ", ")
        for (member, peer) in zip(members, peers) {
            var text = """
                node: {id: \(member.id), data_dir: \(quoted(member.directory))}
                cluster: {name: drill, shards: \(shardCount), nodes: [\(nodes)]}
                resp: {listen: '\(member.resp)'}
                http: {listen: '\(member.http)'}
                grpc: {listen: '\(member.grpc)'}
                peer: {listen: '\(peer)'}

                """
            if hasUsers { text += "auth: {required: true, recovery_file: \(quoted(folder.administrator))}\n" }
            try PosixFileSystem().replace(member.directory + ".yaml", with: Array(text.utf8))
        }
        client = KVClient(
            .init(
                endpoints: members.compactMap { Endpoint($0.resp) },
                httpEndpoints: members.compactMap { Endpoint($0.http) },
                // The timeout is long because counting the keys reads all of them.
                requestTimeout: .seconds(6 * 3600),
                credentials: credentials
            )
        )
    }

    /// Starts the nodes, and waits until all of them serve requests.
    func start(_ program: String, settings: [String]) async throws {
        for member in members {
            let arguments = ["--config", member.directory + ".yaml"] + settings.flatMap { ["--set", $0] }
            processes.append(try NodeProcess(program, arguments, log: member.directory + ".log"))
        }
        let deadline = ContinuousClock.now + Self.startTimeout
        while let problem = await obstacle() {
            try checkIsRunning()
            guard ContinuousClock.now < deadline else {
                throw CtlFailure.unhealthy(
                    "the restored cluster is not ready after five minutes: \(problem); see \(members[0].directory).log"
                )
            }
            try await Task.sleep(for: .milliseconds(200))
        }
    }

    /// Counts the keys of each database, with a linearizable read of every shard.
    func keyspaces() async throws -> [Keyspace] {
        let reply = try await client.execute(["INFO", "keyspace"].map { Array($0.utf8) }, isRead: true)
        guard let text = reply.bytes else {
            throw CtlFailure.unhealthy("the restored cluster cannot count its keys: \(reply)")
        }
        return Self.keyspaces(in: String(decoding: text, as: UTF8.self))
    }

    func etcdKeyspaces() async throws -> [EtcdKeyspaceStatus] { try await client.etcdKeyspaces() }

    /// Reads lines such as `db0:keys=3,expires=1,avg_ttl=9`.
    static func keyspaces(in info: String) -> [Keyspace] {
        info.split(whereSeparator: \.isNewline).filter { $0.hasPrefix("db") }.compactMap { line in
            let numbers = line.split { !$0.isNumber }.compactMap { UInt64($0) }
            return numbers.count < 3 ? nil : Keyspace(database: numbers[0], keys: numbers[1], expiring: numbers[2])
        }
    }

    /// Throws if a node has ended, with the end of its log.
    func checkIsRunning() throws {
        guard let (member, _) = zip(members, processes).first(where: { !$1.isRunning }) else { return }
        let log = member.directory + ".log"
        let text = String(decoding: ((try? PosixFileSystem().readAll(log)) ?? []).suffix(2000), as: UTF8.self)
        let end = text.split(separator: "\n").suffix(3).joined(separator: "\n")
        throw CtlFailure.unhealthy("node \(member.id) of the drill has exited; \(log) ends with:\n\(end)")
    }

    /// Stops the nodes, and waits for them even if the task is cancelled.
    func stop() async {
        await client.shutdown()
        for signal in [SIGTERM, SIGKILL] {
            for process in processes { process.send(signal) }
            let deadline = ContinuousClock.now + .seconds(15)
            while processes.contains(where: \.isRunning), ContinuousClock.now < deadline { usleep(20_000) }
        }
    }

    /// Why the cluster cannot be used yet; nil if it can.
    private func obstacle() async -> ClientError? {
        for answer in await client.pages("/readyz", within: .seconds(2)) {
            if case .failure(let error) = answer.result { return error }
        }
        // Wait until the login works: the leader creates the administrator only shortly after its election.
        for answer in hasUsers ? await client.status(within: .seconds(5)) : [] {
            if case .failure(let error) = answer.result { return error }
        }
        return nil
    }

    /// Picks unused loopback addresses, below the ports that Linux gives to outgoing connections.
    static func freeAddresses(_ count: Int, besides taken: [String] = []) throws -> [String] {
        var found: [String] = []
        for _ in 0..<1000 where found.count < count {
            let port = UInt16.random(in: 10_000..<20_000)
            if !(taken + found).contains("127.0.0.1:\(port)"), LocalNodes.isFree(port) {
                found.append("127.0.0.1:\(port)")
            }
        }
        guard found.count == count else {
            throw CtlFailure(.error, "error", "cannot listen on 127.0.0.1; check that the loopback interface is up")
        }
        return found
    }
}
