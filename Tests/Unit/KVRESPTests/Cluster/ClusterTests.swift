import KVBase
import KVFakeService
import KVRequests
import NIOEmbedded
import Testing

@testable import KVRedisCommands

/// The replies to Redis Cluster clients if several nodes are leaders.
@Suite struct `several masters` {
    /// Node 1 leads the first third of the slots, node 2 the second, and node 1 the last; node 3 leads nothing.
    private func harness() throws -> RESPHarness {
        let harness = try RESPHarness { $0.role = .cluster }
        harness.service.divide(among: [NodeID(1), NodeID(2), NodeID(1)])
        return harness
    }

    /// Writes `count` keys, and returns the keys in the slots that node 1 leads.
    private func fill(_ harness: RESPHarness, _ count: Int) throws -> Set<String> {
        let keys = (0..<count).map { "key:\($0)" }
        for key in keys { _ = try harness.call("SET", key, "v") }
        return Set(keys.filter { !(5_461..<10_922).contains(Int(Slot(key: Array($0.utf8)).rawValue)) })
    }

    private func keys(_ answer: String) -> [String] {
        answer.split(separator: "\r\n").filter { $0.hasPrefix("key:") }.map(String.init)
    }

    @Test func `a node that leads is a master everywhere, and nobody's replica`() throws {
        let harness = try harness()
        let slots = try harness.call("CLUSTER", "SLOTS")
        let ids = (1...3).map { "000000000000000100000000000000000000000\($0)" }
        func node(_ id: Int) -> String { "*4\r\n$8\r\n10.0.0.\(id)\r\n:6400\r\n$40\r\n\(ids[id - 1])\r\n*0\r\n" }
        #expect(
            slots == "*3\r\n*4\r\n:0\r\n:5460\r\n\(node(1))\(node(3))*3\r\n:5461\r\n:10921\r\n\(node(2))"
                + "*4\r\n:10922\r\n:16383\r\n\(node(1))\(node(3))"
        )
        let nodes = """
            \(ids[0]) 10.0.0.1:6400@0 myself,master - 0 0 0 connected 0-5460 10922-16383
            \(ids[1]) 10.0.0.2:6400@0 master - 0 0 0 connected 5461-10921
            \(ids[2]) 10.0.0.3:6400@0 slave \(ids[0]) 0 0 0 connected

            """
        #expect(try harness.call("CLUSTER", "NODES").hasSuffix("\r\n\(nodes)\r\n"))
        let shards = try harness.call("CLUSTER", "SHARDS")
        #expect(
            shards.hasPrefix(
                "*2\r\n*4\r\n$5\r\nslots\r\n*4\r\n:0\r\n:5460\r\n:10922\r\n:16383\r\n$5\r\nnodes\r\n*2\r\n"
            )
        )
        for id in ids { #expect(shards.ranges(of: id).count == 1) }
        #expect(try harness.call("CLUSTER", "INFO").contains("cluster_size:2\r\n"))
    }

    @Test func `each answers for the slots that it leads, since clients add the answers up`() throws {
        let harness = try harness()
        let own = try fill(harness, 60)
        #expect(own.count < 60)
        #expect(try harness.call("DBSIZE") == ":\(own.count)\r\n")
        #expect(try Set(keys(harness.call("KEYS", "*"))) == own)
        #expect(try Set(keys(harness.call("SCAN", "0", "COUNT", "100"))) == own)
        for _ in 0..<20 { #expect(own.isSuperset(of: try keys(harness.call("RANDOMKEY")))) }
        for section in [["INFO"], ["INFO", "keyspace"]] {
            #expect(try harness.send(encode(section)).contains("db0:keys=\(own.count),"))
        }
    }

    /// The keys of a whole scan, in order, on the first connection or on `channel`.
    private func scan(_ harness: RESPHarness, on channel: EmbeddedChannel? = nil) throws -> [String] {
        try keys(harness.send(encode(line: "SCAN 0 COUNT 100"), on: channel)).sorted()
    }

    /// Changes the leaders, and lets the listener notice.
    private func lead(_ harness: RESPHarness, _ leaders: UInt64...) throws {
        harness.service.divide(among: leaders.map { NodeID($0) })
        _ = try harness.call("CLUSTER", "INFO")
    }

    @Test func `a client whose map is older than a change of leader misses no key in a scan`() throws {
        let harness = try harness()
        let before = try fill(harness, 60).sorted()
        try lead(harness, 1, 2, 1)
        // The client takes node 3 for a replica, so it does not ask that node.
        try lead(harness, 1, 2, 3)
        let after = try keys(harness.call("KEYS", "*")).sorted()
        #expect(!after.isEmpty && after.count < before.count)
        #expect(try scan(harness) == before)
        // A client may read the map just before the change, and connect just after it.
        #expect(try scan(harness, on: harness.connect()) == before)

        harness.service.advance(milliseconds: ScanScope.connectMilliseconds + 1)
        #expect(try scan(harness) == before)
        #expect(try scan(harness, on: harness.connect()) == after)

        harness.service.advance(milliseconds: ScanScope.memoryMilliseconds)
        #expect(try scan(harness) == after)
    }

    @Test func `a scan covers the slots of several changes of leader, and each key once`() throws {
        let harness = try harness()
        _ = try fill(harness, 60)
        try lead(harness, 1, 2)
        try lead(harness, 2, 1, 2)
        try lead(harness, 2, 2, 1)
        #expect(try scan(harness) == (0..<60).map { "key:\($0)" }.sorted())
    }

    @Test func `a replica answers for the slots of its master, as in Redis`() throws {
        let harness = try harness()
        let ofMaster = try fill(harness, 60).sorted()
        try lead(harness, 2, 3, 2)
        #expect(try harness.call("ROLE").contains("10.0.0.2"))
        #expect(try harness.call("DBSIZE") == ":\(ofMaster.count)\r\n")
        #expect(try harness.call("INFO", "keyspace").contains("db0:keys=\(ofMaster.count),"))
        #expect(try keys(harness.call("KEYS", "*")).sorted() == ofMaster)
        #expect(try keys(harness.call("RANDOMKEY")).count(where: ofMaster.contains) == 1)
    }

    @Test func `a replica scans all that it holds, since it may have led any of it before a restart`() throws {
        let harness = try harness()
        _ = try fill(harness, 60)
        try lead(harness, 2, 3, 2)
        #expect(try scan(harness) == (0..<60).map { "key:\($0)" }.sorted())
    }

    @Test func `the other listener answers for the whole cluster`() throws {
        let harness = try RESPHarness()
        harness.service.divide(among: [NodeID(2), NodeID(1)])
        _ = try fill(harness, 60)
        #expect(try harness.call("DBSIZE") == ":60\r\n")
        #expect(try keys(harness.call("KEYS", "*")).count == 60)
        #expect(try keys(harness.call("SCAN", "0", "COUNT", "100")).count == 60)
        #expect(try harness.call("ROLE").hasPrefix("*3\r\n$6\r\nmaster\r\n"))
        #expect(try harness.call("INFO", "replication").contains("role:master\r\n"))
    }

    @Test func `a scan keeps the slots that it began with, whoever leads them later`() throws {
        let harness = try harness()
        let own = try fill(harness, 60)
        var seen: [String] = []
        var cursor = "0"
        repeat {
            let page = try harness.call("SCAN", cursor, "COUNT", "7")
            seen += keys(page)
            cursor = String(page.split(separator: "\r\n")[2])
            harness.service.divide(among: [NodeID(2)])
        } while cursor != "0"
        #expect(seen.count == own.count && Set(seen) == own)
    }

    @Test func `a node that leads nothing calls itself a replica, and names its master`() throws {
        let harness = try harness()
        harness.service.divide(among: [NodeID(2), NodeID(3)])
        _ = try harness.call("CLUSTER", "INFO")
        #expect(
            try harness.call("ROLE") == "*5\r\n$5\r\nslave\r\n$8\r\n10.0.0.2\r\n:6400\r\n$9\r\nconnected\r\n:0\r\n"
        )
        let info = try harness.call("INFO", "replication")
        #expect(info.contains("role:slave\r\nmaster_host:10.0.0.2\r\nmaster_port:6400\r\nmaster_link_status:up\r\n"))
        #expect(try harness.call("HELLO", "2").contains("$4\r\nrole\r\n$7\r\nreplica\r\n"))
        harness.service.divide(among: [NodeID(1), NodeID(2)])
        #expect(
            try harness.call("INFO", "replication").contains("role:master\r\nconnected_slaves:1\r\nslave0:ip=10.0.0.3,")
        )
        #expect(
            try harness.call("ROLE")
                == "*3\r\n$6\r\nmaster\r\n:0\r\n*1\r\n*3\r\n$8\r\n10.0.0.3\r\n$4\r\n6400\r\n$1\r\n0\r\n"
        )
        #expect(try harness.call("HELLO", "2").contains("$4\r\nrole\r\n$6\r\nmaster\r\n"))
    }

    @Test func `IPv6 addresses have no brackets, as clients of Redis expect them`() throws {
        let harness = try harness()
        harness.service.announce { "[fd00::\($0)]:6400" }
        #expect(try harness.call("CLUSTER", "NODES").contains(" fd00::2:6400@0 master "))
        for command in [["CLUSTER", "SLOTS"], ["CLUSTER", "SHARDS"], ["ROLE"], ["INFO", "replication"]] {
            let answer = try harness.send(encode(command))
            #expect(answer.contains("fd00::3") && !answer.contains("["), "\(command)")
        }
        harness.service.follow(NodeID(2))
        #expect(try harness.call("SET", "foo", "1") == "-MOVED 12182 fd00::2:6400\r\n")
    }

    @Test func `a scan's position is read as it was written`() {
        for key in [[], [0], Array("key".utf8) + [0]] as [[UInt8]] {
            #expect(ScanPosition(key, nil).bytes == key)
            for slots in [nil, SlotSet([]), SlotSet([0...5, 300...16_383])] {
                let position = ScanPosition(key, slots)
                #expect(ScanPosition(position.bytes) == position)
            }
        }
        for odd in [[1], [9, 9, 1], [5, 5, 0, 1, 1], [0xff, 0xff, 0xff, 0xff, 0, 1, 1]] as [[UInt8]] {
            #expect(ScanPosition(odd) == ScanPosition(odd, nil))
        }
    }
}

