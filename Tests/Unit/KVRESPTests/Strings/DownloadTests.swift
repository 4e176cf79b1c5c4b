import KVBase
import KVFakeService
import KVRequests
import NIOCore
import NIOEmbedded
import Testing

@testable import KVRedisCommands

struct DownloadTests {
    private let value = longText(10_000)
    private let harness: RESPHarness

    init() throws {
        harness = try RESPHarness.withSmallPages()
        _ = try harness.call("SET", "k", value)
    }

    /// Sends GET, and returns the output after `count` of the service's replies.
    private func beginGet(replies count: Int) throws -> String {
        harness.service.hold()
        var output = try harness.call("GET", "k")
        for _ in 0..<count {
            harness.service.release(keepHolding: true)
            output += try harness.received()
        }
        return output
    }

    @Test func `keeps the order of replies`() throws {
        let before = harness.service.counts.requests
        let replies = try harness.send("GET k\r\nPING\r\nGETEX k\r\nGETRANGE k 1 -2\r\nSUBSTR k 0 2\r\nGET none\r\n")
        let middle = String(value.dropFirst().dropLast())
        #expect(replies == bulk(value) + "+PONG\r\n" + bulk(value) + bulk(middle) + bulk("0,1") + "$-1\r\n")
        #expect(harness.service.counts.requests - before == 5 + 3 * 10)
    }

    @Test func `fetches nothing while the socket is full`() throws {
        let before = harness.service.counts.requests
        harness.setWritable(false)
        #expect(try harness.call("GET", "k") == "")
        #expect(harness.service.counts.requests == before + 1)
        harness.setWritable(true)
        #expect(try harness.received() == bulk(value))
    }

    @Test func `is used for reads that are pipelined behind a write`() throws {
        let before = harness.service.counts.requests
        let replies = try harness.send("SET a 1\r\nGET k\r\nGET a\r\nSET a 2\r\nGETRANGE k 0 -1\r\n")
        #expect(replies == "+OK\r\n" + bulk(value) + bulk("1") + "+OK\r\n" + bulk(value))
        #expect(harness.service.counts.requests - before == 5 + 2 * 10)
    }

    @Test func `is used for a GET that follows an upload`() throws {
        let other = longText(10_000, from: 7)
        #expect(try harness.send(encode(["SET", "k", other]) + encode(line: "GET k")) == "+OK\r\n" + bulk(other))
        #expect(harness.service.lastItems.map(\.operation) == [.readOn])
    }

    @Test func `holds back a push until the value has ended`() throws {
        _ = try harness.pipeline("HELLO 3", "SUBSCRIBE news")
        var output = try beginGet(replies: 3)
        #expect(output.utf8.count == 8 + 2_048)
        _ = try harness.pipeline("PUBLISH news hello", on: harness.connect())
        harness.service.release()
        output += try harness.received()
        #expect(output == bulk(value) + ">3\r\n" + bulk("message") + bulk("news") + bulk("hello"))
    }

    @Test(arguments: [0, 3])
    func `fails if the value changes after the snapshot is lost`(replies: Int) throws {
        var output = try beginGet(replies: replies)
        harness.service.loseListings()
        _ = try harness.pipeline("APPEND k x", on: harness.connect())
        harness.service.release()
        output += try harness.received()
        harness.channel.embeddedEventLoop.advanceTime(by: .milliseconds(10))
        output += try harness.received()
        #expect(harness.channel.isActive == (replies == 0))
        #expect(replies == 0 ? output.hasPrefix("-TRYAGAIN the key") : bulk(value).utf8.starts(with: output.utf8))
    }

    @Test func `resumes after the snapshot is lost`() throws {
        var output = try beginGet(replies: 3)
        harness.service.loseListings()
        harness.service.release()
        output += try harness.received()
        harness.channel.embeddedEventLoop.advanceTime(by: .milliseconds(10))
        #expect(output + (try harness.received()) == bulk(value))
    }

    @Test func `gives DUMP the same payload as a transaction gets whole`() throws {
        let before = harness.service.counts.requests
        let payload = try harness.call("DUMP", "k")
        #expect(harness.service.counts.requests - before == 1 + 10)
        #expect(try harness.send("MULTI\r\nDUMP k\r\nEXEC\r\n") == "+OK\r\n+QUEUED\r\n*1\r\n" + payload)
    }

    @Test func `leaves other readers the whole value`() throws {
        #expect(try harness.call("MGET", "k", "k") == "*2\r\n" + bulk(value) + bulk(value))
        #expect(try harness.pipeline("MULTI", "GET k", "EXEC") == "+OK +QUEUED *1 $10000 \(value)")
        #expect(try harness.pipeline("CLIENT REPLY SKIP", "GET k", "GETDEL k") == "$10000 \(value)")
    }

    @Test func `is not needed for OBJECT REFCOUNT`() throws {
        _ = try harness.call("MSET", "empty", "", "small", "9999", "large", "99990")
        _ = try harness.pipeline("RPUSH list 1")
        let replies = try ["k", "empty", "small", "large", "list", "none"].map {
            try harness.pipeline("OBJECT REFCOUNT \($0)")
        }
        #expect(replies == [":1", ":1", ":2147483647", ":1", ":1", "$-1"])
    }

    @Test func `scripts edit and read a long string at the leader`() throws {
        let script = """
            redis.call('APPEND', KEYS[1], 'xy') redis.call('SETBIT', KEYS[1], 7, 1)
            return redis.call('GETRANGE', KEYS[1], 0, 1) .. redis.call('GETRANGE', KEYS[1], -2, -1)
            """
        #expect(try harness.call("EVAL", script, "1", "k") == bulk("1,xy"))
        #expect(harness.service.lastItems.map(\.operation) == [.program])
        _ = try harness.pipeline("SET short hello")
        #expect(try harness.call("EVAL", "return redis.call('GETRANGE', KEYS[1], 1, -2)", "1", "short") == bulk("ell"))
    }

    @Test(arguments: ["'SETBIT', KEYS[1], 2^28, 1", "'SETRANGE', KEYS[1], 2^25, 'x'"])
    func `a script can make a long string`(call: String) throws {
        let harness = try RESPHarness()
        let script =
            "redis.call(\(call)) return redis.call('GETBIT', KEYS[1], 2^28 + 1) + redis.call('EXISTS', KEYS[1])"
        #expect(try harness.call("EVAL", script, "1", "k") == (call.contains("BIT") ? ":1\r\n" : ":2\r\n"))
    }
}
