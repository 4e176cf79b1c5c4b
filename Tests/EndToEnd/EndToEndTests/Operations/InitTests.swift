import Foundation
import KVClient
import KVTestSupport
import Testing

/// An operator's machine with a set-up from `kvctl init`, whose nodes run from their folders on free ports.
private final class Operator {
    let folder: TemporaryFolder
    private let ports: [Int]
    private(set) var nodes: [Int: BackgroundProgram] = [:]

    init() throws { (folder, ports) = (try TemporaryFolder(), try TakenPort.free(20)) }

    deinit {
        for node in nodes.values { node.kill() }
        for node in nodes.values { node.process.waitUntilExit() }
        folder.remove()
    }

    var directory: [String] { ["--dir", folder.file("setup").path] }

    func file(_ name: String) -> String { folder.file("setup/" + name).path }

    func text(_ name: String) throws -> String { try String(contentsOfFile: file(name), encoding: .utf8) }

    func resp(_ id: Int) -> Int { ports[5 * id - 5] }

    func http(_ id: Int) -> Int { ports[5 * id - 4] }

    func host(_ id: Int) -> String {
        let named = zip(["resp", "http", "grpc", "peer", "sentinel"], ports[(5 * id - 5)...]).map { "\($0)=\($1)" }
        return (["127.0.0.1"] + named).joined(separator: ",")
    }

    func kvctl(_ words: [String]) throws -> Command {
        try Command.run(Programs.kvctl, words, environment: ["KVCTL_CONFIG": folder.file("contexts.json").path])
    }

    func start(_ id: Int) throws {
        let arguments = try ["--config", file("node-\(id)/kvnode.yaml")] + Patience.flags()
        nodes[id] = try BackgroundProgram(Programs.kvnode, arguments, environment: [:], in: folder)
    }

    func startCluster(_ more: [String] = []) throws {
        try kvctl(["init", "--zones", "a,b,c"] + directory + more + (1...3).map(host)).successfulText()
        for id in 1...3 { try start(id) }
        for node in nodes.values { try node.wait(for: "taking part") }
        try requireHealth()
    }

    func requireHealth() throws {
        try Poll.result(60, of: { try kvctl(["status"]) }, until: { $0.code == 0 }).successfulText()
    }

    /// Runs a command that changes certificates, and waits until every node has loaded its new files.
    func change(_ words: [String]) throws {
        try kvctl(["certificates"] + words + directory).successfulText()
        for id in nodes.keys {
            let certificate = try text("node-\(id)/node.pem")
            let isServed = try Poll.until(60) {
                try Command.run("/usr/bin/openssl", ["s_client", "-connect", "127.0.0.1:\(resp(id))"]).text.contains(
                    certificate
                )
            }
            try #require(isServed, "node \(id) after \(words)")
        }
    }
}

private func mode(_ path: String) throws -> Int? {
    try FileManager.default.attributesOfItem(atPath: path)[.posixPermissions] as? Int
}

