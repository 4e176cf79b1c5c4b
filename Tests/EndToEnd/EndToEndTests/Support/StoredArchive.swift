import Foundation
import Testing

/// An unpacked archive of an earlier release's data folders, configuration files and backup.
///
/// The configured ports are replaced with free ones.
struct StoredArchive {
    /// The timeout for each wait; it is generous enough for a busy machine.
    static let waitSecondsMax = 180.0

    /// In the archived configurations, node N uses port `base + N`.
    private enum PortBase: Int, CaseIterable {
        case resp = 7600
        case etcd = 7650
        case http = 7700
        case peer = 7800
        case grpc = 7900
    }

    let folder: TemporaryFolder
    private let nodeCount: Int
    /// Maps each port in the archived configurations to a free port.
    private let ports: [Int: Int]

    /// The archives in a folder of ../shared/fixtures, named by their commit; they are too large for the repository.
    static func all(in name: String) -> [URL] {
        let folder = Programs.root.appending(path: "../shared/fixtures/\(name)").standardizedFileURL
        // A clone without ../shared has no archives, and `needed(in:)` reports the skip.
        let names = (try? FileManager.default.contentsOfDirectory(atPath: folder.path)) ?? []
        return names.filter { $0.hasSuffix(".tar.zst") }.sorted().map { folder.appending(path: $0) }
    }

    /// Skips a test, with the reason, if the archives of this folder cannot be unpacked.
    static func needed(in name: String) -> ConditionTrait {
        .enabled(
            if: !all(in: name).isEmpty && Programs.installed("zstd") != nil,
            "no archive in ../shared/fixtures/\(name), or no zstd to unpack it"
        )
    }

    /// Runs `body` with the unpacked archive of a cluster of `nodeCount` nodes, and removes the files afterwards.
    static func unpack(_ archive: URL, nodeCount: Int, _ body: (StoredArchive) throws -> Void) throws {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        try Command.run("/bin/tar", ["--zstd", "-xf", archive.path, "-C", folder.url.path], within: waitSecondsMax)
            .successfulText()
        let stored = PortBase.allCases.flatMap { base in (1...nodeCount).map { base.rawValue + $0 } }
        let ports = Dictionary(uniqueKeysWithValues: zip(stored, try TakenPort.free(stored.count)))
        try body(StoredArchive(folder: folder, nodeCount: nodeCount, ports: ports))
    }

    /// Runs `body` while nodes serve the stored data folders.
    func serveData(_ body: (Endpoints) throws -> Void) throws {
        try serve(nodeCount: nodeCount, dataPrefix: "n", body)
    }

    /// Restores the backup into a new cluster of `count` nodes, and runs `body` while they serve.
    func serveBackup(nodeCount count: Int, _ body: (Endpoints) throws -> Void) throws {
        let backups = folder.file("backup")
        let name = try #require(try FileManager.default.contentsOfDirectory(atPath: backups.path).first)
        try serve(restoring: [backups.appending(path: name).path], dataPrefix: "r", nodeCount: count, body)
    }

    /// Like `serveBackup`, but restores the encrypted scheduled backups.
    func serveScheduledBackup(nodeCount count: Int, _ body: (Endpoints) throws -> Void) throws {
        let source = [folder.file("scheduled").path, "--key-file", folder.file("backup.key").path]
        try serve(restoring: source, dataPrefix: "s", nodeCount: count, body)
    }

    private func serve(
        restoring source: [String],
        dataPrefix: String,
        nodeCount count: Int,
        _ body: (Endpoints) throws -> Void
    ) throws {
        let targets = try (1...count).map {
            "\($0)=127.0.0.1:\(try port(.peer, $0))=\(folder.file("\(dataPrefix)\($0)").path)"
        }
        let plan = try Command.run(Programs.kvctl, ["snapshot", "plan"] + targets).successfulText()
        try Data(plan.utf8).write(to: folder.file("plan.yaml"))
        try Command.run(
            Programs.kvctl,
            ["snapshot", "restore"] + source + ["--plan", folder.file("plan.yaml").path],
            within: Self.waitSecondsMax
        ).successfulText()
        try serve(nodeCount: count, dataPrefix: dataPrefix, body)
    }

