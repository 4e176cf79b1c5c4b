import KVAdminModel
import KVBase
import KVFakeService
import KVRequests
import KVService
import NIOCore
import NIOEmbedded
import Testing

@testable import KVRedisCommands

@Suite struct ListenerRoleTests {
    private func id(_ node: Int) -> String { "000000000000000100000000000000000000000\(node)" }

    @Test(arguments: [
        "CLUSTER INFO", "CLUSTER NODES", "CLUSTER SLOTS", "CLUSTER SHARDS", "CLUSTER MYID", "CLUSTER LINKS",
        "CLUSTER HELP", "CLUSTER MEET a 1", "CLUSTER COUNTKEYSINSLOT 1", "CLUSTER REPLICAS a", "ASKING",
    ])
    func `a single Redis refuses the commands of a cluster in Redis's words`(line: String) throws {
        #expect(try WordClient(RESPHarness()).ask(line) == "-ERR This instance has cluster support disabled")
    }

    @Test func `a single Redis has no cluster in transactions and scripts either, but knows slots`() throws {
        let harness = try RESPHarness()
        let client = try WordClient(harness)
        #expect(
            try client.ask("MULTI; CLUSTER INFO; EXEC").hasSuffix("*1 -ERR This instance has cluster support disabled")
        )
        #expect(try eval(harness, "return redis.call('CLUSTER', 'NODES')").contains("cluster support disabled"))
        #expect(try client.ask("CLUSTER KEYSLOT foo") == ":12182")
    }

    @Test func `every answer of a single Redis says that it is a master without replicas`() throws {
        let harness = try RESPHarness()
        harness.service.divide(among: [NodeID(2)])
        let client = try WordClient(harness)
        let info = try client.ask("INFO")
        for words in ["redis_mode:standalone", "role:master connected_slaves:0", "cluster_enabled:0"] {
            #expect(info.contains(words), "\(words)")
        }
        #expect(try client.ask("HELLO 2").contains("mode standalone role master"))
        #expect(try client.ask("ROLE") == "*3 master :0 *0")
        #expect(try client.ask("CONFIG GET cluster-enabled databases") == "*4 cluster-enabled no databases 16")
    }

    @Test func `a cluster's replica names its master in every answer`() throws {
        let harness = try RESPHarness { $0.role = .cluster }
        harness.service.divide(among: [NodeID(2)])
        let client = try WordClient(harness)
        #expect(try client.ask("CLUSTER MYSHARDID") == id(2))
        #expect(try client.ask("CONFIG GET replicaof databases") == "*4 databases 1 replicaof 10.0.0.2 6400")
        let replicas = try client.ask("CLUSTER REPLICAS \(id(2))")
        #expect(replicas.hasPrefix("*2 \(id(1)) 10.0.0.1:6400@0 myself,slave \(id(2)) "))
        #expect(try client.ask("CLUSTER SLAVES \(id(3))") == "-ERR The specified node is not a master")
        #expect(try client.ask("CLUSTER REPLICAS x") == "-ERR Unknown node x")
    }

    @Test func `a script has its client's role, wherever it runs`() throws {
        let harness = try RESPHarness { $0.role = .cluster }
        // A script's INFO needs an earlier status.
        _ = try harness.call("INFO", "server")
        let write = "redis.call('HSET', KEYS[1], 'f', 1) "
        #expect(try eval(harness, write + "return redis.call('INFO', 'server')", ["k"]).contains("redis_mode:cluster"))
        #expect(try eval(harness, write + "return redis.call('SELECT', 1)", ["k"]).contains("not allowed in cluster"))
    }

    @Test func `a cluster's node has keys only in its own slots`() throws {
        let harness = try RESPHarness { $0.role = .cluster }
        harness.service.divide(among: [NodeID(1), NodeID(2)])
        let client = try WordClient(harness, "SET foo 1", "SET bar 1")
        #expect(try client.ask("CLUSTER COUNTKEYSINSLOT 5061; CLUSTER GETKEYSINSLOT 5061 5") == ":1 *1 bar")
        #expect(try client.ask("CLUSTER COUNTKEYSINSLOT 12182; CLUSTER GETKEYSINSLOT 12182 5") == ":0 *0")
        #expect(try client.ask("CLUSTER COUNTKEYSINSLOT 16384") == "-ERR Invalid or out of range slot")
        #expect(try client.ask("CLUSTER MEET a 1").hasPrefix("-ERR 'cluster|meet' is refused: use kvctl member"))
    }

    @Test func `a command across slots aborts a cluster client's whole transaction`() throws {
        let client = try WordClient(RESPHarness { $0.role = .cluster })
        let answer = try client.ask("MULTI; SET a 1; DEL a b; EXEC; GET a")
        #expect(
            answer.hasPrefix("+OK +QUEUED -CROSSSLOT ") && answer.contains("-EXECABORT ") && answer.hasSuffix("$-1")
        )
    }

    @Test func `a slot's keys are listed only for a user who may read them`() throws {
        let guarded = try GuardedHarness(role: .cluster)
        try guarded.client("root").ask("SET app{foo} 1; SET hidden{foo} 1")
        #expect(try guarded.client("app").ask("CLUSTER GETKEYSINSLOT 12182 5") == "*1 app{foo}")
    }

    @Test func `an unreachable node has failed, unless this node reaches no majority`() throws {
        let harness = try RESPHarness { $0.role = .cluster }
        harness.service.divide(among: [NodeID(1), NodeID(2)])
        let client = try WordClient(harness)
        #expect(try !client.ask("CLUSTER NODES").contains("fail"))
        harness.service.disconnect([NodeID(3)])
        #expect(try client.ask("CLUSTER NODES").contains("10.0.0.3:6400@0 slave,fail "))
        #expect(try client.ask("CLUSTER INFO").contains("cluster_state:ok"))
        harness.service.disconnect([NodeID(2)])
        #expect(try client.ask("CLUSTER NODES").contains("10.0.0.2:6400@0 master,fail "))
        #expect(try client.ask("CLUSTER INFO").contains("cluster_slots_fail:8192"))
        harness.service.disconnect([NodeID(2), NodeID(3)])
        #expect(try client.ask("CLUSTER NODES").contains("10.0.0.2:6400@0 master,fail? "))
    }

    @Test(arguments: [ListenerRole.standalone, .cluster])
    func `KV.LEADERS names this node and the leader of each range`(role: ListenerRole) throws {
        let harness = try RESPHarness { $0.role = role }
        harness.service.divide(among: [NodeID(3), NodeID(1)])
        #expect(
            try WordClient(harness).ask("KV.LEADERS") == "*2 \(id(1)) *2 *3 :0 :8191 \(id(3)) *3 :8192 :16383 \(id(1))"
        )
    }
}

