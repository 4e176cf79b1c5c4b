import Foundation
import Testing

extension EndToEnd {
    @Suite struct `importing a collection in parts` {
        @Test func `a refused part leaves the key as it was`() throws {
            try TestCluster.run(nodes: 1) { source in
                let client = try source.connect(1)
                let elements = String(repeating: "a ", count: 5_000) + String(repeating: "x", count: 70_000)
                try client.run("RPUSH old \(elements)", "RPUSH new \(elements)")
                let files = ["all.jsonl", "all.rdb"].map { source.folder.file($0).path }
                for file in files { try source.kvctl("export", file).successfulText() }
                try TestCluster.run(nodes: 1, settings: ["limits.value_bytes=64KiB"]) { cluster in
                    let target = try cluster.connect(1)
                    try target.run("SET old kept")
                    for origin in try files + ["--from=kv://127.0.0.1:\(source.node(1).http)"] {
                        let result = try cluster.kvctl("import", origin)
                        #expect(result.code == 7 && result.errors.contains("value_bytes"), "\(result.everything)")
                        #expect(try target.ask("GET", "old") == .text("kept"), "\(origin)")
                        #expect(try target.ask("DBSIZE") == .number(1), "\(origin)")
                    }
                }
                try client.run("FLUSHALL", "SET old replaced EX 1000")
                try source.kvctl("import", files[0], "--resume").successfulText()
                for key in ["old", "new"] {
                    #expect(try client.ask("LLEN", key) == .number(5_001))
                    #expect(try client.ask("TTL", key) == .number(-1))
                }
            }
        }

        @Test(arguments: [1, 2]) func `a file that breaks off within a part leaves the key as it was`(whole: Int) throws
        {
            try TestCluster.run(nodes: 1) { cluster in
                let (client, file) = (try cluster.connect(1), cluster.folder.file("cut.jsonl"))
                let parts = (1...3).map { #"{"key":"k","type":"list","part":\#($0),"elements":[{"member":"a"}]}"# }
                let lines = ([#"{"key":"first","value":"v"}"#] + parts).map { $0 + "\n" }
                try client.run("SET k kept")
                try Data(lines.prefix(whole + 2).joined().dropLast(9).utf8).write(to: file)
                #expect(try cluster.kvctl("import", file.path).code == 7)
                #expect(try client.ask("GET", "k") == .text("kept"))
                try Data(lines.joined().utf8).write(to: file)
                try cluster.kvctl("import", file.path, "--resume").successfulText()
                #expect(try client.ask("LLEN", "k") == .number(3))
            }
        }
    }
}
