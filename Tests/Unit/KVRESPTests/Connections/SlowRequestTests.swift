import KVFakeService
import NIOEmbedded
import Testing

@Suite struct SlowRequestTests {
    private let harness: RESPHarness
    private let client: WordClient

    init() throws {
        harness = try RESPHarness { $0.slowNanoseconds = 1 }
        client = try WordClient(harness)
    }

    @Test(arguments: [
        ("HGETALL h", "hgetall|h"), ("KEYS a*", "keys|a*"), ("SCAN 0 COUNT 5 MATCH b*", "scan|b*"),
        ("EVAL return 1 k secret", "eval|k"), ("EVAL return 0 secret", "eval|"), ("AUTH secret", "auth|"),
        ("ZUNION 2 y z", "zunion|y"), ("XREAD STREAMS s 0", "xread|s"), ("MULTI; PING; SET t secret; EXEC", "exec|t"),
        ("CLIENT REPLY OFF; ECHO secret", "echo|"), ("SELECT 2; GET k", "get|k"),
    ])
    func `a slow command is reported with its key, and no other argument`(commands: String, shown: String) throws {
        _ = try harness.send(commands.split(separator: ";").flatMap { encode(line: String($0)) })
        #expect(harness.service.takeSlow().last == "\(shown)|default|1")
    }

    @Test func `a wait is not slow, and a pipeline does not fill the list`() throws {
        try client.ask("BLPOP none 1;" + (1...9).map { "GET \($0)" }.joined(separator: ";"))
        #expect(harness.service.takeSlow() == (1...4).map { "get|\($0)|default|\($0 == 4 ? 6 : 1)" })
    }

    @Test func `a command is reported if its client gives up on it`() throws {
        harness.service.hold()
        try client.ask("PING; GET k")
        #expect(harness.service.takeSlow() == ["ping||default|1"])
        try client.channel.close().wait()
        #expect(harness.service.takeSlow() == ["get|k|default|1"])
    }
}
