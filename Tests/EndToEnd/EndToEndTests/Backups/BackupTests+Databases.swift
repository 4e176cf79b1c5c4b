import Foundation
import Testing

extension EndToEnd.`backups of a cluster` {
    @Test func `an export and a backup carry all databases`() throws {
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        // Include a key of the maximum length; with its database prefix, the stored key exceeds the key limit.
        let names = ["name", String(repeating: "k", count: 4_096)]
        try TestCluster.run(nodes: 1, settings: ["cluster.shards=2"]) { cluster in
            func inEachDatabase(_ body: (RESPConnection, String) throws -> Void) throws {
                let client = try RESPConnection(port: cluster.node(1).resp, within: 30)
                for number in ["0", "1", "15"] {
                    try #require(try client.ask("SELECT", number) == .ok)
                    try body(client, number)
                }
            }
            func check() throws {
                try inEachDatabase { (client, number) throws in
                    #expect(try client.ask("GET", names[0]) == .text(number))
                    #expect(try client.ask("LINDEX", names[1], "0") == .text(number))
                    #expect(try client.ask("DBSIZE").description == ":2")
                }
            }
            try inEachDatabase { client, number throws in
                _ = try client.ask("SET", names[0], number)
                _ = try client.ask("RPUSH", names[1], number)
            }
            try succeed(cluster.kvctl("snapshot", "save", folder.file("r").path, "--name", "one"))
            let exported = try succeed(cluster.kvctl("export"))
            func lines(_ option: String, _ name: String) throws -> [Substring] {
                try succeed(cluster.kvctl("export", option, name)).text.split(separator: "\n")
            }
            let (all, cut) = (exported.text.split(separator: "\n").sorted(), max(names[0], names[1]))
            #expect(try (lines("--prefix", names[0]) + lines("--prefix", names[1])).sorted() == all)
            #expect(try lines("--start", cut) == lines("--prefix", cut))
            #expect(try (lines("--end", cut) + lines("--start", cut)).sorted() == all)
            try inEachDatabase { client, _ in try #require(try client.ask("FLUSHDB") == .ok) }
            try succeed(cluster.kvctl("import", "-", input: exported.output))
            try check()

            try cluster.script("stop")
            try restore(folder.file("r/one").path, into: cluster, folder, nil)
            try cluster.script("start")
            try check()
        }
    }
}
