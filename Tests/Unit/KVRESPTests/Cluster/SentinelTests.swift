import KVAccess
import KVBase
import KVFakeService
import KVService
import KVTelemetry
import NIOCore
import NIOEmbedded
import Synchronization
import Testing

@testable import KVRESP
@testable import KVRedisCommands

private final class FixedSentinelService: SentinelService {
    let current = Mutex(makePicture(master: 2))
    let clientQuestions = Atomic(0)

    func picture(isForClient: Bool, completion: @escaping @Sendable (SentinelPicture) -> Void) {
        if isForClient { clientQuestions.add(1, ordering: .relaxed) }
        completion(current.withLock { $0 })
    }
}

private struct PlainHasher: PasswordHashing {
    func hash(_ password: [UInt8]) -> String? { String(decoding: password, as: UTF8.self) }
    func verify(_ password: [UInt8], against hash: String) -> Bool { self.hash(password) == hash }
}

/// Three nodes, of which the third has an IPv6 address.
private func makePicture(master: UInt64?, down: UInt64? = nil) -> SentinelPicture {
    var picture = SentinelPicture(cluster: ClusterID(high: 1, low: 2))
    picture.masterID = master.map { NodeID($0) }
    picture.members = zip(UInt64(1)..., ["kv1", "kv2", "[::3]"]).map { id, host in
        SentinelPicture.Member(
            id: NodeID(id),
            address: "\(host):6400",
            sentinelAddress: "\(host):26379",
            isUsable: id != down,
            isHeard: id != down
        )
    }
    return picture
}

@Suite struct `the listener for clients of Redis Sentinel` {
    private let service = FixedSentinelService()
    private let metrics = MetricRegistry()
    private let sentinel: Sentinel
    private let harness: RESPHarness

    init() throws {
        let sentinel = Sentinel(masterName: "jobs", service: service, metrics: metrics)
        self.sentinel = sentinel
        harness = try RESPHarness { $0.serve(as: sentinel) }
    }

    /// The reply without the lengths of its strings, on one line.
    private func words(_ reply: String) -> String {
        reply.split(separator: "\r\n").filter { !$0.hasPrefix("$") }.joined(separator: " ")
    }

    private func ask(_ line: String) throws -> String { words(try harness.send(encode(line: line))) }

    @Test(arguments: [
        ("SENTINEL get-master-addr-by-name jobs", "*2 kv2 6400"),
        ("sentinel GET-PRIMARY-ADDR-BY-NAME jobs", "*2 kv2 6400"),
        ("SENTINEL get-master-addr-by-name mymaster", "*-1"), ("ROLE", "*2 sentinel *1 jobs"), ("PING", "+PONG"),
        ("SENTINEL myid", "0000000000000001000000000000000000000001"), ("CLIENT SETINFO LIB-NAME x", "+OK"),
        ("SENTINEL ckquorum jobs", "+OK 3 usable Sentinels. Quorum and failover authorization can be reached"),
        ("SENTINEL master", "-ERR wrong number of arguments for 'sentinel|master' command"),
        ("HELLO 3", "%6 server redis version 7.4.0 proto :3 id :ID mode sentinel modules *0"),
    ])
    func `it answers as Redis Sentinel does`(line: String, reply: String) throws {
        #expect(try ask(line).replacing(/id :[0-9]+/, with: "id :ID") == reply)
    }

    @Test(arguments: ["master", "primary", "replicas", "slaves", "sentinels", "ckquorum"])
    func `an unknown master name gets an error with the right name`(subcommand: String) throws {
        #expect(try ask("SENTINEL \(subcommand) JOBS").hasPrefix("-ERR No such master with that name; use 'jobs'"))
    }