@Suite struct `WAIT and WAITAOF` {
    @Test(arguments: [
        ("WAIT 0 0; WAITAOF 0 0 0", ":1 *2 :1 :1"), ("SET k v; WAITAOF 1 2 1000", "+OK *2 :1 :1"),
        ("MULTI; WAITAOF 1 0 0; EXEC", "+OK +QUEUED *1 *2 :1 :1"),
        ("WAITAOF 2 0 0", "-ERR value is out of range, value must between 0 and 1"),
        ("WAITAOF 0 -1 0", "-ERR value is out of range, must be positive"),
    ])
    func `a majority's disks have every write`(commands: String, answer: String) throws {
        #expect(try WordClient(RESPHarness()).ask(commands) == answer)
    }

    @Test func `no disk has the writes of a running script`() throws {
        #expect(try eval(RESPHarness(), "return redis.call('WAITAOF', 0, 0, 0)") == "*2\r\n:0\r\n:0\r\n")
    }

    @Test func `a leader waits for further followers that are connected, but not for ever`() throws {
        let harness = try RESPHarness()
        let client = try WordClient(harness)
        harness.service.lag([NodeID(2): 0, NodeID(3): 5])
        #expect(try client.ask("WAIT 1 0; WAIT 2 0") == ":1")
        harness.service.lag([NodeID(2): 0, NodeID(3): 0])
        client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(1))
        #expect(try client.heard() == ":2")
        #expect(try client.ask("WAIT 9 0") == ":2")

