import Foundation
import Testing

/// A cluster configured from config/secure, on free ports, with certificates from scripts/certificates.
final class SecureCluster {
    struct Node {
        let id: Int
        let resp: Int
        let http: Int
        let grpc: Int
        let peer: Int
        /// The port for Redis Cluster clients.
        let cluster: Int
    }

    let folder: TemporaryFolder
    let nodes: [Node]
    private var processes: [Int: Process] = [:]

    /// The first administrator's credentials.
    var administrator: (name: String, password: String) {
        get throws {
            let text = try String(contentsOf: folder.file("certs/administrator"), encoding: .utf8)
            let parts = text.trimmingCharacters(in: .newlines).split(separator: ":", maxSplits: 1).map(String.init)
            return (parts[0], parts[1])
        }
    }

    var authority: String { folder.file("certs/ca.pem").path }

    static func run(_ body: (SecureCluster) throws -> Void) throws {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        let cluster = try SecureCluster(folder)
        defer { cluster.killAll() }
        do {
            for node in cluster.nodes { try cluster.start(node.id) }
            try cluster.waitReady()
            try body(cluster)
        } catch {
            Issue.record("\(error)\n\(cluster.logs)")
        }
    }

    private init(_ folder: TemporaryFolder) throws {
        self.folder = folder
        let made = try Command.run(
            Programs.root.appending(path: "scripts/certificates").path,
            ["--out", folder.file("certs").path]
        )
        try #require(made.code == 0, "\(made.everything)")
        let ports = try TakenPort.free(15)
        nodes = (0..<3).map {
            Node(
                id: $0 + 1,
                resp: ports[$0],
                http: ports[3 + $0],
                grpc: ports[9 + $0],
                peer: ports[6 + $0],
                cluster: ports[12 + $0]
            )
        }
        for node in nodes {
            let source = Programs.root.appending(path: "config/secure/n\(node.id).yaml")
            var text = try String(contentsOf: source, encoding: .utf8)
            for other in nodes {
                text = text.replacingOccurrences(of: "127.0.0.1:740\(other.id)", with: "127.0.0.1:\(other.peer)")
                text = text.replacingOccurrences(of: "127.0.0.1:640\(other.id)", with: "127.0.0.1:\(other.resp)")
                text = text.replacingOccurrences(of: "127.0.0.1:641\(other.id)", with: "127.0.0.1:\(other.cluster)")
                text = text.replacingOccurrences(of: "127.0.0.1:808\(other.id)", with: "127.0.0.1:\(other.http)")
                text = text.replacingOccurrences(of: "127.0.0.1:908\(other.id)", with: "127.0.0.1:\(other.grpc)")
            }
            text = text.replacingOccurrences(of: "config/secure/certs", with: folder.file("certs").path)
            text = text.replacingOccurrences(of: "data/secure-n\(node.id)", with: folder.file("data\(node.id)").path)
            text = text.replacingOccurrences(of: "\ntls:\n", with: "\ntls:\n  reload_interval: 200ms\n")
            try Data(text.utf8).write(to: folder.file("n\(node.id).yaml"))
        }
    }

    func start(_ id: Int, _ more: [String] = []) throws {
        let process = Process()
        process.executableURL = URL(filePath: Programs.kvnode)
        process.arguments = try ["--config", folder.file("n\(id).yaml").path] + Patience.flags() + more
        process.currentDirectoryURL = folder.url
        let log = folder.file("n\(id).log")
        if !FileManager.default.fileExists(atPath: log.path) { try Data().write(to: log) }
        let handle = try FileHandle(forWritingTo: log)
        try handle.seekToEnd()
        process.standardError = handle
        process.standardOutput = handle
        try process.run()
        processes[id] = process
    }

    func stop(_ id: Int) {
        guard let process = processes.removeValue(forKey: id) else { return }
        process.terminate()
        process.waitUntilExit()
    }

    func killAll() {
        for process in processes.values {
            kill(process.processIdentifier, SIGKILL)
            process.waitUntilExit()
        }
        processes = [:]
    }

    /// Waits until every node is ready and accepts the administrator's login.
    func waitReady() throws {
        let (name, password) = try administrator
        for node in nodes {
            let isReady = Poll.until(40) {
                // Check readiness before logging in, because a few failed logins trigger rate limiting.
                guard (try? curl(node.id, [], "/readyz")) == "200" else { return false }
                return (try? curl(node.id, ["-u", "\(name):\(password)"], "/status")) == "200"
            }
            try #require(isReady, "node \(node.id) is not ready")
        }
    }

    /// Gives a node another certificate.
    func renewCertificate(_ id: Int) throws {
        for file in ["n\(id).pem", "n\(id).key"] {
            try FileManager.default.removeItem(at: folder.file("certs/\(file)"))
        }
        let made = try Command.run(
            Programs.root.appending(path: "scripts/certificates").path,
            ["--out", folder.file("certs").path]
        )
        try #require(made.code == 0, "\(made.everything)")
    }

