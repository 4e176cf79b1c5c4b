import Foundation
import KVTestSupport
import Testing

extension EndToEnd.`backups of a cluster` {
    @Test func `a FLUSHALL is undone with its event's command, through a kill and a full cluster`() throws {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        let (key, work) = (folder.file("key"), folder.file("work").path)
        let digits: [String] = (0..<32).map { _ in String(format: "%02x", Int.random(in: 0...255)) }
        try Data(digits.joined().utf8).write(to: key)
        try TestCluster.run(nodes: 1, settings: ["cluster.shards=4"]) { cluster in
            let client = try RESPConnection(port: cluster.node(1).resp, within: 60)
            try cluster.change("group", "add")
            try cluster.change("shard", "move", "3", "--to", "2", "--wait")
            try client.fill()
            try cluster.change("snapshot", "schedule", folder.file("backups").path, "--key-file", key.path, "--wait")
            try cluster.change("shard", "move", "1", "--to", "2", "--wait")
            try cluster.change("shard", "split", "0", "--wait")
            var step = 0
            for _ in 0..<5 { try client.change(&step) }
            try client.run("MSET " + (0..<5_000).map { "{c}\($0) v" }.joined(separator: " "))
            try client.run("SADD {b}large " + (0..<5_100).map(String.init).joined(separator: " "))
            try client.run(
                "HPEXPIREAT hash3 \(RESPConnection.future) FIELDS 1 f1",
                "SELECT 7",
                "SET {a}last 1",
                "SELECT 0"
            )
            var expected = try [0, 5, 7].map { try client.contents(database: $0) }
            let binary: [UInt8] = [0xff, 0, 0x0a]
            try #require(try client.ask([Array("SET".utf8), binary, binary]) == .ok)
            // The undo waits for two seconds of log after the flush, so this key has expired by then.
            try client.run("SET brief 1 PX 1900", "FLUSHALL")
            try client.run("SET text600 newer", "RPUSH {b}large newer", "SET unrelated newer")
            expected[0].merge(try client.contents()) { $1 }

            let events = try HTTPExchange.send("GET", "/v1/events?kind=admin", port: cluster.node(1).http).text
            let command = String(try #require(events.firstMatch(of: #/'kvctl (undo [^']*)'/#), "\(events)").1)
            #expect(cluster.log(1, bytes: 100_000).contains(command))
            let words = command.split(separator: " ").map(String.init) + ["--work-dir", work]
            func undo(_ more: String...) throws -> Command {
                try Command.run(
                    Programs.kvctl,
                    Patience.extending(kvctl: words + more),
                    environment: cluster.environment
                )
            }

            try client.run("CONFIG SET maxmemory-db7 1 maxmemory-policy-db7 allkeys-lru")
            let killed = try BackgroundProgram(Programs.kvctl, words, environment: cluster.environment, in: folder)
            defer { killed.kill() }
            _ = try Poll.eagerly(120) { try client.ask("EXISTS", "{c}0") == .number(1) || !killed.process.isRunning }
            killed.kill()
            #expect(try killed.exitCode() != 0)
            let full = try undo()
            #expect(full.code == 7 && full.errors.contains("maxmemory-db7"), "\(killed.text)\n\(full.everything)")
            #expect(try undo("--replace").errors.contains("unfinished undo with other options"))
            try client.run("CONFIG SET maxmemory-db7 0 maxmemory-policy-db7 default")
            let report = try Self.data(of: undo("--evict", "-o", "json"))

            #expect(Set(report["listed"] as? [String] ?? []) == ["kept\t0\ttext600", "kept\t0\t{b}large"], "\(report)")
            // Two keys are kept, one is unrelated, and the binary key is not among the expected ones.
            #expect(report["restored"] as? Int == expected.map(\.count).reduce(0, +) - 2, "\(report)")
            #expect(report["expired"] as? Int == 1 && !FileManager.default.fileExists(atPath: work), "\(report)")
            #expect(try client.ask([Array("GETDEL".utf8), binary]) == .bulk(binary))
            #expect(try [0, 5, 7].map { try client.contents(database: $0) } == expected)
            #expect(try client.pipeline("HPEXPIRETIME hash3 FIELDS 1 f1") == ["[\(RESPConnection.future)]"])

            let early = try cluster.kvctl("undo", "--at", "1d", "--work-dir", work)
            #expect(early.code == 1 && early.errors.contains("choose a time from"), "\(early.everything)")
        }
    }

    @Test func `keys are previewed, replaced and copied into another database from a saved backup`() throws {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        let (backup, work) = (folder.file("r/b").path, folder.file("work").path)
        try TestCluster.run(nodes: 1, settings: ["cluster.shards=2"]) { cluster in
            let client = try RESPConnection(port: cluster.node(1).resp, within: 60)
            func undo(_ line: String) throws -> Command {
                let words = ["undo", backup, "--work-dir", work] + line.split(separator: " ").map(String.init)
                return try Command.run(
                    Programs.kvctl,
                    Patience.extending(kvctl: words),
                    environment: cluster.environment
                )
            }
            try client.run("MSET " + (0..<30).map { "p:\($0) old" }.joined(separator: " "))
            try cluster.change("snapshot", "save", folder.file("r").path, "--name", "b")
            for id in 1...3 { try client.run("XADD log \(id) f " + String(repeating: "v", count: 600_000)) }
            try client.run("XGROUP CREATE log g 0", "XREADGROUP GROUP g c COUNT 2 STREAMS log >")
            try cluster.change("snapshot", "log", backup)
            let before = try client.contents()
            try client.run("DEL p:0", "SET p:1 new", "SET log new")

            let preview = try Self.data(of: undo("--at end --prefix p: --dry-run -o json"))
            #expect(preview["restored"] as? Int == 1 && preview["kept"] as? Int == 29, "\(preview)")
            let list = try String(contentsOfFile: try #require(preview["listFile"] as? String), encoding: .utf8)
            #expect(Set(list.split(separator: "\n").map(String.init)) == Set((1..<30).map { "kept\t0\tp:\($0)" }))
            #expect(try client.ask("EXISTS", "p:0") == .number(0))
            for (line, code, text) in [
                ("--at end --key p:1", 5, "--replace"), ("--at end --prefix q", 5, "no key matches"),
                ("--at 1d", 1, "it covers"), ("--at 2100-01-01T00:00Z", 1, "in the future"),
            ] as [(String, Int32, String)] {
                let refused = try undo(line)
                #expect(refused.code == code && refused.errors.contains(text), "\(line): \(refused.everything)")
            }
            try undo("--at end --database 0 --into-database 9").successfulText()
            #expect(try client.contents(database: 9) == before && client.pipeline("GET p:1") == ["new"])
            try undo("--at end --replace").successfulText()
            #expect(try client.contents() == before)

            try client.run("FLUSHDB")
            let advice = "No backups are scheduled"
            #expect(try HTTPExchange.send("GET", "/v1/events", port: cluster.node(1).http).text.contains(advice))
        }
    }

    private static func data(of command: Command) throws -> [String: Any] {
        let object = try JSONSerialization.jsonObject(with: Data(try command.successfulText().utf8))
        return try #require((object as? [String: Any])?["data"] as? [String: Any])
    }
}
