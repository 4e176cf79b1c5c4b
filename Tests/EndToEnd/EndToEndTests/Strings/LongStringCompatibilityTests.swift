import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `long strings and other programs` {
        /// The archive whose key `big` has 300,000 random bytes in one row.
        private static let archives = StoredArchive.all(in: "stored").filter {
            $0.lastPathComponent.hasPrefix("9ff628d")
        }

        @Test(.thorough, .needs("redis-server", "python3"))
        func `random commands on long strings are answered as by redis-server`() throws {
            try TestCluster.run(settings: ["limits.atomic_bytes=128MiB"]) { cluster in
                let port = try cluster.node(2).resp
                try Command.run(
                    try #require(ForeignClients.systemPython),
                    ["scripts/compare-redis", "\(port)", "--long-strings", "--seeds", "5", "--commands", "1"],
                    within: 300
                ).successfulText()
                try cluster.expectEqualReplicas(askingNode: 1)
            }
        }

        @Test(.thorough, StoredArchive.needed(in: "stored"), arguments: archives)
        func `a string of an earlier release can be edited, and grows to the highest offset`(_ file: URL) throws {
            try StoredArchive.unpack(file, nodeCount: 3) { archive in
                var expected: [UInt8] = []
                func expectContents(_ client: RESPConnection) throws {
                    #expect(try client.ask("GETRANGE", "big", "0", "\(expected.count)") == .bulk(expected + [0]))
                    #expect(try client.ask("STRLEN", "big") == .number(512 << 20))
                    #expect(try client.ask("BITPOS", "big", "1", "\(expected.count)") == .number(1 << 32 - 1))
                }
                try archive.serveData { endpoints in
                    let client = try RESPConnection(port: endpoints.resp[0], within: 60)
                    if case .bulk(let stored) = try client.ask("GET", "big") { expected = stored }
                    try #require(expected.count == 300_000)
                    func edit(byte offset: Int) throws {
                        let old = Int64(expected[offset] >> 7)
                        #expect(try client.ask("SETBIT", "big", "\(8 * offset)", "\(1 - old)") == .number(old))
                        expected[offset] ^= 0x80
                    }
                    try edit(byte: 100_000)
                    expected += "tail".utf8
                    #expect(try client.ask("APPEND", "big", "tail") == .number(300_004))
                    #expect(try client.ask("GET", "big") == .bulk(expected))
                    #expect(try client.ask("SETBIT", "big", "\(1 << 32 - 1)", "1") == .number(0))
                    try edit(byte: 200_000)
                    try expectContents(client)
                }
                try archive.serveData { try expectContents(RESPConnection(port: $0.resp[1], within: 60)) }
            }
        }
    }
}
