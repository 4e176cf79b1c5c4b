import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `drills` {
        private static let key = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08\n"

        @Test func `a drill serves a backup with users, and its node ends with a killed kvctl`() throws {
            let folder = try TemporaryFolder()
            defer { folder.remove() }
            let (backups, work) = (folder.file("backups").path, folder.file("the drill's").path)
            try TestCluster.run(nodes: 1) { cluster in
                try cluster.kvctl("put", "greeting", "hello").successfulText()
                try cluster.kvctl("user", "add", "ops", "--admin", input: Array("a long password\n".utf8))
                    .successfulText()
                try cluster.kvctl("snapshot", "save", backups).successfulText()
            }
            let arguments = ["snapshot", "drill", backups, "--latest", "--dir", work]
            let environment = ["KVNODE_NODE_DATA_DIR": folder.file("real").path]
            let drill = try BackgroundProgram(Programs.kvctl, arguments, environment: environment, in: folder)
            defer { drill.kill() }
            try drill.wait(for: "--password-file")
            #expect(drill.text.contains("database 0: 1 key,") && drill.text.contains("1 user"), "\(drill.text)")
            let endpoint = try #require(drill.text.firstMatch(of: #/--endpoints (\S+)/#)).1
            let get = ["get", "greeting", "--endpoints", String(endpoint)]
            #expect(try kvctl(get).code == 8)
            #expect(try kvctl(get + ["--password-file", work + "/administrator"]).successfulText() == "hello")
            #expect(try kvctl(arguments).errors.contains("is in use"))

            drill.kill()
            #expect(try Poll.until(30) { try kvctl(get + ["--timeout", "200ms"]).code == 3 })
            #expect(try kvctl(arguments + ["--check"]).successfulText().contains("the drill passed"))
            #expect(!FileManager.default.fileExists(atPath: work))
            #expect(!FileManager.default.fileExists(atPath: folder.file("real").path))
            #expect(
                try kvctl(["snapshot", "drill", backups, "--latest", "--dir", folder.url.path]).errors.contains(
                    "not empty"
                )
            )
        }

        @Test(.thorough) func `scheduled backups are listed, verified and restored without their cluster`() throws {
            let folder = try TemporaryFolder()
            defer { folder.remove() }
            let (destination, work) = (folder.file("backups").path, folder.file("work").path)
            try Data(Self.key.utf8).write(to: folder.file("key"))
            let source = [destination, "--key-file", folder.file("key").path]
            var early = ""
            try TestCluster.run(nodes: 1) { cluster in
                try cluster.kvctl("put", "early", "1").successfulText()
                try Command.run(
                    Programs.kvctl,
                    ["snapshot", "schedule", "--wait"] + source,
                    environment: cluster.environment
                )
                .successfulText()
                early = try latestTime(source)
                try cluster.kvctl("put", "late", "2").successfulText()
                let written = Date().ISO8601Format(.init(includingFractionalSeconds: true))
                try #require(try Poll.until(60) { try latestTime(source) > written })
            }
            let before = try files(in: destination)
            #expect(try kvctl(["snapshot", "verify"] + source).successfulText().contains("intact"))
            #expect(try kvctl(["snapshot", "list", destination]).errors.contains("--key-file"))

            let drill = ["snapshot", "drill", "--check", "-o", "json"] + source
            #expect(try kvctl(drill + ["--dir", work, "--nodes", "3"]).successfulText().contains(#""keys":2"#))
            #expect(try kvctl(drill + ["--dir", work, "--until", early]).successfulText().contains(#""keys":1"#))
            #expect(try kvctl(drill + ["--dir", destination + "/drill"]).text.contains("inside the backups"))

            let members = (1...2).map { "\($0)=127.0.0.1:\($0)=\(folder.file("m\($0)").path)" }
            try Data(kvctl(["snapshot", "plan"] + members).output).write(to: folder.file("plan"))
            let restore = ["snapshot", "restore", "--plan", folder.file("plan").path, "--work-dir", work] + source
            #expect(try kvctl(restore + ["--member", "1"]).errors.contains("the same --until"))
            try kvctl(restore + ["--member", "1", "--until", early]).successfulText()
            #expect(FileManager.default.fileExists(atPath: folder.file("m1/node.yaml").path))
            #expect(!FileManager.default.fileExists(atPath: work))
            #expect(try files(in: destination) == before)

            let table = try #require(before.keys.first { $0.contains(".sst") })
            var bytes = try #require(before[table])
            bytes[bytes.count - 1] ^= 1
            try bytes.write(to: URL(filePath: "\(destination)/\(table)"))
            #expect(try kvctl(["snapshot", "verify"] + source).code == 9)
            #expect(try kvctl(drill + ["--dir", work]).code == 9)
        }

        private func kvctl(_ arguments: [String]) throws -> Command { try Command.run(Programs.kvctl, arguments) }

        private func latestTime(_ source: [String]) throws -> String {
            let text = try kvctl(["snapshot", "list"] + source).successfulText()
            return String(try #require(text.matches(of: #/restorable +\S+ to (\S+)/#).last, "\(text)").1)
        }

        private func files(in folder: String) throws -> [String: Data] {
            let names = try FileManager.default.subpathsOfDirectory(atPath: folder)
            return Dictionary(
                uniqueKeysWithValues: names.map {
                    ($0, FileManager.default.contents(atPath: "\(folder)/\($0)") ?? Data())
                }
            )
        }
    }
}
