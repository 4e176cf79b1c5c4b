import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    /// The values cannot be compressed, so the size of the tables shows which of them a node still stores.
    @Suite struct `writing a long string` {
        /// Most of the first half of a `LongValue`.
        private static let half = 8...10
        private static let whole = 20...21

        @Test func `a client that disconnects within the value changes nothing and leaves nothing`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let other = try cluster.connect(1)
                try other.run("SET k old")
                let writer = try cluster.connect(1)
                try LongValue().beginSet("k", on: writer)
                try cluster.waitForStored(mebibytes: Self.half)
                #expect(try other.ask("GET", "k") == .text("old"))
                #expect(try other.ask("KEYS", "*") == .list([.text("k")]))
                writer.socket.finish()
                try cluster.waitForStored(mebibytes: 0...0)
                #expect(try other.ask("GET", "k") == .text("old"))
            }
        }

        @Test func `a value above the limit is refused by name, and the connection goes on`() throws {
            try TestCluster.run(nodes: 1, settings: ["limits.value_bytes=17MiB"]) { cluster in
                let (client, limit) = (try cluster.connect(1), 17 << 20)
                let (fitting, excessive) = (try LongValue(count: limit), try LongValue(count: limit + 1))
                try fitting.set("k", on: client)
                try excessive.beginSet("k", on: client)
                let refusals = [
                    try excessive.finishSet(on: client), try client.ask("APPEND", "k", "x"),
                    try client.ask("SETBIT", "k", "\(8 * limit)", "1"),
                ]
                let tooFar = try client.ask("SETRANGE", "k", "\(limit)", "x")
                // SETRANGE begins with the words of Redis.
                #expect(tooFar.description.contains("ERR string exceeds maximum allowed size (proto-max-bulk-len)"))
                for refusal in (refusals + [tooFar]).map(\.description) {
                    #expect(refusal.hasPrefix("-") && refusal.contains("limits.value_bytes"), "\(refusal)")
                    #expect(refusal.contains("\(limit)"), "\(refusal)")
                }
                try fitting.expect(at: "k", on: client)
                #expect(try client.ask("DEL", "k") == .number(1))
                try cluster.waitForStored(mebibytes: 0...0)
            }
        }

        @Test(.thorough) func `the write goes on after the leader has changed or was killed`() throws {
            try TestCluster.run { cluster in
                let first = try #require(try cluster.leader())
                let (second, third) = (first % 3 + 1, (first + 1) % 3 + 1)
                let (writer, old, new) = (try cluster.connect(third), try LongValue(), try LongValue())
                try old.beginSet("k", on: writer)
                try cluster.change("member", "transfer-leader", "--to", "\(second)")
                #expect(try old.finishSet(on: writer) == .ok)

                try new.beginSet("k", on: writer)
                try cluster.script("kill", "\(second)")
                #expect(try new.finishSet(on: writer) == .ok)
                try cluster.script("start")
                try new.expect(at: "k", on: cluster.connect(second))
                try cluster.waitForStored(mebibytes: Self.whole)
                try cluster.expectEqualReplicas(askingNode: first)
            }
        }

        @Test(.thorough) func `a kill of the client's node keeps the old value, and FLUSHALL frees the parts`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let (writer, old) = (try cluster.connect(1), try LongValue())
                try old.set("k", on: writer)
                try LongValue().beginSet("k", on: writer)
                try cluster.waitForStored(mebibytes: 28...31)
                cluster.killAll()
                try cluster.script("start")
                let client = try cluster.connect(1)
                try old.expect(at: "k", on: client)
                #expect(try client.ask("KEYS", "*") == .list([.text("k")]))
                // Otherwise the parts expire after ten minutes, which only a simulation can wait for.
                try client.run("FLUSHALL")
                try cluster.waitForStored(mebibytes: 0...0)
            }
        }

        @Test(.thorough, .enabled(if: SmallDisk.canBeMade, "only the superuser can mount a small disk"))
        func `a disk that fills within the value refuses it, and takes it once there is room`() throws {
            try TestCluster.run(nodes: 1, settings: `a full disk`.settings, diskBytes: 160 << 20) { cluster in
                let (client, value) = (try cluster.connect(1), try LongValue())
                try client.run("SET k old")
                try value.beginSet("k", on: client)
                try cluster.waitForStored(mebibytes: Self.half)
                let ballast = try SmallDisk.fill(cluster.nodes[0].data)
                let refusal = try value.finishSet(on: client).description
                #expect(refusal.hasPrefix("-DISKFULL "), "\(refusal)")
                #expect(try client.ask("GET", "k") == .text("old"))

                try FileManager.default.removeItem(at: ballast)
                #expect(try cluster.askUntilServed(1, ["SET", "after", "room"]) == .ok)
                try cluster.waitForStored(mebibytes: 0...0)
                try value.set("k", on: client)
                try value.expect(at: "k", on: client)
            }
        }
    }
}