    private func serve(nodeCount count: Int, dataPrefix: String, _ body: (Endpoints) throws -> Void) throws {
        var nodes: [BackgroundProgram] = []
        defer {
            for node in nodes { node.signal(SIGTERM) }
            for node in nodes { node.process.waitUntilExit() }
        }
        for id in 1...count {
            let file = try writeConfiguration(of: id, nodeCount: count, dataPrefix: dataPrefix)
            let arguments = try ["--config", file.path] + Patience.flags()
            nodes.append(try BackgroundProgram(Programs.kvnode, arguments, environment: [:], in: folder))
        }
        let endpoints = Endpoints(
            resp: try (1...count).map { try port(.resp, $0) },
            http: try (1...count).map { try port(.http, $0) },
            etcd: try (1...count).map { try port(.etcd, $0) }
        )
        var allRun: Bool { nodes.allSatisfy(\.process.isRunning) }
        let hasEnded = try Poll.until(Self.waitSecondsMax) { try !allRun || endpoints.isHealthy() }
        try #require(hasEnded && allRun, "\(nodes.map { $0.text.suffix(2_000) }.joined(separator: "\n---\n"))")
        try body(endpoints)
    }

    /// Rewrites a node's archived configuration to use the free ports and the unpacked data folder.
    ///
    /// Only the first `count` initial members are kept.
    private func writeConfiguration(of id: Int, nodeCount count: Int, dataPrefix: String) throws -> URL {
        var text = try String(contentsOf: folder.file("n\(id).yaml"), encoding: .utf8)
            .replacing("data_dir: n\(id)", with: "data_dir: \(folder.file("\(dataPrefix)\(id)").path)")
            .replacing(try Regex(#", \{id: \#(count + 1),.*\]"#), with: "]")
        for (stored, free) in ports { text = text.replacing("127.0.0.1:\(stored)", with: "127.0.0.1:\(free)") }
        let file = folder.file("changed-\(dataPrefix)\(id).yaml")
        try Data(text.utf8).write(to: file)
        return file
    }

    private func port(_ base: PortBase, _ id: Int) throws -> Int { try #require(ports[base.rawValue + id]) }
}

extension StoredArchive {
    /// The client ports of running nodes, in the order of the nodes' ids.
    struct Endpoints {
        let resp: [Int]
        let http: [Int]
        /// Only the archives with an etcd keyspace listen on these ports.
        var etcd: [Int] = []

        /// Runs kvctl with a request timeout that a busy machine can meet; the default is five seconds.
        func kvctl(_ arguments: String...) throws -> Command {
            try Command.run(
                Programs.kvctl,
                arguments + ["--timeout", "60s"],
                environment: TestCluster.environment(resp: resp, http: http),
                within: waitSecondsMax
            )
        }

        /// Whether every node is ready and `kvctl status` finds no problem.
        func isHealthy() throws -> Bool {
            // A node that does not listen yet is not ready.
            try http.allSatisfy { (try? HTTPExchange.send("GET", "/readyz", port: $0))?.status == 200 }
                && kvctl("status").code == 0
        }

        /// Splits some shards, one of them twice, and waits until the replicas agree.
        func splitShards() throws {
            for shard in ["0", "1", "3", "0"] {
                // A split is refused while the shard is being cleaned, or a member has not told its version yet.
                _ = try Poll.until(waitSecondsMax) { try kvctl("shard", "split", shard, "--dry-run").code == 0 }
                try kvctl("shard", "split", shard, "--wait").successfulText()
            }
            if try Poll.until(waitSecondsMax, { try kvctl("digest").code == 0 }) { return }
            try kvctl("digest").successfulText()
        }

        /// Rewrites all tables in the newest formats.
        func convert() throws {
            _ = try Poll.until(waitSecondsMax) { try kvctl("cluster", "finish-upgrade").code == 0 }
            try kvctl("cluster", "finish-upgrade").successfulText()
            try kvctl("compact").successfulText()
        }

        /// The output of `kvctl export`, which must succeed.
        func export() throws -> Data {
            let export = try kvctl("export")
            try #require(export.code == 0, "\(export.errors)")
            return Data(export.output)
        }
    }
}
