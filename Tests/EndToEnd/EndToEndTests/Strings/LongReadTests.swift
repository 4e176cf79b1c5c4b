import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `reading a long string` {
        @Test func `a reader that pauses gets its version whole, although the key is edited and replaced`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let (reader, other, value) = (try cluster.connect(1), try cluster.connect(1), try LongValue())
                try value.set("k", on: other)
                try value.beginGet("k", on: reader)
                try other.run("SETRANGE k \(value.bytes.count - 6) edited", "SET k short")
                let isCollected = Poll.until(60) {
                    metric(#"kv_orphans_found_total{group="1"}"#, of: cluster.nodes[0]) ?? 0 > 0
                }
                try #require(isCollected)
                try cluster.change("compact", "--timeout", "60s")
                #expect(try other.ask("GET", "k") == .text("short"))
                #expect(try value.finishGet(on: reader) == value.bytes.count)
                try cluster.waitForStored(mebibytes: 0...0)
            }
        }

        @Test func `a value over the limit on whole replies is read between pipelined writes, and listed`() throws {
            try TestCluster.run(nodes: 1, settings: ["limits.atomic_bytes=16MiB"]) { cluster in
                let (client, value) = (try cluster.connect(1), try LongValue())
                try value.set("k", on: client)
                let listing = try HTTPExchange.send("GET", "/v1/kv", port: cluster.node(1).http, within: 30).body
                let item = #""type":"longString","omittedValueBytes":\#(value.bytes.count)"#
                #expect(String(decoding: listing, as: UTF8.self).contains(item))
                try client.socket.send(Array("EXPIRE k 1000\r\nGET k\r\nDEL k\r\n".utf8))
                #expect(try client.answer() == .number(1))
                let isWhole = try client.answer() == .bulk(value.bytes)
                #expect(isWhole)
                #expect(try client.answer() == .number(1))
            }
        }

        @Test(.long) func `a reader that stops for good does not keep a deleted value`() throws {
            try TestCluster.run(nodes: 1) { cluster in
                let (reader, other, value) = (try cluster.connect(1), try cluster.connect(1), try LongValue())
                try value.set("k", on: other)
                try value.beginGet("k", on: reader)
                #expect(try other.ask("DEL", "k") == .number(1))
                // The reader's snapshot lasts for a minute.
                try cluster.waitForStored(mebibytes: 0...0, within: 180)
                #expect(try value.finishGet(on: reader) < value.bytes.count)
            }
        }

        @Test(.thorough) func `after the leader is killed, a read resumes unless its key has changed`() throws {
            try TestCluster.run { cluster in
                let leader = try #require(try cluster.leader())
                let (node, value) = (leader % 3 + 1, try LongValue())
                let (kept, changed) = (try cluster.connect(node), try cluster.connect(node))
                try value.set("{k}kept", on: kept)
                try kept.run("COPY {k}kept {k}changed")
                try value.beginGet("{k}kept", on: kept)
                try value.beginGet("{k}changed", on: changed)
                try cluster.script("kill", "\(leader)")
                _ = try cluster.askUntilServed(node, ["SETRANGE", "{k}changed", "\(value.bytes.count - 6)", "edited"])
                #expect(try value.finishGet(on: kept) == value.bytes.count)
                // If the snapshot was at the leader, this reply ends early. It must never have the edited bytes.
                #expect(try value.finishGet(on: changed) > 0)
            }
        }
    }
}
