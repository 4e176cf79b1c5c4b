import KVBase
import KVFakeService
import KVRequests
import NIOCore
import NIOEmbedded
import Testing

@Suite struct `the command for changes` {
    private let harness: RESPHarness
    private let other: EmbeddedChannel

    init() throws {
        harness = try RESPHarness()
        other = try harness.connect()
        harness.service.startChanges()
    }

    private func position(_ revision: UInt64) -> String { FakeService.position(revision) }

    /// The expected reply to KV.CHANGES, with spaces instead of line breaks.
    private func page(_ revision: UInt64, _ events: [String] = [], more: Int = 0) -> String {
        let head = "*3 $\(position(revision).count) \(position(revision)) *\(events.count)"
        return ([head] + events + [":\(more)"]).joined(separator: " ")
    }

    /// The expected `set` event, with spaces instead of line breaks.
    ///
    /// The key and the value must be one letter each.
    private func set(_ key: String, _ value: String, _ revision: Int, database: Int = 0) -> String {
        "*11 $3 set $1 \(key) $1 \(value) $6 string :\(revision) :0 :1700000000000 :0 :0 :\(database) $-1"
    }

    private func write(_ lines: String...) throws {
        for line in lines { _ = try harness.pipeline(line, on: other) }
    }

    private func received() throws -> String { RESPHarness.flattened(try harness.received()) }

    @Test func `pages follow one another by their positions`() throws {
        #expect(try harness.pipeline("KV.CHANGES $") == page(0))
        try write("SET a 1", "SET x 2", "SET b 3")
        let options = "KEY a PREFIX b COUNT 1"
        #expect(try harness.pipeline("KV.CHANGES \(position(0)) \(options)") == page(1, [set("a", "1", 1)], more: 1))
        #expect(try harness.pipeline("KV.CHANGES \(position(1)) \(options)") == page(3, [set("b", "3", 3)]))
        #expect(try harness.pipeline("KV.CHANGES \(position(3)) \(options)") == page(3))
    }

    @Test func `a string that is left out has its length as a twelfth element`() throws {
        var event = ChangeEvent(shard: ShardID(0), revision: 0, key: [97], kind: .set, type: .string, time: 5)
        event.omittedValueBytes = 20_000_000
        harness.service.tell(event)
        let expected = "*12 $3 set $1 a $-1 $6 string :1 :0 :5 :0 :0 :0 $-1 :20000000"
        #expect(try harness.pipeline("KV.CHANGES \(position(0))") == page(1, [expected]))
    }

    @Test func `RESP3 has its own null, and a flush has its slots`() throws {
        try write("SET a 1", "DEL a")
        harness.service.tell(
            ChangeEvent(shard: ShardID(0), revision: 0, key: [], kind: .flush, type: nil, time: 7, slots: 0...1_023)
        )
        _ = try harness.pipeline("HELLO 3")
        let events = [
            "*11 $3 set $1 a _ $6 string :1 :0 :1700000000000 :0 :1 :0 _",
            "*11 $3 del $1 a _ _ :2 :0 :1700000000000 :0 :0 :0 _",
            "*11 $5 flush $0 _ _ :3 :0 :7 :0 :0 :0 *2 :0 :1023",
        ]
        #expect(try harness.pipeline("KV.CHANGES oldest") == page(3, events))
    }

    @Test func `it reads the selected database, or all of them`() throws {
        try write("SET a 1", "SELECT 3", "SET a 2")
        let events = [set("a", "1", 1), set("a", "2", 2, database: 3)]
        #expect(try harness.pipeline("SELECT 3", "KV.CHANGES 0 KEY a") == "+OK " + page(2, [events[1]]))
        #expect(try harness.pipeline("KV.CHANGES 0 KEY a ALLDBS") == page(2, events))
        #expect(try harness.pipeline("KV.CHANGES 0 NOVALUES").contains("$1 a $-1 $6 string"))
    }

    @Test func `a blocked client is woken by a matching change, and its later commands wait`() throws {
        #expect(try harness.pipeline("KV.CHANGES $ KEY a BLOCK 5000", "PING") == "")
        #expect(try harness.pipeline("INFO clients", on: other).contains("blocked_clients:1"))
        try write("SET x 1")
        #expect(try received() == "")
        try write("SET a 2")
        #expect(try received() == page(2, [set("a", "2", 2)]) + " +PONG")
        #expect(try harness.pipeline("INFO clients").contains("blocked_clients:0"))
    }

