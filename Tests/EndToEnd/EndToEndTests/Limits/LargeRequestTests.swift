import Foundation
import KVHistoryClient
import KVTestSupport
import Testing

/// A connection that sends text and large values.
private struct Sender {
    static let value = [UInt8](repeating: UInt8(ascii: "x"), count: 1 << 20)
    /// A generous request timeout, because a debug build takes seconds for each large request.
    static let patience = ["request.timeout=120s", "memory.limit=2GiB"]

    let connection: RESPConnection

    init(_ node: TestCluster.Node) throws { connection = try RESPConnection(port: node.resp, within: 180) }

    @discardableResult
    func ask(_ line: String, mebibytes: Int = 0) throws -> RESPConnection.Answer {
        let words = line.split(separator: " ").map { Array($0.utf8) }
        return try connection.ask(words + Array(repeating: Self.value, count: mebibytes))
    }

    /// Checks a command's reply, without printing megabytes if it differs.
    func expect(_ line: String, mebibytes: Int = 0, _ expected: RESPConnection.Answer) throws {
        let answer = try ask(line, mebibytes: mebibytes)
        guard answer != expected else { return }
        if case .error(let text) = answer { Issue.record("\(line): \(text)") } else { Issue.record("\(line)") }
    }

    func refusal(_ line: String, mebibytes: Int = 0) throws -> String {
        if case .error(let text) = try ask(line, mebibytes: mebibytes) { text } else { "" }
    }

    static func values(_ count: Int) -> RESPConnection.Answer { .list(Array(repeating: .bulk(value), count: count)) }
}

extension EndToEnd {
    @Suite struct `requests of over 16 MiB` {
        @Test(.thorough) func `work through a follower, up to the setting`() throws {
            try TestCluster.run(nodes: 3, settings: Sender.patience + ["limits.atomic_bytes=24MiB"], isPatient: false) {
                cluster in
                let leader = try #require(try cluster.leader())
                let client = try Sender(#require(cluster.nodes.first { $0.id != leader }))
                try client.expect("RPUSH jobs", mebibytes: 20, .number(20))
                try client.expect("EVAL return(ARGV) 1 jobs", mebibytes: 20, Sender.values(20))
                for line in ["MULTI", "LRANGE jobs 0 -1"] { try client.ask(line) }
                try client.expect("EXEC", .list([Sender.values(20)]))
                for line in ["MULTI", "LRANGE jobs 0 -1", "DEL jobs"] { try client.ask(line) }
                try client.expect("EXEC", .list([Sender.values(20), .number(1)]))

                try client.ask("MULTI")
                for index in 0..<20 { try client.ask("LPUSH queue\(index % 2)", mebibytes: 1) }
                try client.expect("EXEC", .list((0..<20).map { .number(Int64($0 / 2 + 1)) }))
                #expect(try client.refusal("RPUSH jobs", mebibytes: 25).contains("limits.atomic_bytes"))
                try client.expect("EXISTS jobs", .number(0))
            }
        }

        @Test(.thorough) func `include MSET, DEL and DUMP`() throws {
            try TestCluster.run(nodes: 1, settings: Sender.patience) { cluster in
                let client = try Sender(cluster.node(1))
                let keys = (0..<5_000).map { Array("\($0)".utf8) + Sender.value.prefix(4_000) }
                #expect(try client.connection.ask([Array("MSET".utf8)] + keys.flatMap { [$0, [1]] }) == .ok)
                #expect(try client.connection.ask([Array("EXISTS".utf8)] + keys) == .number(5_000))
                #expect(try client.connection.ask([Array("DEL".utf8)] + keys) == .number(5_000))
                try client.expect("RPUSH jobs", mebibytes: 17, .number(17))
                #expect(try client.refusal("DUMP jobs") == "")
            }
        }

        @Test(.thorough) func `may rewrite one slot up to the setting`() throws {
            try TestCluster.run(nodes: 1, settings: Sender.patience + ["limits.atomic_bytes=27MiB"]) { cluster in
                let client = try Sender(cluster.node(1))
                for _ in 0..<5 { try client.ask("RPUSH {q}", mebibytes: 10) }
                try client.expect("COPY {q} {q}copy", .number(1))
                try client.ask("RPUSH {q}", mebibytes: 6)
                #expect(try client.refusal("COPY {q} {q}other").contains("limits.atomic_bytes"))
                try client.expect("LLEN {q}copy", .number(50))
            }
        }
    }
}

extension EndToEnd.`backups of a cluster` {
    @Test(.long, .enabled(if: Programs.toolsExist, "sstdump and walreplay are not built; `make test` builds them"))
    func `a write in parts is restored as a whole or not at all, and the tools find it`() throws {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        let (backup, tablets) = (folder.file("r/one").path, folder.file("tablets").path)
        try TestCluster.run(nodes: 1, settings: Sender.patience + ["cluster.shards=2"]) { cluster in
            let node = try cluster.node(1)
            func lengths() throws -> [RESPConnection.Answer] {
                try ["LLEN a", "LLEN b"].map { try Sender(node).ask($0) }
            }
            try succeed(cluster.kvctl("changes", "keep"))
            try Sender(node).ask("RPUSH b", mebibytes: 1)
            try succeed(cluster.kvctl("snapshot", "save", folder.file("r").path, "--name", "one"))
            let before = try #require(cluster.appliedIndex(node))
            let client = try Sender(node)
            try client.ask("MULTI")
            for line in ["RPUSH a", "RPUSH b"] { try client.ask(line, mebibytes: 9) }
            try client.expect("EXEC", .list([.number(9), .number(10)]))
            try succeed(cluster.kvctl("snapshot", "log", backup))
            let changes = try succeed(cluster.kvctl("watch", "", "--from", "oldest", "--for", "3s", "--keys-only"))
            #expect(changes.text.split(separator: "\n").sorted() == ["a", "b", "b"].map { "set\t\($0)\t(list)" })
            try cluster.script("stop")

            #expect(try succeed(Command.run(Programs.sstdump, ["find", node.data, "a"])).text.contains("rpush a"))
            #expect(try succeed(Command.run(Programs.walreplay, ["export", node.data])).output.count > 19 << 20)
            try succeed(Command.run(Programs.walreplay, ["replay", node.data, "--into", tablets]))
            #expect(try succeed(Command.run(Programs.sstdump, ["export", tablets])).output.count > 19 << 20)

            for (point, expected): (String, [Int64]) in [("\(before + 50)", [0, 1]), ("end", [9, 10])] {
                try restore(backup, into: cluster, folder, point)
                try cluster.script("start")
                #expect(try lengths() == expected.map { .number($0) })
            }
        }
    }
}