extension EndToEnd {
    @Suite struct `a cluster from kvctl init` {
        @Test(.needs("redis-cli", "curl", "openssl")) func `starts from its folders, and is secured`() throws {
            let machine = try Operator()
            try machine.startCluster(["--alias", "lb.example.net"])
            try machine.kvctl(["put", "greeting", "hello"]).successfulText()

            let (authority, password) = (machine.file("ca.pem"), String(try machine.text("password").dropLast()))
            let redis = ["-p", "\(machine.resp(2))", "--tls", "--cacert", authority]
            #expect(try Command.run("/usr/bin/redis-cli", redis + ["get", "greeting"]).text.contains("NOAUTH"))
            let login = ["--user", "admin", "--pass", password]
            #expect(try Command.run("/usr/bin/redis-cli", redis + login + ["get", "greeting"]).text == "hello\n")
            let curl = [
                "-fsS", "--noproxy", "*", "--cacert", authority, "-u", "admin:\(password)", "--connect-to",
                "::127.0.0.1:\(machine.http(3))", "https://lb.example.net/v1/kv/greeting",
            ]
            #expect(try Command.run("/usr/bin/curl", curl).successfulText() == "hello")
            for purpose in ["sslserver", "sslclient"] {
                let checks = ["verify", "-x509_strict", "-purpose", purpose, "-verify_hostname", "kv-node-1"]
                try Command.run("/usr/bin/openssl", checks + ["-CAfile", authority, machine.file("node-1/node.pem")])
                    .successfulText()
            }
            #expect(
                try machine.kvctl(["certificates", "status"]).successfulText().ranges(of: "in 365 days").count == 3
            )
            #expect(
                try ["", "ca.key", "password", "node-1/node.key"].map { try mode(machine.file($0)) } == [
                    0o700, 0o600, 0o600, 0o600,
                ]
            )
        }

        @Test func `replaces neither a set-up nor a context`() throws {
            let machine = try Operator()
            try machine.kvctl(["init", "kv1.example.net"] + machine.directory).successfulText()
            let contexts = try Data(contentsOf: machine.folder.file("contexts.json"))
            let other = machine.folder.file("other").path
            for (directory, cause) in [
                (machine.directory, "already holds"), (["--dir", other], "context 'kv' exists"),
            ] {
                let ran = try machine.kvctl(["init", "kv2.example.net"] + directory)
                #expect(ran.code == 1 && ran.errors.contains(cause), "\(ran.everything)")
            }
            #expect(try Data(contentsOf: machine.folder.file("contexts.json")) == contexts)
            #expect(!FileManager.default.fileExists(atPath: other))
            let second = try machine.kvctl(["init", "--name", "west", "--dir", other, "kv2.example.net"])
            #expect(try second.successfulText().contains("the current one is still 'kv'"))
        }

        @Test func `installs a folder and its renewal with safe modes`() throws {
            let machine = try Operator()
            let root = machine.folder.file("root").path
            let install = { (host: String) in
                try machine.kvctl(["host", "install", "--root", root, machine.file(host)])
            }
            try machine.kvctl(["init", "kv1.example.net", "kv2.example.net"] + machine.directory).successfulText()
            #expect(try install("kv1.example.net").errors.contains("has no user kv"))
            try FileManager.default.createDirectory(atPath: root + "/etc", withIntermediateDirectories: true)
            try Data("kv:x:\(getuid()):\(getgid())::/var/lib/kv:/bin/false\n".utf8).write(
                to: URL(filePath: root + "/etc/passwd")
            )

            try install("kv1.example.net/").successfulText()
            let names = ["etc/kv", "etc/kv/node.key", "etc/kv/administrator", "etc/kv/ca.pem", "var/lib/kv"]
            #expect(try names.map { try mode("\(root)/\($0)") } == [0o755, 0o640, 0o640, 0o644, 0o700])
            #expect(try install("kv2.example.net").errors.contains("already has node 1"))

            try machine.kvctl(["certificates", "renew", "kv1.example.net", "--days", "9"] + machine.directory)
                .successfulText()
            #expect(try machine.kvctl(["certificates", "list"] + machine.directory).code == 6)
            #expect(try install("kv1.example.net").successfulText().contains("the certificates of node 1"))
            #expect(
                try String(contentsOfFile: root + "/etc/kv/node.pem", encoding: .utf8)
                    == machine.text("kv1.example.net/node.pem")
            )
            #expect(try FileManager.default.contentsOfDirectory(atPath: root + "/etc/kv").count == 5)
        }

        @Test func `sets the data of a superseded host aside, and nobody else's`() throws {
            let machine = try Operator()
            let root = machine.folder.file("root")
            try machine.kvctl(["init", "kv1", "kv2"] + machine.directory).successfulText()
            try FileManager.default.createDirectory(at: root.appending(path: "etc"), withIntermediateDirectories: true)
            try Data("kv:x:\(getuid()):\(getgid())::/:/bin/false\n".utf8).write(to: root.appending(path: "etc/passwd"))
            let install = ["host", "install", "--root", root.path, machine.file("kv1")]
            try machine.kvctl(install).successfulText()
            let data = root.appending(path: "var/lib/kv")
            try Data("incarnation: 00000000000000b5\n".utf8).write(to: data.appending(path: "node.yaml"))

            #expect(try machine.kvctl(install + ["--set-data-aside"]).errors.contains("kvctl host reset 1"))
            try machine.kvctl(["host", "reset", "kv1"] + machine.directory).successfulText()
            #expect(try machine.kvctl(install + ["--set-data-aside"]).errors.contains("may still be in use"))
            try Data().write(to: data.appending(path: "SUPERSEDED"))
            #expect(try machine.kvctl(install).successfulText().contains("see --set-data-aside"))
            #expect(try machine.kvctl(install + ["--set-data-aside"]).successfulText().contains("moved the old data"))
            #expect(try FileManager.default.contentsOfDirectory(atPath: data.path) == ["old-00000000000000b5"])
            let installed = try String(contentsOf: root.appending(path: "etc/kv/kvnode.yaml"), encoding: .utf8)
            #expect(installed.contains(#"join: "kv2:7400""#))
        }

        @Test func `makes no standby of a zone of the main site`() throws {
            let machine = try Operator()
            try machine.startCluster()
            try machine.kvctl(["host", "add", machine.host(4) + ",zone=a"] + machine.directory).successfulText()
            let refused = try machine.kvctl(["host", "join", "4", "--standby"] + machine.directory)
            #expect(refused.code == 1 && refused.errors.contains("belongs to the main site"), "\(refused.everything)")
            #expect(try !machine.kvctl(["zone", "list"]).successfulText().contains("standby"))
        }

        @Test(.thorough, .needs("openssl")) func `gains a host, renews and changes its CA under load`() throws {
            let machine = try Operator()
            try machine.startCluster(["--set", "tls.reload_interval=100ms"])
            // Clients must trust the next CA before they connect, so the load starts after this step.
            try machine.change(["rotate-ca", "trust"])
            let load = ClientLoad(
                users: 2,
                ports: (1...3).map(machine.resp),
                httpPorts: (1...3).map(machine.http),
                credentials: .password(user: "admin", password: String(try machine.text("password").dropLast())),
                tls: try ClientTLS(authorityFile: machine.file("ca.pem"))
            )
            do {
                defer { load.stop() }
                let added = try machine.kvctl(["host", "add", machine.host(4)] + machine.directory).successfulText()
                let next = try #require(added.split(separator: "\n").last { $0.contains("kvctl member add 4") })
                try machine.start(4)
                try machine.kvctl(next.split(separator: " ").dropFirst().map(String.init)).successfulText()
                for words in [
                    ["renew", "--extend-ca"], ["rotate-ca", "issue"], ["rotate-ca", "finish"],
                    ["renew", "--days", "90"],
                ] {
                    let before = load.requests
                    try machine.change(words)
                    try #require(Poll.until(60) { load.requests > before + 10 })
                }
            }
            #expect(load.failures == [])
            #expect(try machine.kvctl(["certificates", "status"]).successfulText().ranges(of: "in 90 days").count == 4)
            // A restart makes the peers shake hands with the new certificates.
            let restarted = try #require(machine.nodes[4])
            restarted.signal(SIGTERM)
            #expect(try restarted.exitCode() == 0)
            try machine.start(4)
            try machine.requireHealth()
        }
    }
}
