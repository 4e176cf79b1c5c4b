import Foundation
import KVBase
import KVHistoryClient
import Testing

extension EndToEnd {
    @Suite struct `copying values out and back` {
        /// Copies all keys in every way, and expects the same answers to `questions` after each.
        private func expectRoundTrips(
            _ cluster: TestCluster,
            settings: [String] = [],
            dumping keys: [String],
            _ questions: String...
        ) throws {
            let client = try cluster.connect(1)
            func answers(_ client: RESPConnection) throws -> [RESPConnection.Answer] {
                try questions.map { try client.ask($0.split(separator: " ").map { Array($0.utf8) }) }
            }
            let expected = try answers(client)
            func expectSame(_ way: String, at client: RESPConnection) throws {
                let differing = zip(questions, zip(try answers(client), expected)).filter { $1.0 != $1.1 }.map(\.0)
                #expect(differing.isEmpty, "after \(way)")
            }
            for key in keys {
                guard case .bulk(let payload) = try client.ask("DUMP", key) else {
                    throw CocoaError(.coderValueNotFound)
                }
                try client.run("DEL \(key)")
                #expect(try client.ask(["RESTORE", key, "0"].map { Array($0.utf8) } + [payload]) == .ok)
            }
            try expectSame("RESTORE", at: client)
            for file in ["all.jsonl", "all.rdb"].map({ cluster.folder.file($0).path }) {
                try cluster.kvctl("export", file, "--timeout", "60s").successfulText()
                try client.run("FLUSHALL")
                try cluster.kvctl("import", file, "--timeout", "60s").successfulText()
                try expectSame(file, at: client)
            }
            let (backups, work) = (cluster.folder.file("backups").path, cluster.folder.file("undo").path)
            try cluster.kvctl("snapshot", "save", backups, "--name", "b").successfulText()
            try client.run("FLUSHALL")
            try cluster.kvctl("undo", backups + "/b", "--at", "end", "--work-dir", work).successfulText()
            try expectSame("undo", at: client)
            try TestCluster.run(nodes: 1, settings: settings) { other in
                try other.kvctl("import", "--from", "kv://127.0.0.1:\(cluster.node(1).http)", "--timeout", "60s")
                    .successfulText()
                try expectSame("the import of the cluster", at: other.connect(1))
            }
        }

        @Test func `values that have grown beyond a low limit come back`() throws {
            let settings = ["limits.value_bytes=64KiB"]
            try TestCluster.run(nodes: 1, settings: settings) { cluster in
                let word = String(repeating: "x", count: 64 << 10)
                try cluster.connect(1).run(
                    "SET text \(word)",
                    "APPEND text \(word)",
                    "SETBIT bits 8000000 1",
                    "RPUSH list \(word) \(word)",
                    "XADD stream 1-1 a \(word) b \(word)"
                )
                try expectRoundTrips(
                    cluster,
                    settings: settings,
                    dumping: ["text", "bits", "list", "stream"],
                    "GET text",
                    "GET bits",
                    "LRANGE list 0 -1",
                    "XRANGE stream - +"
                )
                let line = #"{"key":"bits","length":200000000,"ranges":[{"offset":0,"value64":"gA=="}]}"#
                try Data(line.utf8).write(to: cluster.folder.file("long.jsonl"))
                #expect(try cluster.kvctl("import", cluster.folder.file("long.jsonl").path).code == 7)
                #expect(try cluster.connect(1).ask("BITPOS", "bits", "1") == .number(8_000_000))
            }
        }

        @Test func `the longest binary keys come back`() throws {
            try TestCluster.run(nodes: 1, settings: ["limits.key_bytes=64KiB"]) { cluster in
                let (client, key) = (try cluster.connect(1), [UInt8](repeating: 0xfe, count: 64 << 10))
                try #require(try client.ask([Array("SADD".utf8), key, [0x61]]) == .number(1))
                let file = cluster.folder.file("all.jsonl").path
                try cluster.kvctl("export", file).successfulText()
                try client.run("FLUSHALL")
                try cluster.kvctl("import", file).successfulText()
                #expect(try client.ask([Array("SPOP".utf8), key]) == .text("a"))
            }
        }

