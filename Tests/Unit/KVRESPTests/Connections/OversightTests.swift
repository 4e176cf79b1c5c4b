import KVRequests
import NIOCore
import NIOEmbedded
import Testing

@testable import KVRESP
@testable import KVRedisCommands

@Suite struct `CLIENT PAUSE and REPLY` {
    private let harness: RESPHarness
    private let other: EmbeddedChannel

    init() throws {
        harness = try RESPHarness()
        other = try harness.connect()
    }

    @Test func `a pause of writes lets reads pass, and holds a write with everything behind it`() throws {
        #expect(try harness.pipeline("CLIENT PAUSE 1000 WRITE") == "+OK")
        #expect(try harness.pipeline("GET a", "SET a 1", "GET a", on: other) == "$-1")
        #expect(try harness.pipeline("INFO clients").contains("paused_actions:write"))
        #expect(try harness.pipeline("GET a", "CLIENT UNPAUSE") == "$-1 +OK")
        #expect(try harness.received(on: other) == "+OK\r\n$1\r\n1\r\n")
    }

    @Test func `the later deadline and the greater scope count`() throws {
        _ = try harness.pipeline("CLIENT PAUSE 2000 WRITE", "CLIENT PAUSE 1000")
        #expect(try harness.pipeline("PING", on: other) == "")
        harness.channel.embeddedEventLoop.advanceTime(by: .milliseconds(1_999))
        #expect(try harness.received(on: other) == "")
        harness.channel.embeddedEventLoop.advanceTime(by: .milliseconds(1))
        #expect(try harness.received(on: other) == "+PONG\r\n")
    }

    @Test func `a pause of everything can be ended`() throws {
        #expect(try harness.pipeline("CLIENT PAUSE \(Int64.max)", "CLIENT UNPAUSE", "PING") == "+OK +OK +PONG")
    }

    @Test func `silent commands take effect, and earlier ones are still answered`() throws {
        harness.service.hold()
        let first = try harness.pipeline(
            "INCR n",
            "CLIENT REPLY OFF",
            "INCR n",
            "MSET a 1 b 2",
            "NOPE",
            "PING",
            "CLIENT REPLY ON",
            "INCR n"
        )
        #expect(first == "")
        harness.service.release(reversed: true)
        #expect(try harness.received() == ":1\r\n+OK\r\n:3\r\n")
    }

    @Test func `SKIP silences one command, also one that has to wait`() throws {
        #expect(try harness.pipeline("SET a 1", "CLIENT REPLY SKIP", "DBSIZE", "GET a") == "+OK $1 1")
        #expect(try harness.pipeline("CLIENT REPLY OFF", "CLIENT REPLY SKIP", "PING", "PING", "RESET") == "+RESET")
    }
}

@Suite struct `watching commands with MONITOR` {
    private let harness: RESPHarness
    private let other: EmbeddedChannel

    init() throws {
        harness = try RESPHarness()
        other = try harness.connect()
        #expect(try harness.pipeline("MONITOR") == "+OK")
    }

    /// The MONITOR output so far, without timestamps and addresses.
    private func seen() throws -> [String] {
        try harness.received().split(separator: "\r\n").map { line in
            let words = line.split(separator: " ", maxSplits: 3)
            return "\(words[1].dropFirst()) \(words[3])"
        }
    }

    @Test func `commands are shown once, with their database and without administration`() throws {
        _ = try harness.pipeline(
            "SET a 1",
            "DBSIZE",
            "CONFIG GET port",
            "MULTI",
            "SELECT 2",
            "GET a",
            "EXEC",
            on: other
        )
        let expected = [
            #"0 "SET" "a" "1""#, #"0 "DBSIZE""#, #"0 "MULTI""#, #"0 "SELECT" "2""#, #"2 "GET" "a""#, #"2 "EXEC""#,
        ]
        #expect(try seen() == expected)
        _ = try harness.pipeline("RESET")
        _ = try harness.pipeline("PING", on: other)
        #expect(try seen() == [])
    }

    @Test func `passwords are hidden, bytes escaped and long arguments cut`() throws {
        _ = try harness.pipeline("auth default secret", "HELLO 2 auth default secret", "ECHO \"é\n", on: other)
        let hidden = #""(redacted)" "(redacted)""#
        #expect(
            try seen() == [#"0 "auth" \#(hidden)"#, #"0 "HELLO" "2" "auth" \#(hidden)"#, #"0 "ECHO" "\"\xc3\xa9\n""#]
        )
        _ = try harness.pipeline("SET k \(String(repeating: "x", count: MonitorLine.argumentBytesMax)) NX", on: other)
        #expect(try seen().first?.hasSuffix(#"x... (4 more bytes)" "... (1 more arguments)""#) == true)
    }

    @Test func `the commands of a script are shown`() throws {
        _ = try harness.send(encode(["EVAL", "return redis.call('GET', KEYS[1])", "1", "a"]), on: other)
        #expect(try harness.received().contains(#"[0 lua] "GET" "a""#))
    }

