import KVFakeService
import NIOEmbedded
import Testing

@testable import KVRedisCommands

@Suite struct ScriptTrackingTests {
    private static let read = "EVAL return(redis.call('GET',ARGV[1]))"

    private let harness: RESPHarness
    private let client: WordClient

    init() throws {
        harness = try RESPHarness()
        client = try WordClient(harness, "HELLO 3", "SELECT 1", "SET {a}k v", "CLIENT TRACKING ON")
    }

    /// The script runs on the client's node if it declares one key in the slot that it reads.
    ///
    /// Otherwise it runs on the leader.
    @Test(arguments: ["0", "1 a", "2 a b"])
    func `the keys that a script reads are tracked, whether or not it declares them`(_ keys: String) throws {
        #expect(try client.ask("\(Self.read) \(keys) {a}k") == "v")
        harness.report(.set, "a", "b", "{a}k")
        #expect(try client.heard() == ">2 invalidate *1 {a}k")
    }

    @Test func `a key that a script only writes is not tracked`() throws {
        #expect(try client.ask("EVAL return(redis.call('INCR',KEYS[1])) 1 a") == ":1")
        harness.report(.set, "a")
        #expect(try client.heard() == "")
    }

    @Test func `a change that overtakes the script's answer is reported behind the reply`() throws {
        harness.service.hold()
        try client.ask("MULTI; \(Self.read) 0 {a}k; EXEC")
        harness.report(.set, "{a}k", "other")
        #expect(try client.heard() == "")
        harness.service.release()
        #expect(try client.heard() == "*1 v >2 invalidate *1 {a}k")
    }

    @Test func `a change before the script is not reported`() throws {
        try client.ask("\(Self.read) 0 other")
        harness.report(.set, "{a}k")
        #expect(try client.ask("\(Self.read) 0 {a}k") == "v")
    }

    @Test(arguments: [false, true]) func `NOLOOP skips only the script's own change of a key that it has read`(
        hasOtherWriter: Bool
    ) throws {
        try client.ask("CLIENT TRACKING ON NOLOOP")
        harness.service.hold()
        try client.ask("MULTI; \(Self.read) 0 {a}k; EXEC")
        if hasOtherWriter { harness.report(.set, "{a}k") }
        harness.report(.expire, "{a}k", by: client)
        #expect(try client.heard() == "")
        harness.service.release()
        #expect(try client.heard() == (hasOtherWriter ? "*1 v >2 invalidate *1 {a}k" : "*1 v"))
    }

    @Test func `OPTIN applies to scripts`() throws {
        let choosy = try WordClient(harness, "HELLO 3", "CLIENT TRACKING ON OPTIN")
        try choosy.ask("\(Self.read) 0 a; CLIENT CACHING YES; \(Self.read) 0 b; \(Self.read) 0 c")
        harness.report(.set, "a", "b", "c")
        #expect(try choosy.heard() == ">2 invalidate *1 b")
    }

    @Test func `a script that reads too many names invalidates everything`() throws {
        let script =
            "for i = 1, \(ScriptReads.bytesMax / 4_000 + 1) do redis.call('GET', i .. string.rep('k', 4000)) end"
        let answer = try harness.send(encode(["EVAL", script, "0"]), on: client.channel)
        #expect(RESPHarness.flattened(answer) == "_ >2 $10 invalidate _")
    }

    @Test func `an answer without reads is passed on as it is`() throws {
        let reply = Array(":1\r\n".utf8)
        let split = try ScriptReads.split(reply)
        #expect(split.reads == nil && split.reply == reply)
    }
}
