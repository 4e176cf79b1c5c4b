import Foundation
import KVHistoryClient
import Testing

extension EndToEnd {
    @Suite struct `messages in a cluster` {
        @Test func `messages, notifications and invalidations cross nodes, and outlast the leader`() throws {
            try TestCluster.run(isPatient: false) { cluster in
                func connect(_ id: Int) throws -> RESPConnection {
                    try RESPConnection(port: cluster.node(id).resp, within: 30)
                }
                #expect(try cluster.askUntilServed(1, ["SET", "cached", "0"]) == .simple("OK"))
                let leader = try #require(try cluster.leader())
                let (near, far) = (leader % 3 + 1, (leader + 1) % 3 + 1)
                let writer = try connect(near)
                let subscribers = try cluster.nodes.map { try connect($0.id) }
                for subscriber in subscribers { _ = try subscriber.ask("SUBSCRIBE", "news") }
                for number in 0..<500 { try writer.send(["PUBLISH", "news", "\(number)"].map { Array($0.utf8) }) }
                for _ in 0..<500 { #expect(try writer.answer() == .number(3)) }
                let script = "redis.call('RPUSH', KEYS[1], 1) return redis.call('PUBLISH', 'news', 500)"
                #expect(try writer.ask("EVAL", script, "1", "list") == .number(3))
                for subscriber in subscribers {
                    let heard = try (0...500).map { _ in try subscriber.answer() }
                    #expect(heard == (0...500).map { message("news", .text("\($0)")) })
                }

                let listener = try connect(far)
                #expect(try writer.ask("CONFIG", "SET", "notify-keyspace-events", "Ex") == .simple("OK"))
                guard case .number(let id) = try listener.ask("CLIENT", "ID") else { throw CancellationError() }
                _ = try listener.ask("SUBSCRIBE", "__keyevent@0__:expired")
                _ = try writer.ask("SET", "brief", "1", "PX", "1")
                #expect(try listener.answer() == message("__keyevent@0__:expired", .text("brief")))

                let cache = try connect(far)
                #expect(try cache.ask("CLIENT", "TRACKING", "ON", "REDIRECT", "\(id)", "NOLOOP") == .simple("OK"))
                _ = try cache.ask("MGET", "cached", "own")
                _ = try cache.ask("SET", "own", "1", "EX", "1000")
                _ = try writer.ask("INCR", "cached")
                #expect(try listener.answer() == message("__redis__:invalidate", .list([.text("cached")])))

                try cluster.script("kill", "\(leader)")
                #expect(try listener.answer() == message("__redis__:invalidate", .none))
                _ = try cluster.askUntilServed(near, ["GET", "cached"])
                #expect(try writer.ask("PUBLISH", "news", "later") == .number(2))
                try cluster.script("start", "\(leader)")
                // SUBSCRIBE acts as a barrier: its reply waits until the peers have the subscription, and a node sends
                // its setting before its subscriptions.
                for id in [near, far] { _ = try connect(id).ask("SUBSCRIBE", "barrier") }
                let setting = try connect(leader).ask("CONFIG", "GET", "notify-keyspace-events")
                #expect(setting == .list([.text("notify-keyspace-events"), .text("xE")]))
            }
        }

        private func message(_ channel: String, _ content: RESPConnection.Answer) -> RESPConnection.Answer {
            .list([.text("message"), .text(channel), content])
        }
    }
}