        harness.service.lag([NodeID(2): 0, NodeID(3): 5])
        #expect(try client.ask("WAITAOF 1 2 0") == "")
        client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(WaitCommands.millisecondsMax))
        #expect(try client.heard() == "*2 :1 :1")
        harness.service.disconnect([NodeID(3)])
        #expect(try client.ask("WAIT 2 0") == ":1")
    }

    @Test(arguments: [(ListenerRole.standalone, ":1"), (.cluster, ":2")])
    func `a group that another node leads counts if the client can write to it`(
        role: ListenerRole,
        answer: String
    ) throws {
        let harness = try RESPHarness { $0.role = role }
        harness.service.divide(among: [NodeID(1), NodeID(2)])
        harness.service.lag([NodeID(2): 0, NodeID(3): 0])
        #expect(try WordClient(harness).ask("WAIT 2 0") == answer)
    }
}

@Suite struct `messages on the cluster listener` {
    /// Passes a record to the node's hub, as a peer would.
    private func receive(_ record: MessageRecord, from peer: MessageOutlet, _ harness: RESPHarness) throws {
        var bytes: [UInt8] = []
        record.append(to: &bytes)
        try bytes.withUnsafeBytes { try harness.hub.receive($0, from: peer) }
    }

    private func publish(_ text: String, on channel: String, from peer: MessageOutlet, _ harness: RESPHarness) throws {
        try Array(channel.utf8).withUnsafeBytes { name in
            try Array(text.utf8).withUnsafeBytes {
                try receive(.message(.channel, channel: name, payload: $0), from: peer, harness)
            }
        }
    }

    @Test(arguments: [
        (ListenerRole.standalone, "*2 a :6 *2 a :6 *2 a b *2 a b :3 :12 :6", "pubsub_channels:2"),
        (.cluster, "*2 a :1 *2 a :1 *1 a *1 a :2 :2 :1", "pubsub_channels:1"),
    ])
    func `a cluster's node counts only its own subscribers`(role: ListenerRole, counts: String, line: String) throws {
        let harness = try RESPHarness { $0.role = role }
        let (subscriber, client) = (
            try WordClient(harness, "SUBSCRIBE a", "PSUBSCRIBE a z", "SSUBSCRIBE a"), try WordClient(harness)
        )
        let peer = harness.hub.attach(isPeer: true) {}
        // This peer confirms no message, so PUBLISH must not wait for it.
        harness.hub.set(peer, isAwaited: false)
        for kind in [Subscription.Kind.channel, .pattern, .shardChannel] {
            for name in ["a", "b"] {
                try receive(.interest(Subscription(kind, Array(name.utf8)), count: 5), from: peer, harness)
            }
        }
        let questions = "PUBSUB NUMSUB a; PUBSUB SHARDNUMSUB a; PUBSUB CHANNELS; PUBSUB SHARDCHANNELS; PUBSUB NUMPAT"
        #expect(try client.ask(questions + "; PUBLISH a 1; SPUBLISH a 1") == counts)
        #expect(try client.ask("INFO stats").contains(line))
        #expect(try subscriber.heard().hasPrefix("*3 message a 1"))
    }

    @Test func `a master reports only its own events, and a replica the writes of its master`() throws {
        let harness = try RESPHarness { $0.role = .cluster }
        let client = try WordClient(harness, "CONFIG SET notify-keyspace-events EA")
        let subscriber = try WordClient(
            harness,
            "SUBSCRIBE __keyevent@0__:set __keyevent@0__:expired __keyspace@0__:bar news"
        )
        let peer = harness.hub.attach(isPeer: true) {}
        func heard(leaders: UInt64...) throws -> String {
            harness.service.divide(among: leaders.map { NodeID($0) })
            try client.ask("CLUSTER INFO")
            // The key `bar` is in the first half of the slots, and `foo` in the second.
            for key in ["bar", "foo"] {
                for event in ["set", "expired"] { try publish(key, on: "__keyevent@0__:\(event)", from: peer, harness) }
            }
            try publish("del", on: "__keyspace@0__:bar", from: peer, harness)
            try publish("hello", on: "news", from: peer, harness)
            return try subscriber.heard()
        }
        #expect(
            try heard(leaders: 2, 3)
                == "*3 message __keyevent@0__:set bar *3 message __keyspace@0__:bar del *3 message news hello"
        )
        #expect(try heard(leaders: 2, 1) == "*3 message news hello")
        harness.report(.expired, "foo")
        #expect(try subscriber.heard() == "*3 message __keyevent@0__:expired foo")
    }
}
