import Foundation
import KVTestSupport
import Testing

/// The redis-server on PATH, on free loopback ports and with a password.
struct RedisServer {
    let port: Int
    /// The port that speaks TLS, if the server has certificates.
    let tlsPort: Int
    let busPort: Int
    let dumpFile: URL
    let client: RESPConnection
    private let process = Process()

    var address: String { "redis://:secret@127.0.0.1:\(port)" }

    /// Starts a server, or a sentinel if its configuration is given.
    ///
    /// With `certificates`, a folder from scripts/certificates for the name `redis`, it also speaks TLS.
    init(
        in folder: TemporaryFolder,
        _ options: [String] = [],
        certificates: String? = nil,
        sentinel: String? = nil
    ) throws {
        let ports = try TakenPort.free(3)
        let port = ports[0]
        (self.port, tlsPort, busPort, dumpFile) = (port, ports[1], ports[2], folder.file("\(port).rdb"))
        var words = [
            "--save", "", "--dbfilename", "\(port).rdb", "--repl-diskless-sync-delay", "0", "--masterauth", "secret",
        ]
        words += ["--cluster-config-file", "\(port).nodes", "--cluster-port", "\(ports[2])"]
        if let sentinel {
            try Data(sentinel.utf8).write(to: folder.file("\(port).conf"))
            words = [folder.file("\(port).conf").path, "--sentinel"]
        }
        words += ["--port", "\(port)", "--bind", "127.0.0.1", "--dir", folder.url.path, "--logfile", "\(port).log"]
        if let certificates {
            words += ["--tls-port", "\(ports[1])", "--tls-ca-cert-file", certificates + "/ca.pem"]
            words += ["--tls-cert-file", certificates + "/redis.pem", "--tls-key-file", certificates + "/redis.key"]
        }
        process.executableURL = URL(filePath: try #require(ForeignClients.redisServer))
        process.arguments = words + ["--requirepass", "secret"] + options
        try process.run()
        _ = Poll.until(30) { (try? RESPConnection(port: port)) != nil }
        client = try RESPConnection(port: port, within: 30)
        try client.run("AUTH secret")
    }

    /// Runs `body` with a server, and a cluster of one node to import it into.
    static func run(_ body: (RedisServer, TestCluster, _ target: RESPConnection) throws -> Void) throws {
        try TestCluster.run(nodes: 1) { cluster in
            let redis = try RedisServer(in: cluster.folder, ["--databases", "17"])
            defer { redis.kill() }
            try body(redis, cluster, try RESPConnection(port: cluster.node(1).resp, within: 30))
        }
    }

    func kill() {
        if process.isRunning { Foundation.kill(process.processIdentifier, SIGKILL) }
        process.waitUntilExit()
    }

    /// The reply to a command that returns a text.
    func text(_ line: String) throws -> String {
        guard case .bulk(let bytes) = try client.ask(line.split(separator: " ").map { Array($0.utf8) }) else {
            return ""
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}

extension TestCluster {
    /// Starts `kvctl import --follow` in the background.
    func follow(_ address: String, _ options: [String] = []) throws -> BackgroundProgram {
        let words = ["import", "--from", address, "--follow"] + options
        return try BackgroundProgram(Programs.kvctl, words, environment: environment, in: folder)
    }
}