        @Test func `a string that BITFIELD has grown past 512 MiB comes back`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let client = try cluster.connect(1)
                try client.run("SETBIT bits 9 1", "BITFIELD bits SET i64 4294967295 -123456789")
                let (file, end) = (
                    cluster.folder.file("all.jsonl").path, try client.ask("GETRANGE", "bits", "-12", "-1")
                )
                try cluster.kvctl("export", file).successfulText()
                try client.run("SET bits old EX 1000")
                try cluster.kvctl("import", file, "--timeout", "60s").successfulText()
                #expect(try client.ask("GETRANGE", "bits", "536870908", "-1") == end)
                #expect(try client.ask("BITPOS", "bits", "1") == .number(9))
                #expect(try client.ask("TTL", "bits") == .number(-1))
            }
        }

        @Test func `encoded columns of TSV are stored only after the user's choice`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let (client, file) = (try cluster.connect(1), cluster.folder.file("records.tsv"))
                try Data("a\ttext\nb\tbase64:YQ==\n".utf8).write(to: file)
                let plain = try cluster.kvctl("import", file.path)
                #expect(plain.code == 7 && plain.errors.contains("line 2: a column starts"), "\(plain.everything)")
                #expect(try client.ask("EXISTS", "b") == .number(0))
                for (flag, value) in [("--no-decode-base64", "base64:YQ=="), ("--decode-base64", "a")] {
                    try cluster.kvctl("import", file.path, flag).successfulText()
                    #expect(try client.ask("GET", "b") == .text(value))
                }
            }
        }

        @Test func `an export is private, and fails if it loses an expiry`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                try cluster.connect(1).run("SET lock held EX 1000")
                for (name, code) in [("all.jsonl", 0), ("all.tsv", 7), ("all.rdb", 0)] {
                    let path = cluster.folder.file(name).path
                    #expect(try cluster.kvctl("export", path).code == Int32(code))
                    #expect(try FileManager.default.attributesOfItem(atPath: path)[.posixPermissions] as? Int == 0o600)
                }
            }
        }

        @Test func `function libraries come back`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let (client, file) = (try cluster.connect(1), cluster.folder.file("all.rdb").path)
                try client.loadLibrary("a", returning: 7)
                try cluster.kvctl("export", file).successfulText()
                try client.loadLibrary("a", returning: 8)
                try cluster.kvctl("import", file).successfulText()
                try TestCluster.run(nodes: 1) { other in
                    let target = try other.connect(1)
                    try target.loadLibrary("own", returning: 1)
                    try other.kvctl("import", "--from", "kv://127.0.0.1:\(cluster.node(1).http)").successfulText()
                    #expect(try target.ask("FCALL", "a", "0") == .number(7))
                    let lines = cluster.folder.file("all.jsonl").path
                    try client.loadLibrary("a", returning: 9)
                    try cluster.kvctl("export", lines).successfulText()
                    try other.kvctl("import", lines).successfulText()
                    #expect(try target.ask("FCALL", "a", "0") == .number(9))
                    #expect(try target.ask("FCALL", "own", "0") == .number(1))
                }
            }
        }

        @Test(.thorough) func `dense strings of over 16 MiB are copied from another cluster`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let (client, word) = (try cluster.connect(1), String(repeating: "x", count: 17 << 20))
                // A URL's path cannot hold the second key.
                for key in ["text", ".."] { try #require(try client.ask("SET", key, word) == .ok) }
                try TestCluster.run(nodes: 1) { other in
                    try other.kvctl("import", "--from", "kv://127.0.0.1:\(cluster.node(1).http)").successfulText()
                    for key in ["text", ".."] {
                        #expect(try other.connect(1).ask("BITCOUNT", key) == .number(68 << 20))
                    }
                }
            }
        }

        @Test func `a bitmap costs its stored size in files and in the log`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let client = try cluster.connect(1)
                try client.run("SETBIT bits \(1 << 32 - 1) 0")
                for step in 1...40 { try client.run("SETBIT bits \(step * 1_000_003) 1") }
                func expectBack(_ copy: () throws -> Command) throws {
                    try client.run("DEL bits")
                    try copy().successfulText()
                    #expect(try client.ask("STRLEN", "bits") == .number(512 << 20))
                    #expect(try client.ask("BITCOUNT", "bits") == .number(40))
                    #expect(try client.ask("GETBIT", "bits", "40000120") == .number(1))
                }
                for file in ["all.jsonl", "all.tsv"].map({ cluster.folder.file($0) }) {
                    try cluster.kvctl("export", file.path).successfulText()
                    #expect(try Data(contentsOf: file).count < 2_000)
                    try expectBack { try cluster.kvctl("import", file.path, "--decode-base64", "--timeout", "60s") }
                }
                let (backups, work) = (cluster.folder.file("backups").path, cluster.folder.file("undo").path)
                try cluster.kvctl("snapshot", "save", backups, "--name", "b").successfulText()
                try expectBack { try cluster.kvctl("undo", backups + "/b", "--at", "end", "--work-dir", work) }
                let (node, zeros) = (try cluster.node(1), Double(3 * (511 << 20)))
                #expect(Poll.until(30) { metric("kv_string_upload_skipped_bytes_total", of: node) ?? 0 > zeros })
                #expect(metric("kv_string_downloads_total", of: node) == 0)
            }
        }

        @Test(.thorough) func `the longest elements and a long bitmap come back`() throws {
            let settings = ["memory.limit=4GiB"]
            try TestCluster.run(nodes: 1, settings: settings) { cluster in
                let (client, word) = (try cluster.connect(1), String(repeating: "x", count: 16 << 20))
                try client.run("SETBIT bits 1100000000 1", "XADD stream 1-1 a b")
                try #require(try client.ask("XADD", "stream", "2-1", "a", word) == .text("2-1"))
                try #require(try client.ask("HSET", "hash", String(word.prefix(1 << 20)), word) == .number(1))
                try client.run("XADD stream 3-1 a b", "XADD stream 4-1 a b", "XDEL stream 4-1")
                try expectRoundTrips(
                    cluster,
                    settings: settings,
                    dumping: ["bits", "stream", "hash"],
                    "BITPOS bits 1",
                    "DUMP stream",
                    "DUMP hash"
                )
            }
        }

        @Test func `function libraries in pages are exported, and survive FLUSHALL`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let client = try cluster.connect(1)
                for number in 0..<6 {
                    let code =
                        "#!lua name=l\(number)\nredis.register_function('f\(number)', function() return 7 end)\n--"
                    let padded = code + String(repeating: "x", count: 200_000)
                    try #require(try client.ask("FUNCTION", "LOAD", padded) == .text("l\(number)"))
                }
                // Writing the first byte again moves the catalog into pages, as an earlier release's import did.
                let key = Database.system.stored("functions".utf8)
                try client.run("SETBIT raises-the-level 200000000 1", "DEL raises-the-level", "KV.STOREDKEYS")
                let answer = try client.ask([Array("SETRANGE".utf8), key, [0x30], [1]])
                try #require(!answer.description.hasPrefix("-"))
                let export = try cluster.kvctl("export", cluster.folder.file("all.rdb").path)
                #expect(export.errors.contains("6 function libraries"), "\(export.everything)")
                try client.run("FLUSHALL")
                #expect(try client.ask("FCALL", "f1", "0") == .number(7))
            }
        }
    }
}

extension RESPConnection {
    /// Loads a library with one function of the same name.
    func loadLibrary(_ name: String, returning number: Int) throws {
        let code = "#!lua name=\(name)\nredis.register_function('\(name)', function() return \(number) end)"
        let answer = try ask("FUNCTION", "LOAD", "REPLACE", code)
        try #require(!answer.description.hasPrefix("-"), "\(answer)")
    }
}
