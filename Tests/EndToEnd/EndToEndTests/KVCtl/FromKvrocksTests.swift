import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite(.needs("kvrocks"))
    struct `moving in from kvrocks` {
        private func run(_ body: (_ source: RESPConnection, _ address: String, TestCluster) throws -> Void) throws {
            try TestCluster.run(nodes: 1) { cluster in
                let (port, file) = (try TakenPort.free(1)[0], cluster.folder.file("kvrocks.conf"))
                let settings = "bind 127.0.0.1\nport \(port)\ndir \(cluster.folder.file("kvrocks").path)\nworkers 1\n"
                try Data(settings.utf8).write(to: file)
                let program = try #require(Programs.installed("kvrocks"))
                let server = try BackgroundProgram(program, ["-c", file.path], environment: [:], in: cluster.folder)
                defer { server.kill() }
                _ = Poll.until(60) { (try? RESPConnection(port: port)) != nil }
                try body(RESPConnection(port: port, within: 60), "redis://127.0.0.1:\(port)", cluster)
            }
        }

        @Test func `every type is copied exactly, or named`() throws {
            try run { source, address, cluster in
                let many = (0..<2_400).map { "0\($0)" }.joined(separator: " ")
                try source.run("SET text 007 PXAT \(RESPConnection.future)", "HSET hash \(many)", "SADD set 1 \(many)")
                try source.run("RPUSH list \(many) \(many) \(many)", "ZADD zset inf top \(many)", "GEOADD geo 13 38 P")
                try source.run("SET long \(String(repeating: "x", count: 100_000))", "SETBIT bits 9 1")
                for id in 1...1_100 { try source.run("XADD stream \(id)-1 a 007") }
                try source.run("XGROUP CREATE stream g 0", "XREADGROUP GROUP g c COUNT 1050 STREAMS stream >")
                var expected = try source.contents()
                expected["bits"]?[0] = .simple("string")
                try cluster.kvctl("import", "--from", address).successfulText()
                let target = try cluster.connect(1)
                let found = try target.contents()
                #expect(expected.keys.filter { found[$0] != expected[$0] } == [])
                try cluster.kvctl("import", "--from", address, "--verify").successfulText()

                try source.run("FLUSHALL", "SETBIT wide 9 1", "SETBIT wide 140000002 1", "SETBIT wide 150000000 0")
                try source.run("PFADD odd-1 a", "JSON.SET odd-2 $ 1", "BF.ADD odd-3 a", "SIADD odd-4 1")
                let partial = try cluster.kvctl("import", "--from", address)
                #expect(partial.code == 7 && (1...4).allSatisfy { partial.errors.contains("odd-\($0)") })
                #expect(try target.ask("STRLEN", "wide") == .number(18_750_001))
                #expect(try target.ask("BITPOS", "wide", "1") == .number(9))
                #expect(try target.ask("BITPOS", "wide", "1", "2") == .number(140_000_002))
            }
        }

        @Test func `collections are complete if cursors are the names of members`() throws {
            try run { source, address, cluster in
                let numbers = (-999...500).map { "\($0)" }.joined(separator: " ")
                let fields = (1...1_500).map { "_x\($0) v" }.joined(separator: " ")
                try source.run("CONFIG SET redis-cursor-compatible no", "SADD set \(numbers)", "HSET hash \(fields)")
                try cluster.kvctl("import", "--from", address).successfulText()
                let target = try cluster.connect(1)
                #expect(try target.ask("SCARD", "set") == .number(1_500))
                #expect(try target.ask("HLEN", "hash") == .number(1_500))
            }
        }

        @Test func `one namespace is checked and imported, with the function libraries`() throws {
            try run { source, open, cluster in
                try source.loadLibrary("a", returning: 7)
                try source.run("CONFIG SET requirepass secret", "AUTH secret", "NAMESPACE ADD other token")
                let address = open.replacing("//", with: "//:secret@")
                let whole = try cluster.kvctl("import", "--from", address, "--check")
                #expect(whole.code == 7 && whole.everything.contains("the namespace other"), "\(whole.everything)")
                try cluster.kvctl("import", "--from", address, "--check", "--partial-source").successfulText()
                try cluster.kvctl("import", "--from", address, "--partial-source").successfulText()
                #expect(try cluster.connect(1).ask("FCALL", "a", "0") == .number(7))
            }
        }

        @Test func `a group gets only its own consumers`() throws {
            try run { source, address, cluster in
                try source.run("XGROUP CREATE stream a 0 MKSTREAM", "XGROUP CREATE stream b 0")
                try source.run("XGROUP CREATECONSUMER stream a one", "XGROUP CREATECONSUMER stream b two")
                try cluster.kvctl("import", "--from", address).successfulText()
                let target = try cluster.connect(1)
                #expect(try target.ask("XGROUP", "CREATECONSUMER", "stream", "a", "one") == .number(0))
                #expect(try target.ask("XGROUP", "CREATECONSUMER", "stream", "a", "two") == .number(1))
            }
        }

        @Test(arguments: [("", 0), ("/2", 2)])
        func `the keys go to the database of the address, and no other changes`(suffix: String, number: Int) throws {
            try run { source, address, cluster in
                let target = try cluster.connect(1)
                try source.run("SET new 1")
                for database in 0...3 { try target.run("SELECT \(database)", "SET old 1") }
                #expect(try cluster.kvctl("import", "--from", address + suffix, "--follow").code == 1)
                try cluster.kvctl("import", "--from", address + suffix, "--delete-others").successfulText()
                try cluster.kvctl("import", "--from", address + suffix, "--verify").successfulText()
                try cluster.kvctl("import", "--from", address + suffix, "--check").successfulText()
                for database in 0...3 {
                    #expect(try Array(target.contents(database: database).keys) == [database == number ? "new" : "old"])
                }
            }
        }
    }
}