    @Test func `the master has the fields that clients check, as a map in RESP3`() throws {
        service.current.withLock { $0 = makePicture(master: 2, down: 3) }
        let master = try ask("SENTINEL master jobs")
        #expect(master.hasPrefix("*40 name jobs ip kv2 port 6400 runid "))
        #expect(master.contains(" flags master ") && master.contains(" num-slaves 2 num-other-sentinels 2 "))
        #expect(try ask("SENTINEL masters") == "*1 \(master)")
        #expect(try ask("SENTINEL primaries") == "*1 \(master)")
        _ = try ask("HELLO 3")
        #expect(try ask("SENTINEL masters") == "*1 %20\(master.dropFirst(3))")
    }

    @Test func `the other nodes are replicas and sentinels, and are flagged if they are down`() throws {
        service.current.withLock { $0 = makePicture(master: 2, down: 3) }
        func values(_ line: String, _ name: Substring) throws -> [String] {
            let all = try ask(line).split(separator: " ")
            return zip(all, all.dropFirst()).filter { $0.0 == name }.map { String($0.1) }
        }
        #expect(try values("SENTINEL replicas jobs", "ip") == ["kv1", "::3"])
        #expect(try values("SENTINEL slaves jobs", "flags") == ["slave", "s_down,slave,disconnected"])
        #expect(try values("SENTINEL sentinels jobs", "ip") == ["kv2", "::3"])
        #expect(try values("SENTINEL sentinels jobs", "port") == ["26379", "26379"])
        #expect(try values("SENTINEL sentinels jobs", "flags") == ["sentinel", "s_down,sentinel,disconnected"])
    }

    @Test func `without a ready node, it names none`() throws {
        service.current.withLock { $0 = makePicture(master: nil) }
        #expect(try ask("SENTINEL get-master-addr-by-name jobs") == "*-1")
        #expect(try ask("SENTINEL masters") == "*0")
        #expect(try ask("SENTINEL master jobs").hasPrefix("-MASTERDOWN "))
        #expect(try ask("SENTINEL ckquorum jobs").hasPrefix("-NOQUORUM "))
        #expect(try ask("INFO sentinel").contains("master0:name=jobs,status=odown,"))
    }

    @Test func `monitoring does not count as a client's question`() throws {
        #expect(try ask("INFO").contains("master0:name=jobs,status=ok,address=kv2:6400,slaves=2,sentinels=3"))
        _ = try ask("SENTINEL ckquorum jobs")
        let before = service.clientQuestions.load(ordering: .relaxed)
        _ = try ask("SENTINEL masters")
        let after = service.clientQuestions.load(ordering: .relaxed)
        #expect(before == 0 && after == 1)
    }

    @Test func `it accepts the greeting that clients send to every server`() throws {
        _ = try ask("HELLO 3")
        for words in ["TRACKING ON OPTIN", "CACHING YES", "NO-EVICT ON", "NO-TOUCH ON", "REPLY ON", "TRACKING OFF"] {
            #expect(try ask("CLIENT \(words)") == "+OK", "\(words)")
        }
        #expect(try ask("ACL WHOAMI") == "default")
    }

