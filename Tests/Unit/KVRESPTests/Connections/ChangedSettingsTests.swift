import KVBase
import KVFakeService
import KVRESP
import KVRedisCommands
import Testing

/// Each test changes a setting while its client is already connected.
@Suite struct ChangedSettingsTests {
    private let harness: RESPHarness

    init() throws {
        harness = try RESPHarness()
        _ = try harness.call("PING")
    }

    private func change(_ body: (inout RESPSettings) -> Void) {
        var settings = RESPSettings(node: NodeID(1), softwareVersion: "") { 0 }
        body(&settings)
        harness.server.follow(settings)
    }

    @Test func `the slow log is turned on and off`() throws {
        change { $0.slowNanoseconds = 1 }
        _ = try harness.call("GET", "a")
        #expect(harness.service.takeSlow() == ["get|a|default|1"])
        harness.service.hold()
        _ = try harness.call("GET", "b")
        change { $0.slowNanoseconds = 0 }
        harness.service.release()
        #expect(try harness.received() == "$-1\r\n")
        #expect(harness.service.takeSlow().isEmpty)
    }

    @Test func `a pipeline obeys a new limit, and goes on if that falls below its length`() throws {
        change { $0.requestsInFlightMax = 8 }
        harness.service.hold()
        #expect(try harness.send((0..<20).flatMap { _ in encode(line: "INCR n") }) == "")
        #expect(harness.service.counts.requests == 8)
        change { $0.requestsInFlightMax = 1 }
        harness.service.release()
        #expect(try harness.received() == (1...20).map { ":\($0)\r\n" }.joined())
    }

    @Test func `WATCH and scripts obey new limits`() throws {
        change {
            ($0.watchedKeysMax, $0.scripts.loadedBytesMax) = (1, 100)
            ($0.scripts.stepsMax, $0.scripts.memoryBytesMax) = (5_000, 2 << 20)
        }
        #expect(try harness.call("WATCH", "a", "b").contains("at most 1 keys"))
        #expect(try harness.call("SCRIPT", "LOAD", "return 1").contains("limits.loaded_script_bytes"))
        #expect(try eval(harness, "for i = 1, 100000 do end", ["k"]).contains("limits.script_steps"))
        change { $0.scripts.memoryBytesMax = 2 << 20 }
        #expect(try eval(harness, "return #('x'):rep(3e6)", ["k"]).contains("limits.script_memory"))
        change { ($0.scripts.stepsMax, $0.scripts.millisecondsMax) = (1 << 40, 10) }
        #expect(try eval(harness, "while true do end", ["k"]).contains("10 ms of processor time"))
    }

    @Test func `CONFIG sees the new values`() throws {
        change { ($0.idleTimeout, $0.connectionsMax) = (.seconds(7), 20_000) }
        #expect(try harness.call("CONFIG", "GET", "timeout").hasSuffix("\r\n7\r\n"))
        #expect(try harness.call("CONFIG", "SET", "maxclients", "20000") == "+OK\r\n")
    }
}
