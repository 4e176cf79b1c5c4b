import NIOCore
import Testing

@testable import KVRESP
@testable import KVRedisCommands

@Suite struct IdleTests {
    private let limits: ClientTimeouts = {
        var settings = RESPSettings(node: .init(1), softwareVersion: "") { 0 }
        settings.idleTimeout = .seconds(100)
        settings.commandTimeout = .seconds(10)
        settings.writeTimeout = .seconds(20)
        return ClientTimeouts(settings)
    }()

    /// The uptime in nanoseconds, `seconds` from now.
    private func later(_ seconds: UInt64) -> UInt64 { NIODeadline.now().uptimeNanoseconds + seconds * 1_000_000_000 }

    private func connection(of harness: RESPHarness) throws -> RESPConnection {
        try harness.channel.connection()
    }

    @Test func `an idle client is disconnected at its timeout, and not before`() throws {
        let harness = try RESPHarness()
        let connection = try connection(of: harness)
        #expect(connection.exceededTimeout(limits, now: later(90)) == nil)
        #expect(connection.exceededTimeout(limits, now: later(101)) == "idle")
        _ = try harness.call("PING")
        #expect(connection.exceededTimeout(limits, now: later(90)) == nil)
    }

    @Test func `a command that comes a byte at a time has less`() throws {
        let harness = try RESPHarness()
        let connection = try connection(of: harness)
        for byte in "*2\r\n$3\r\nGE".utf8 { _ = try harness.send([byte]) }
        #expect(connection.exceededTimeout(limits, now: later(9)) == nil)
        #expect(connection.exceededTimeout(limits, now: later(11)) == "slow_command")
        _ = try harness.send("T\r\n$1\r\nk\r\n")
        #expect(connection.exceededTimeout(limits, now: later(11)) == nil)
    }

    @Test func `a client that waits for an answer may wait`() throws {
        let harness = try RESPHarness()
        let connection = try connection(of: harness)
        harness.service.hold()
        _ = try harness.send(encode(line: "SET k v") + Array("*1".utf8))
        #expect(connection.exceededTimeout(limits, now: later(1_000)) == nil)
        harness.service.release()
        _ = try harness.received()
        #expect(connection.exceededTimeout(limits, now: later(11)) == "slow_command")
    }

    @Test func `a client that does not read is let go, counted from when it was first seen so`() throws {
        let harness = try RESPHarness()
        let connection = try connection(of: harness)
        harness.setWritable(false)
        #expect(connection.exceededTimeout(limits, now: later(50)) == nil)
        #expect(connection.exceededTimeout(limits, now: later(69)) == nil)
        #expect(connection.exceededTimeout(limits, now: later(71)) == "slow_reader")
        harness.setWritable(true)
        #expect(connection.exceededTimeout(limits, now: later(50)) == nil)
    }

    @Test func `no checks are scheduled without timeouts`() {
        var settings = RESPSettings(node: .init(1), softwareVersion: "") { 0 }
        (settings.idleTimeout, settings.commandTimeout, settings.writeTimeout) = (.zero, .zero, .zero)
        #expect(ClientTimeouts(settings).interval == nil)
        settings.idleTimeout = .milliseconds(200)
        #expect(ClientTimeouts(settings).interval == .milliseconds(50))
    }

    @Test(arguments: [("", UInt64(100)), ("*1", 10)])
    func `the time of a client starts when its wait ends`(behind: String, seconds: UInt64) throws {
        let harness = try RESPHarness()
        harness.service.hold()
        _ = try harness.send(encode(line: "SET k v") + Array(behind.utf8))
        let lastMoment = later(seconds) - 1
        harness.service.release()
        _ = try harness.received()
        #expect(try connection(of: harness).exceededTimeout(limits, now: lastMoment) == nil)
        #expect(try connection(of: harness).exceededTimeout(limits, now: later(seconds)) != nil)
    }

    @Test(arguments: ["SUBSCRIBE a", "CLIENT TRACKING ON", "MONITOR"])
    func `a client that listens is not idle`(command: String) throws {
        #expect(try WordClient(RESPHarness(), command).connection.exceededTimeout(limits, now: later(1_000)) == nil)
    }
}
