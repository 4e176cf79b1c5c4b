import Foundation
import KVHistoryClient
import Testing

extension EndToEnd {
    /// The fixture is one node of an earlier release, on which two large scripts were applied with a stale seed.
    ///
    /// Each script added the members m1 to m1000, and removed m1000 with a command on several slots. That damaged the
    /// set `{a}set`, and the sorted set `{a}ranks` in database 3. The hashes `{a}hash` and `hash` are intact.
    @Suite(.needs("zstd")) struct `collections that an earlier release damaged` {
        private static let members = (1...1_000).map { "m\($0)" }

        private func serve(_ body: (StoredArchive.Endpoints, RESPConnection) throws -> Void) throws {
            let file = Programs.root.appending(path: "Tests/Fixtures/damaged-collections.tar.zst")
            try StoredArchive.unpack(file, nodeCount: 1) { archive in
                try archive.serveData {
                    try body($0, RESPConnection(port: $0.resp[0], within: StoredArchive.waitSecondsMax))
                }
            }
        }

        private static func words(_ line: String) -> [[UInt8]] { line.split(separator: " ").map { Array($0.utf8) } }

        private static func elements(_ answer: RESPConnection.Answer) -> [String] {
            guard case .list(let elements) = answer else { return [] }
            return elements.map {
                if case .bulk(let bytes) = $0 { String(decoding: bytes, as: UTF8.self) } else { "\($0)" }
            }
        }

        @Test func `answer reads with an error that names the remedy`() throws {
            try serve { endpoints, redis in
                func expectRemedy(_ answer: RESPConnection.Answer, _ line: String) {
                    #expect("\(answer)".contains("kvctl check collections --repair"), "\(line)")
                }
                let lookups = "SMISMEMBER {a}set " + Self.members.joined(separator: " ")
                let lines = ["SMEMBERS", "DUMP", "SUNION other"].map { "\($0) {a}set" }
                for line in lines + ["SSCAN {a}set 0 COUNT 99", "SRANDMEMBER {a}set 99", "SPOP {a}set 5000", lookups] {
                    expectRemedy(try redis.ask(Self.words(line)), line)
                }
                expectRemedy(try redis.ask("EVAL", "return redis.call('spop', KEYS[1], 99)", "1", "{a}set"), "EVAL")
                for line in ["MULTI", "SET {a}text 1", "SMEMBERS {a}set"] { _ = try redis.ask(Self.words(line)) }
                expectRemedy(try redis.ask("EXEC"), "EXEC")
                #expect(try redis.ask("SCARD", "{a}set") == .number(999))
                // A pop succeeds only if it happens to draw a member from the right bucket.
                let pops = try (0..<20).map { _ in try redis.ask("SPOP", "{a}set") }
                expectRemedy(.list(pops), "SPOP")
                let export = try endpoints.kvctl("export")
                #expect(export.code != 0 && export.errors.contains("--repair"), "\(export.errors)")
            }
        }

        @Test func `are found and repaired by kvctl`() throws {
            try serve { endpoints, redis in
                let check = try endpoints.kvctl("check", "collections")
                let found = "damaged: set '{a}set' in database 0\ndamaged: zset '{a}ranks' in database 3\n"
                #expect(
                    check.code == 9 && check.text.hasPrefix(found + "5 collections: 2 damaged"),
                    "\(check.everything)"
                )

                // These members are then stored twice.
                _ = try redis.ask(Self.words("SADD {a}set new m1 m2 m3"))
                let repair = try endpoints.kvctl("check", "collections", "--repair").successfulText()
                #expect(repair.hasSuffix("5 collections: 0 damaged, 2 repaired\n"))
                try endpoints.kvctl("check", "collections").successfulText()

                // The damage overwrote one bucket of the set, whose members are lost.
                let stored = Self.elements(try redis.ask("SMEMBERS", "{a}set"))
                #expect(stored.count > 960 && Set(stored).count == stored.count && stored.contains("new"))
                #expect(Set(stored).isSubset(of: Self.members + ["new"]))
                #expect(try redis.ask("SCARD", "{a}set") == .number(Int64(stored.count)))
                let lookups = try redis.ask(Self.words("SMISMEMBER {a}set " + stored.joined(separator: " ")))
                #expect(lookups == .list(stored.map { _ in .number(1) }))
                #expect(try redis.ask("EXPIRETIME", "{a}set") == .number(4_922_380_800))

                _ = try redis.ask("SELECT", "3")
                let scores = try redis.ask(Self.words("ZMSCORE {a}ranks " + Self.members.joined(separator: " ")))
                #expect(Self.elements(scores) == (1...999).map(String.init) + ["nil"])
            }
        }
    }
}