@Suite struct `counting keys for INFO` {
    private func moment(_ index: LogIndex) -> KeyCounting.Moment {
        var moment = KeyCounting.Moment([])
        moment.applied[GroupID(1)] = index
        return moment
    }

    @Test func `a count holds while nothing is applied, and is done anew after that`() {
        var counting = KeyCounting()
        #expect(counting.ask(moment(1), now: 0) == .present)
        #expect(counting.present == moment(1))
        // A caller that has seen newer writes cannot use the running count, and must wait for the next count.
        #expect(counting.ask(moment(1), now: 1) == .present)
        #expect(counting.ask(moment(2), now: 2) == .next)
        counting.end(KeyCensus(total: 10), now: 3)
        #expect(counting.present == moment(2))
        counting.end(KeyCensus(total: 11), now: 4)
        #expect(counting.present == nil)
        #expect(counting.ask(moment(2), now: 1_000_000_000_000) == .known(KeyCensus(total: 11)))
        #expect(counting.present == nil)
        #expect(counting.ask(moment(3), now: 5) == .present)
    }

    @Test func `one that takes long is done for a hundredth of the time`() {
        var counting = KeyCounting()
        _ = counting.ask(moment(1), now: 0)
        counting.end(KeyCensus(total: 10), now: 1_000_000_000)
        #expect(counting.ask(moment(2), now: 2_000_000_000) == .known(KeyCensus(total: 10)))
        #expect(counting.present == nil)
        #expect(counting.ask(moment(2), now: 101_000_000_000) == .known(KeyCensus(total: 10)))
        #expect(counting.present == moment(2))
        #expect(counting.ask(moment(3), now: 101_000_000_001) == .known(KeyCensus(total: 10)))
        // After a failure, the previous count is kept.
        counting.end(nil, now: 101_500_000_000)
        #expect(counting.last?.count.total == 10)
    }
}

@Test(arguments: [("2", "*0\r\n"), ("3", "%0\r\n")])
func `a node in CLUSTER SLOTS ends with a map`(version: String, end: String) throws {
    let harness = try RESPHarness { $0.role = .cluster }
    _ = try harness.call("HELLO", version)
    #expect(try harness.call("CLUSTER", "SLOTS").hasSuffix(end))
}
