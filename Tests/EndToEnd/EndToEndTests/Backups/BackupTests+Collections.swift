import Foundation
import KVHistoryClient
import KVTestSupport
import Testing

extension EndToEnd.`backups of a cluster` {
    @Test(.thorough, .enabled(if: Programs.toolsExist, "sstdump and walreplay are not built; `make test` builds them"))
    func `collections survive a restore to the end of the log, and a replay that is exported and imported`() throws {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        let (backup, tablets) = (folder.file("r/one").path, folder.file("tablets").path)
        try TestCluster.run(nodes: 1, settings: ["cluster.shards=2"]) { cluster in
            let node = try cluster.node(1)
            try fill(node)
            try succeed(cluster.kvctl("snapshot", "save", folder.file("r").path, "--name", "one"))
            try checkMetrics(of: node)
            try change(node)
            try succeed(cluster.kvctl("snapshot", "log", backup))
            let expected = try values(node)
            try checkBundle(of: cluster, folder.file("bundle.tar"))
            try cluster.script("stop")
            try checkLog(in: node.data)
            try succeed(Command.run(Programs.walreplay, ["replay", node.data, "--into", tablets]))
            let exported = try succeed(Command.run(Programs.sstdump, ["export", tablets]))
            #expect(exported.text.contains(#""key":"large:list","type":"list","part":3"#))

            try restore(backup, into: cluster, folder, "end")
            try cluster.script("start")
            #expect(try values(node) == expected)
            // A large collection created after the restore must not reuse a restored collection's id.
            try ask(node, [["SADD", "{large:set}new"] + Self.members(0..<300)])
            #expect(try values(node) == expected)

            try ask(node, Self.keys.map { ["DEL", $0] })
            try succeed(cluster.kvctl("import", "-", input: exported.output))
            #expect(try values(node) == expected)
        }
    }

    private static let sizes = [("small", 3), ("large", 2_500)]
    private static let keys = ["small", "large"].flatMap { size in
        ["hash", "list", "set", "zset"].map { "\(size):\($0)" }
    }
    private static let moment = "4102444800000"

    private static func members(_ range: Range<Int>) -> [String] { range.map { "element-\($0)" } }

    private func fill(_ node: TestCluster.Node) throws {
        for (size, count) in Self.sizes {
            let members = Self.members(0..<count)
            try ask(
                node,
                [
                    ["HSET", "\(size):hash"] + members.flatMap { [$0, "of \($0)"] },
                    ["HPEXPIREAT", "\(size):hash", Self.moment, "FIELDS", "1", "element-1"],
                    ["RPUSH", "\(size):list"] + members, ["PEXPIREAT", "\(size):list", Self.moment],
                    ["SADD", "\(size):set"] + members,
                    ["ZADD", "\(size):zset"] + members.enumerated().flatMap { ["\($0.offset).25", $0.element] },
                ]
            )
        }
        try ask(node, [["SET", "string", "text"], ["SADD", "doomed"] + Self.members(0..<300), ["DEL", "doomed"]])
    }

    /// Makes writes that end up only in the saved log.
    ///
    /// Replaying them must read rows from the backup's tables.
    private func change(_ node: TestCluster.Node) throws {
        for (size, _) in Self.sizes {
            try ask(
                node,
                [
                    ["HSET", "\(size):hash", "long", String(repeating: "v", count: 600)], ["LPOP", "\(size):list"],
                    ["MULTI"], ["SREM", "\(size):set", "element-2"], ["SADD", "\(size):set", "late"], ["EXEC"],
                    ["ZADD", "\(size):zset", "-inf", "element-2"],
                ]
            )
        }
    }

    /// Reads the contents and expiry times of all test collections.
    private func values(_ node: TestCluster.Node) throws -> [[String]] {
        try Self.sizes.flatMap { size, count in
            let answers = try ask(
                node,
                [
                    ["HGETALL", "\(size):hash"], ["SMEMBERS", "\(size):set"], ["LRANGE", "\(size):list", "0", "-1"],
                    ["ZRANGE", "\(size):zset", "0", "-1", "WITHSCORES"], ["PEXPIRETIME", "\(size):list"],
                    ["HPEXPIRETIME", "\(size):hash", "FIELDS", "2", "element-0", "element-1"],
                ]
            ).map(Self.texts)
            #expect(answers.map(\.count) == [2 * count + 2, count, count - 1, 2 * count, 1, 2])
            let fields = stride(from: 1, to: answers[0].count, by: 2).map { (index: Int) in
                "\(answers[0][index - 1])=\(answers[0][index])"
            }
            return [fields.sorted(), answers[1].sorted()] + answers[2...]
        }
    }

    private static func texts(_ answer: RESPConnection.Answer) -> [String] {
        switch answer {
        case .list(let answers): answers.flatMap(texts)
        case .bulk(let bytes): [String(decoding: bytes, as: UTF8.self)]
        default: [answer.description]
        }
    }

    private func checkMetrics(of node: TestCluster.Node) throws {
        #expect(Poll.until(30) { metric(#"kv_orphans_found_total{group="1"}"#, of: node) ?? 0 >= 1 })
        #expect(Poll.until(30) { metric(#"kv_keys{group="1",type="string"}"#, of: node) == 1 })
        #expect(metric(#"kv_keys{group="1",type="zset"}"#, of: node) == 2)
        #expect(try #require(metric(#"kv_data_bytes{group="1",type="list"}"#, of: node)) > 2_500 * 10)
    }

    private func checkBundle(of cluster: TestCluster, _ file: URL) throws {
        try succeed(cluster.kvctl("debug", "bundle", "--with-keys", "--to", file.path))
        let bundle = String(decoding: try Data(contentsOf: file), as: UTF8.self)
        #expect(bundle.contains("kv_keys") && !bundle.contains("element-"))
    }

    private func checkLog(in data: String) throws {
        let brief = try succeed(Command.run(Programs.walreplay, ["records", data])).text
        #expect(brief.contains("sadd large:set (2 arguments, 13 bytes)") && !brief.contains("element-"))
        #expect(brief.contains(/collect +collection \d+ slot \d+ pages \d+/))
        let full = try succeed(Command.run(Programs.walreplay, ["records", data, "--values"])).text
        #expect(full.contains(/srem large:set element-2\s+shard \d+ sadd large:set late/))
        let trace = try succeed(Command.run(Programs.sstdump, ["find", data, "large:set"])).text
        #expect(trace.contains("srem large:set"))
    }

    @discardableResult
    private func ask(_ node: TestCluster.Node, _ commands: [[String]]) throws -> [RESPConnection.Answer] {
        let connection = try RESPConnection(port: node.resp, within: 30)
        return try commands.map { words in
            let answer = try connection.ask(words.map { Array($0.utf8) })
            if case .error(let text) = answer { Issue.record("\(words.prefix(2)): \(text)") }
            return answer
        }
    }
}