    @Test func `it runs no other command`() throws {
        let own = Set(CommandTable(for: sentinel).commands.map(\.name))
        #expect(
            own == [
                "acl", "auth", "client", "command", "hello", "info", "ping", "psubscribe", "punsubscribe", "quit",
                "reset", "role", "sentinel", "subscribe", "unsubscribe",
            ]
        )
        #expect(try ask("SET a 1").hasPrefix("-ERR unknown command 'SET': this port is a sentinel"))
        #expect(try ask("ACL SETUSER app").hasPrefix("-ERR unknown subcommand"))
        #expect(try ask("SENTINEL failover jobs").hasSuffix("use kvctl member transfer-leader"))
    }

    @Test func `subscribers hear of each new master, and of replicas that come and go`() throws {
        _ = try ask("PSUBSCRIBE *")
        func announce(_ picture: SentinelPicture) throws -> String {
            sentinel.announce(picture)
            return words(try harness.received())
        }
        #expect(try announce(makePicture(master: 2)) == "*4 pmessage * +switch-master jobs kv2 6400 kv2 6400")
        #expect(try announce(makePicture(master: nil, down: 2)) == "")
        #expect(
            try announce(makePicture(master: 3, down: 2)) == "*4 pmessage * +switch-master jobs kv2 6400 ::3 6400 "
                + "*4 pmessage * +sdown slave kv2:6400 kv2 6400 @ jobs ::3 6400"
        )
        #expect(try announce(makePicture(master: 3)) == "*4 pmessage * -sdown slave kv2:6400 kv2 6400 @ jobs ::3 6400")
        #expect(metrics.gauge(.sentinelMasterID).value == 3)
    }

    @Test(arguments: [false, true])
    func `it needs a login, after which a user without permissions may ask and subscribe`(hasRules: Bool) throws {
        var state = AccessState()
        _ = state.apply(.bootstrap("root", hash: "rootroot", isRecovery: false))
        if hasRules {
            let words = ["on", ">findfind", "+get", "~app*"].map { Array($0.utf8) }
            let edit = try UserEdit.parse("finder", words: words, RuleCheck.shared.catalog)
            _ = state.apply(.setUsers([edit], isLoginDemanded: true))
        } else {
            _ = state.apply(.addUser("finder", isAdministrator: false, passwordHash: "findfind", grants: []))
        }
        let control = AccessControl(isDemanded: true)
        control.update(state)
        let authenticator = Authenticator(control, hasher: PlainHasher(), key: [1], now: { 0 }, pool: { $0() })
        let secured = try RESPHarness(authenticator: authenticator) { $0.serve(as: sentinel) }
        for line in ["SENTINEL masters", "ROLE", "INFO", "SUBSCRIBE +switch-master"] {
            #expect(try secured.send(encode(line: line)).hasPrefix("-NOAUTH "))
        }
        #expect(try secured.call("AUTH", "finder", "findfind") == "+OK\r\n")
        #expect(words(try secured.call("SENTINEL", "get-master-addr-by-name", "jobs")) == "*2 kv2 6400")
        #expect(try secured.call("CLIENT", "KILL", "TYPE", "pubsub").hasPrefix("-NOPERM "))
        #expect(words(try secured.call("SUBSCRIBE", "+switch-master")) == "*3 subscribe +switch-master :1")
        #expect(words(try secured.call("PSUBSCRIBE", "+sw*")) == "*3 psubscribe +sw* :2")
        sentinel.announce(makePicture(master: 1))
        #expect(words(try secured.received()).contains("*3 message +switch-master jobs kv1 6400 kv1 6400"))
    }

    @Test func `its connections have a limit and metrics of their own`() throws {
        harness.server.limitConnections(to: 1)
        #expect(try harness.received(on: harness.connect()) == "-ERR max number of clients reached\r\n")
        #expect(harness.registry.gauge(.connections, "resp_sentinel").value == 1)
        #expect(harness.registry.counter(.rejectedTotal, "resp_sentinel", "too_many_connections").value == 1)
    }
}

@Suite struct `dismissing the clients of a node` {
    @Test func `a drained node answers a write in flight, and closes a blocked client without a reply`() throws {
        let harness = try RESPHarness()
        harness.service.hold()
        _ = try harness.send(["SET a 1", "BLPOP list 0", "SET b 1"].flatMap { encode(line: $0) })
        harness.server.dismissClients(.drained)
        #expect(try harness.received() == "")
        harness.service.release()
        #expect(try harness.received() == "+OK\r\n")
        #expect(!harness.channel.isActive)
        #expect(harness.registry.counter(.rejectedTotal, "resp", "sent_to_sentinel").value == 1)
    }

    @Test func `a node that is cut off does not wait for a write in flight`() throws {
        let harness = try RESPHarness()
        harness.service.hold()
        _ = try harness.call("SET", "a", "1")
        harness.server.dismissClients(.cutOff)
        harness.channel.embeddedEventLoop.advanceTime(by: .milliseconds(100))
        #expect(try harness.received() == "")
        #expect(!harness.channel.isActive)
    }
}
