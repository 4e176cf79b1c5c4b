import Foundation
import KVClient
import Testing

extension EndToEnd {
    /// What a release stored, every later one opens whole.
    struct `the data of earlier releases` {
        /// Archives, named by their commit; too large to be part of the project.
        static let archives: [URL] = {
            let folder = Programs.root.appending(path: "../shared/fixtures/stored").standardizedFileURL
            let names = (try? FileManager.default.contentsOfDirectory(atPath: folder.path)) ?? []
            return names.filter { $0.hasSuffix(".tar.zst") }.sorted().map { folder.appending(path: $0) }
        }()

        /// A node that a test starts with a file of its own; it ends with the test.
        private static func start(_ configuration: URL) throws -> Process {
            let process = Process()
            process.executableURL = URL(filePath: Programs.kvnode)
            process.arguments = ["--config", configuration.path]
            process.standardError = FileHandle.nullDevice
            try process.run()
            return process
        }

        private static func end(_ processes: [Process]) {
            for process in processes { process.terminate() }
            for process in processes { process.waitUntilExit() }
        }

        /// What `kvctl export` prints once every node is well.
        private static func export(_ resp: [Int], _ http: [Int]) throws -> Data {
            let environment = [
                "KVCTL_ENDPOINTS": resp.map { "127.0.0.1:\($0)" }.joined(separator: ","),
                "KVCTL_HTTP_ENDPOINTS": http.map { "127.0.0.1:\($0)" }.joined(separator: ","),
            ]
            var last: Command?
            let isWell = try Poll.until(60) {
                last = try Command.run(Programs.kvctl, ["status"], environment: environment)
                return last?.code == 0
            }
            try #require(isWell, "\(last?.everything ?? "")")
            let export = try Command.run(Programs.kvctl, ["export"], environment: environment)
            try #require(export.code == 0, "\(export.errors)")
            return Data(export.output)
        }

        /// Unpacks an archive, and returns the export that its data must produce.
        private static func unpack(_ archive: URL, into folder: TemporaryFolder) throws -> Data {
            try Command.run("/bin/tar", ["--zstd", "-xf", archive.path, "-C", folder.url.path]).successfulText()
            return try Data(contentsOf: folder.file("expected.jsonl"))
        }

        static let needsArchives = ConditionTrait.enabled(
            if: !archives.isEmpty && Programs.installed("zstd") != nil,
            "no archive in ../shared/fixtures/stored, or no zstd to unpack it"
        )

        /// The archive of the last release without placement.
        static let unplaced = archives.filter { $0.lastPathComponent.hasPrefix("9ff628d") }

        @Test(needsArchives, arguments: unplaced, [3, 4])
        func `is converted to placement without sending data`(_ archive: URL, nodes count: Int) throws {
            let folder = try TemporaryFolder()
            defer { folder.remove() }
            let expected = try Self.unpack(archive, into: folder)
            try TestCluster.run { cluster in
                cluster.killAll()
                for node in cluster.nodes {
                    try FileManager.default.removeItem(atPath: node.data)
                    try FileManager.default.moveItem(atPath: folder.file("n\(node.id)").path, toPath: node.data)
                }
                try cluster.script("start")
                if count == 4 {
                    try cluster.add(4)
                    // The restart resets the counters, which include the snapshots for node 4.
                    try cluster.script("stop")
                    try cluster.script("start")
                }
                try cluster.kvctl("placement", "on", "--dry-run").successfulText()
                let old = try cluster.waitForRest()
                #expect(!old.isEnabled && old.groups.allSatisfy { $0.nodes.count == count })

                try cluster.kvctl("placement", "on", "--replicas", "3", "--wait").successfulText()
                #expect(try cluster.waitForRest().isEnabled)
                try cluster.expectThreeReplicas(on: Array(1...count))
                // A node collects its metrics once a second.
                sleep(2)
                for node in cluster.nodes { #expect(metric("kv_snapshot_sent_bytes_total", of: node) == 0) }
                cluster.killAll()
                try cluster.script("start")
                #expect(Data(try cluster.kvctl("export", node: count).output) == expected)
                try cluster.expectEqualReplicas(askingNode: count)
            }
        }

        @Test(needsArchives, arguments: archives)
        func `opens with every key, and so does its backup`(_ archive: URL) throws {
            let folder = try TemporaryFolder()
            defer { folder.remove() }
            let expected = try Self.unpack(archive, into: folder)

            // The files name the ports 7601 to 7603 (RESP), 770N (HTTP), 780N (peers) and 790N (gRPC).
            let ports = try TakenPort.free(12)
            func configuration(_ node: Int, _ change: (String) -> String = { $0 }) throws -> URL {
                let file = folder.file("n\(node).yaml")
                var text = change(try String(contentsOf: file, encoding: .utf8))
                for (place, port) in ports.enumerated() {
                    text = text.replacing("127.0.0.1:7\(6 + place / 3)0\(1 + place % 3)", with: "127.0.0.1:\(port)")
                }
                let changed = folder.file("changed-\(node).yaml")
                try Data(text.replacing("data_dir: ", with: "data_dir: \(folder.url.path)/").utf8).write(to: changed)
                return changed
            }
            let nodes = try (1...3).map { try Self.start(try configuration($0)) }
            let exported = Result { try Self.export(Array(ports[0..<3]), Array(ports[3..<6])) }
            Self.end(nodes)
            #expect(try exported.get() == expected)

            let backups = folder.file("backup")
            let name = try #require(try FileManager.default.contentsOfDirectory(atPath: backups.path).first)
            let plan = try Command.run(
                Programs.kvctl,
                ["snapshot", "plan", "1=127.0.0.1:\(ports[6])=\(folder.file("restored").path)"]
            )
            try Data(plan.output).write(to: folder.file("plan.yaml"))
            let restored = try Command.run(
                Programs.kvctl,
                ["snapshot", "restore", backups.appending(path: name).path, "--plan", folder.file("plan.yaml").path]
            )
            try #require(restored.code == 0, "\(restored.everything)")
            let alone = try Self.start(
                try configuration(1) {
                    $0.replacing("data_dir: n1", with: "data_dir: restored")
                        .replacing(/, \{id: 2.*\]/, with: "]")
                }
            )
            let second = Result { try Self.export([ports[0]], [ports[3]]) }
            Self.end([alone])
            #expect(try second.get() == expected)
        }
    }
}