    @Test func `a monitor that falls behind is disconnected`() throws {
        let connection = try harness.channel.connection()
        let line = [UInt8](repeating: 0x2b, count: 1 << 20)
        for _ in 0..<(Monitors.backlogBytesMax / line.count + 2) {
            connection.session.shared.oversight.monitors.send(line)
        }
        #expect(try harness.received() == "")
        #expect(!harness.channel.isActive)
        #expect(try harness.pipeline("INFO clients", on: other).contains("monitors:0"))
    }
}

@Suite struct `commands for administration tools` {
    @Test func `without logins, ACL shows an open default user`() throws {
        let harness = try RESPHarness()
        #expect(try harness.pipeline("ACL WHOAMI", "ACL USERS", "ACL GETUSER x") == "$7 default *1 $7 default $-1")
        #expect(try harness.pipeline("ACL LIST").hasSuffix(" user default on nopass ~* &* +@all"))
        #expect(try harness.pipeline("ACL CAT").contains(" sortedset "))
        #expect(try harness.pipeline("ACL CAT transaction").contains(" exec "))
        #expect(try harness.pipeline("ACL GENPASS 5").hasPrefix("$2 "))
        #expect(try harness.pipeline("ACL GENPASS") != harness.pipeline("ACL GENPASS"))
    }

    @Test func `the log of denials joins like entries and drops the oldest`() {
        let log = DenialLog()
        func deny(_ name: String, at time: UInt64) {
            log.add(Denial(reason: .command, object: name), .toplevel, user: "u", client: "", at: time)
        }
        for number in 0...DenialLog.entriesMax { deny("c\(number)", at: 0) }
        deny("c1", at: 59_999)
        let entries = log.latest(.max)
        #expect(entries.count == DenialLog.entriesMax && entries.last?.denial.object == "c2")
        #expect(entries.first?.denial.object == "c1" && entries.first?.count == 2)
    }

    @Test func `LATENCY counts calls, and there are no modules`() throws {
        let harness = try RESPHarness()
        _ = try harness.pipeline("SET a 1", "SET a 2", "GET a")
        #expect(
            try harness.pipeline("LATENCY HISTOGRAM set del").hasPrefix("*2 $3 set *4 $5 calls :2 $14 histogram_usec")
        )
        #expect(try harness.pipeline("LATENCY LATEST", "MODULE LIST") == "*0 *0")
    }

    @Test func `INFO gives rates since the call before, and sizes for people`() throws {
        let harness = try RESPHarness {
            $0.processUsage = {
                ProcessUsage(residentBytes: 3 << 19, residentBytesPeak: 512, userMicroseconds: 0, systemMicroseconds: 0)
            }
        }
        for _ in 0..<6 { _ = try harness.pipeline("PING") }
        harness.service.advance(milliseconds: 2_000)
        let info = try harness.pipeline("INFO")
        for field in ["instantaneous_ops_per_sec:3 ", "used_memory_human:1.50M", "used_memory_peak_human:512B"] {
            #expect(info.contains(field))
        }
    }

    @Test func `CLIENT KILL MAXAGE spares young connections`() throws {
        let harness = try RESPHarness()
        harness.service.advance(milliseconds: 5_000)
        let young = try harness.connect()
        #expect(try harness.pipeline("CLIENT KILL MAXAGE 6 SKIPME no", on: young) == ":0")
        #expect(try harness.pipeline("CLIENT KILL MAXAGE 5 SKIPME no", on: young) == ":1")
    }

    @Test func `a killed client still gets the message that was published before`() throws {
        let harness = try RESPHarness()
        let (victim, killer) = (try WordClient(harness, "SUBSCRIBE a"), try WordClient(harness))
        #expect(try killer.ask("PUBLISH a 1; CLIENT KILL TYPE pubsub") == ":1 :1")
        #expect(try victim.heard() == "*3 message a 1")
    }

    @Test func `a killed client is not listed or killed again`() throws {
        let harness = try RESPHarness()
        let (victim, killer) = (try WordClient(harness), try WordClient(harness))
        let id = try victim.ask("CLIENT ID").dropFirst()
        #expect(try killer.ask("CLIENT KILL ID \(id); CLIENT LIST ID \(id); CLIENT KILL ID \(id)") == ":1 :0")
    }

    @Test(arguments: ["CLIENT PAUSE 60000 WRITE", "CLIENT KILL TYPE normal"])
    func `an order fails if a stopped client's write outlasts the wait`(order: String) throws {
        let harness = try RESPHarness()
        let (writer, killer) = (try WordClient(harness), try WordClient(harness))
        harness.service.hold()
        try writer.ask("SET k v")
        #expect(try killer.ask(order) == "")
        writer.channel.embeddedEventLoop.advanceTime(by: .seconds(3))
        #expect(try killer.heard().contains("may still take effect"))
        harness.service.release()
    }
}