    /// The serial number of the certificate that a port shows.
    func serial(ofPort port: Int) throws -> String {
        let shown = try Command.run("/usr/bin/openssl", ["s_client", "-connect", "127.0.0.1:\(port)"])
        return try Command.run("/usr/bin/openssl", ["x509", "-noout", "-serial"], input: shown.output).text
    }

    /// Sends a request with curl, and returns the HTTP status.
    func curl(_ id: Int, _ arguments: [String], _ path: String) throws -> String {
        let node = nodes[id - 1]
        let common = ["-s", "-o", "/dev/null", "-w", "%{http_code}", "--cacert", authority, "--max-time", "10"]
        return try Command.run("/usr/bin/curl", common + arguments + ["https://127.0.0.1:\(node.http)\(path)"]).text
    }

    /// Sends a request with curl, and returns the HTTP status and body.
    func page(_ id: Int, _ arguments: [String], _ path: String) throws -> (status: String, text: String) {
        let node = nodes[id - 1]
        let common = [
            "-s", "--path-as-is", "-w", "\n%{http_code}", "--cacert", authority, "--max-time", "10", "--request-target",
            path,
        ]
        let text = try Command.run("/usr/bin/curl", common + arguments + ["https://127.0.0.1:\(node.http)/"]).text
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        return (String(lines.last ?? ""), lines.dropLast().joined(separator: "\n"))
    }

    func reading(_ id: Int) throws -> ProcessReading {
        try ProcessReading(#require(processes[id]).processIdentifier)
    }

    /// Makes a stopped node use another node's certificate from its next start.
    func useCertificate(of other: Int, on id: Int) throws {
        let file = folder.file("n\(id).yaml")
        let text = try String(contentsOf: file, encoding: .utf8)
        try Data(
            text.replacing("/n\(id).pem", with: "/n\(other).pem").replacing("/n\(id).key", with: "/n\(other).key").utf8
        )
        .write(to: file)
    }

    /// The environment that gives kvctl the cluster's endpoints and the administrator's credentials.
    var environment: [String: String] {
        get throws {
            let (name, password) = try administrator
            return [
                "KVCTL_ENDPOINTS": nodes.map { "127.0.0.1:\($0.resp)" }.joined(separator: ","),
                "KVCTL_HTTP_ENDPOINTS": nodes.map { "127.0.0.1:\($0.http)" }.joined(separator: ","),
                "KVCTL_CA": authority, "KVCTL_USER": name, "KVCTL_PASSWORD": password,
            ]
        }
    }

    /// Writes a kvctl configuration whose current context logs in to this cluster as the administrator.
    func writeContext(to file: URL) throws {
        let secret = folder.file("administrator-password")
        try Data(administrator.password.utf8).write(to: secret)
        let context = [
            "endpoints": nodes.map { "127.0.0.1:\($0.resp)" }.joined(separator: ","),
            "httpEndpoints": nodes.map { "127.0.0.1:\($0.http)" }.joined(separator: ","), "ca": authority,
            "user": try administrator.name, "passwordFile": secret.path,
        ]
        let contexts: [String: Any] = ["current": "closed", "contexts": ["closed": context]]
        try JSONSerialization.data(withJSONObject: contexts).write(to: file)
        for file in [file, secret] {
            try FileManager.default.setAttributes([.posixPermissions: 0o600], ofItemAtPath: file.path)
        }
    }

    /// The endpoints and credentials for the Python clients and the KVClient example.
    var clientEnvironment: [String: String] {
        get throws {
            let (name, password) = try administrator
            return ["KV_CA": authority, "KV_USER": name, "KV_PASSWORD": password]
        }
    }

    /// The output of redis-cli, without trailing newlines.
    func redis(_ id: Int, user: String? = nil, password: String = "", _ words: [String]) throws -> String {
        var arguments = ["-p", "\(nodes[id - 1].resp)", "--tls", "--cacert", authority]
        if let user { arguments += ["--user", user, "--pass", password, "--no-auth-warning"] }
        let command = try Command.run("/usr/bin/redis-cli", arguments + words)
        return (command.text + command.errors).trimmingCharacters(in: .newlines)
    }

    /// Runs kvctl as `user`, or by default as the administrator.
    func kvctl(
        _ arguments: [String],
        user: (name: String, password: String)? = nil,
        input: String = ""
    ) throws -> Command {
        let (name, password) = try user ?? administrator
        let flags = [
            "--endpoints", nodes.map { "127.0.0.1:\($0.resp)" }.joined(separator: ","),
            "--http-endpoints", nodes.map { "127.0.0.1:\($0.http)" }.joined(separator: ","), "--ca", authority,
        ]
        return try Command.run(
            Programs.kvctl,
            arguments + flags,
            input: Array(input.utf8),
            environment: ["KVCTL_USER": name, "KVCTL_PASSWORD": password]
        )
    }

    func log(_ id: Int) -> String {
        // A missing log counts as empty.
        String(decoding: (try? Data(contentsOf: folder.file("n\(id).log"))) ?? Data(), as: UTF8.self)
    }

    private var logs: String { nodes.map { "n\($0.id): \(log($0.id).suffix(3_000))" }.joined(separator: "\n") }
}