    @Test func `a long wait takes several queries, and its end tells progress`() throws {
        #expect(try harness.pipeline("KV.CHANGES $ KEY a BLOCK 70000") == "")
        try write("SET x 1")
        harness.service.endWaits()
        #expect(try received() == "")
        harness.service.endWaits()
        #expect(try received() == page(1))
        #expect(harness.service.changeQueries.map(\.waitMilliseconds) == [0, 60_000, 10_000])
    }

    @Test func `a wait outlasts a failover, and misses no change that was made meanwhile`() throws {
        #expect(try harness.pipeline("KV.CHANGES $ BLOCK 0") == "")
        harness.service.fail(with: ServiceError(.noLeader, "no leader"))
        harness.service.endWaits()
        harness.channel.embeddedEventLoop.advanceTime(by: .seconds(14))
        harness.service.fail(with: nil)
        try write("SET a 1")
        harness.channel.embeddedEventLoop.advanceTime(by: .seconds(1))
        #expect(try received() == page(1, [set("a", "1", 1)]))
    }

    @Test(arguments: [("", 0), ("BLOCK 1000", 1_000), ("BLOCK 0", 15_000)])
    func `errors are retried only for the wait, and at most for 15 seconds`(block: String, milliseconds: Int64) throws {
        harness.service.fail(with: ServiceError(.noLeader, "no leader"))
        var reply = try harness.pipeline("KV.CHANGES $ \(block)")
        if milliseconds > 0 {
            harness.channel.embeddedEventLoop.advanceTime(by: .milliseconds(milliseconds - 1))
            #expect(try reply + received() == "")
            harness.channel.embeddedEventLoop.advanceTime(by: .milliseconds(1))
            reply = try received()
        }
        #expect(reply == "-CLUSTERDOWN no leader")
    }

    @Test func `the wait ends when the client goes`() throws {
        _ = try harness.pipeline("KV.CHANGES $ BLOCK 0")
        #expect(harness.service.waitingQueryCount == 1)
        try harness.channel.close().wait()
        harness.channel.embeddedEventLoop.run()
        #expect(harness.service.waitingQueryCount == 0)
        #expect(try harness.pipeline("INFO clients", on: other).contains("blocked_clients:0"))
    }

    @Test(arguments: ["TIMEOUT", "ERROR"])
    func `CLIENT UNBLOCK ends the wait`(reason: String) throws {
        let id = try harness.pipeline("CLIENT ID").dropFirst()
        _ = try harness.pipeline("KV.CHANGES $ BLOCK 0")
        #expect(try harness.pipeline("CLIENT UNBLOCK \(id) \(reason)", on: other) == ":1")
        #expect(try received() == (reason == "ERROR" ? "-UNBLOCKED client unblocked via CLIENT UNBLOCK" : page(0)))
    }

    @Test func `a position behind the retention gets the oldest one`() throws {
        try write("SET a 1")
        harness.service.trimChanges()
        #expect(try harness.pipeline("KV.CHANGES \(position(0))").hasPrefix("-COMPACTED \(position(1)) the changes"))
        harness.service.keepChanges(nil) { _ in }
        let refusal = try harness.pipeline("KV.CHANGES $")
        #expect(refusal.hasPrefix("-CHANGESOFF ") && refusal.contains("kvctl changes keep"))
    }

    @Test(arguments: [
        ("KV.CHANGES 1-0", "-BADPOSITION "), ("KV.CHANGES $ PREFIX", "-ERR syntax error: KV.CHANGES takes"),
        ("KV.CHANGES $ MATCH a", "-ERR syntax error: KV.CHANGES takes"),
        ("KV.CHANGES $ COUNT 0", "-ERR count should be"), ("KV.CHANGES $ BLOCK -1", "-ERR timeout is negative"),
        ("KV.CHANGES", "-ERR wrong number"),
        ("KV.CHANGES $" + String(repeating: " KEY a", count: 257), "-ERR a watch has 257 keys"),
    ])
    func `bad arguments are explained`(line: String, error: String) throws {
        #expect(try harness.pipeline(line).hasPrefix(error))
    }

    @Test func `transactions and scripts refuse it`() throws {
        #expect(try harness.pipeline("MULTI", "KV.CHANGES $", "DISCARD").contains("not supported in a transaction"))
        #expect(try harness.call("EVAL", "return redis.call('KV.CHANGES', '$')", "0").contains("works on all keys"))
    }
}
