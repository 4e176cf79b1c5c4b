import KVService
import NIOEmbedded
import Testing

@Suite struct DismissalTests {
    @Test(arguments: ["SUBSCRIBE a", "PSUBSCRIBE a*", "SSUBSCRIBE a", "CLIENT TRACKING ON"])
    func `a node that is cut off keeps no listeners, and takes none until it is back`(command: String) throws {
        let harness = try RESPHarness()
        let (listener, other) = (try WordClient(harness, command), try WordClient(harness))
        harness.hub.note(isCutOff: true)
        #expect(try listener.heard() == "" && !listener.channel.isActive)
        #expect(try other.ask("PING") == "+PONG")
        #expect(try other.ask(command).hasPrefix("-CLUSTERDOWN") && !other.channel.isActive)
        harness.hub.note(isCutOff: false)
        #expect(try WordClient(harness, command).channel.isActive)
    }

    @Test(arguments: [("SUBSCRIBE a b", false), ("PSUBSCRIBE a*", false), ("CLIENT TRACKING ON", true), ("PING", true)])
    func `only subscribers are disconnected if a peer reports lost messages`(command: String, stays: Bool) throws {
        let harness = try RESPHarness()
        let client = try WordClient(harness, command)
        var bytes: [UInt8] = []
        MessageRecord.restart.append(to: &bytes)
        let peer = harness.hub.attach(isPeer: true) {}
        try bytes.withUnsafeBytes { try harness.hub.receive($0, from: peer) }
        #expect(try client.heard() == "" && client.channel.isActive == stays)
    }

    @Test(arguments: [
        ("SUBSCRIBE app news", false), ("SSUBSCRIBE news", false), ("PSUBSCRIBE n*", false),
        ("PSUBSCRIBE __keyspace@0__:news*", false), ("CLIENT TRACKING ON BCAST", false), ("SUBSCRIBE app", true),
        ("PSUBSCRIBE app*", true),
    ])
    func `a listener is disconnected when it loses a permission that it uses`(command: String, stays: Bool) throws {
        let guarded = try GuardedHarness()
        let client = try guarded.client("app")
        try client.ask(command)
        guarded.change(.setAdministrator("root", true))
        #expect(try client.heard() == "" && client.channel.isActive)
        guarded.change(.revoke("app", prefixes: [Array("news".utf8)]))
        #expect(try client.heard() == "" && client.channel.isActive == stays)
        guarded.removeApp()
        #expect(try client.heard() == "" && !client.channel.isActive)
    }

    @Test func `a monitor is disconnected when its user is no longer an administrator`() throws {
        let guarded = try GuardedHarness()
        guarded.change(.setAdministrator("app", true))
        let client = try guarded.client("app")
        #expect(try client.ask("MONITOR") == "+OK")
        guarded.change(.setAdministrator("app", false))
        #expect(try client.heard() == "" && !client.channel.isActive)
    }
}
