import KVFakeService
import NIOCore
import NIOEmbedded
import Testing

@testable import KVRedisCommands

/// These tests simulate a long-running script by making the fake service hold its reply.
struct BusyTests {
    private let harness: RESPHarness
    private let other: WordClient

    init() throws {
        harness = try RESPHarness()
        other = try WordClient(harness)
    }

    private func startScript(threshold: Int, runningFor milliseconds: Int64) throws {
        try other.ask("CONFIG SET busy-reply-threshold \(threshold)")
        harness.service.hold()
        #expect(try eval(harness, "return redis.call('SET', KEYS[1], 1)", ["a", "b"]) == "")
        harness.channel.embeddedEventLoop.advanceTime(by: .milliseconds(milliseconds))
    }

    private func endScript() throws {
        harness.service.release()
        #expect(try harness.received() == "+OK\r\n")
    }

    @Test func `the setting has two names, and the default of Redis`() throws {
        #expect(try other.ask("CONFIG GET busy-reply-threshold") == "*2 busy-reply-threshold 5000")
        #expect(try other.ask("CONFIG SET lua-time-limit 7; CONFIG GET busy-*") == "+OK *2 busy-reply-threshold 7")
        #expect(try other.ask("CONFIG SET lua-time-limit -1").hasPrefix("-ERR "))
    }

    @Test(arguments: [0, 5_000, 60_000])
    func `the node is never busy unless the threshold was lowered`(_ threshold: Int) throws {
        try startScript(threshold: threshold, runningFor: 100_000)
        #expect(try other.ask("PING; SCRIPT KILL") == "+PONG -NOTBUSY No scripts in execution right now.")
        try endScript()
    }

    @Test func `the node is busy from the threshold until the script ends`() throws {
        try startScript(threshold: 10, runningFor: 9)
        #expect(try other.ask("PING") == "+PONG")
        harness.channel.embeddedEventLoop.advanceTime(by: .milliseconds(1))
        for command in ["PING", "GET a", "SCRIPT FLUSH", "FUNCTION KILL", "FUNCTION STATS"] {
            #expect(
                try other.ask(command).hasPrefix("-BUSY Redis is busy running a script. You can only call SCRIPT KILL")
            )
        }
        try endScript()
        #expect(try other.ask("GET a") == "1")
    }

    @Test func `a script that the leader has already run cannot be killed, and takes effect`() throws {
        try startScript(threshold: 10, runningFor: 10)
        #expect(try other.ask("SCRIPT KILL") == "")
        try endScript()
        #expect(try other.heard().hasPrefix("-UNKILLABLE "))
        #expect(harness.service.value("a") == [0x31])
    }

    @Test func `a transaction with a refused command is discarded as a whole`() throws {
        try startScript(threshold: 10, runningFor: 10)
        #expect(try other.ask("MULTI; INCR n").hasPrefix("+OK -BUSY "))
        try endScript()
        #expect(try other.ask("INCR n; EXEC") == "+QUEUED -EXECABORT Transaction discarded because of previous errors.")
    }

    @Test func `a refused EXEC ends its transaction`() throws {
        let client = try WordClient(harness, "MULTI", "INCR n")
        try startScript(threshold: 10, runningFor: 10)
        #expect(try client.ask("EXEC").hasPrefix("-EXECABORT Transaction discarded because of: BUSY "))
        try endScript()
        #expect(try client.ask("GET n") == "$-1")
    }

    @Test func `the node recovers if the script's client has disconnected`() throws {
        try startScript(threshold: 10, runningFor: 10)
        try harness.channel.close().wait()
        harness.service.release()
        harness.channel.embeddedEventLoop.run()
        #expect(try other.ask("PING") == "+PONG")
    }
}
