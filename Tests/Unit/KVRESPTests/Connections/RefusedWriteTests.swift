import KVBase
import KVFakeService
import KVRequests
import NIOEmbedded
import Testing

@testable import KVRESP
@testable import KVRedisCommands

/// If kv refuses a write for a reason of its own, the later writes to its keys must not run.
struct RefusedWriteTests {
    private let harness: RESPHarness

    init() throws {
        harness = try RESPHarness(limits: RequestLimits(keyBytesMax: 100, valueBytesMax: 1_000))
        _ = try harness.call("SET", "{t}k", "1")
    }

    /// Sends a pipeline of which only the first batch fails, and returns the replies.
    private func send(_ text: String, failingWith code: ServiceError.Code) throws -> [Substring] {
        harness.service.hold()
        harness.service.fail(with: ServiceError(code, "no"))
        let early = try harness.send(text + "\r\n")
        harness.service.fail(with: nil)
        harness.service.release()
        return (early + (try harness.received())).split(separator: "\r\n")
    }

    @Test(
        arguments: [
            "COPY {t}k {t}new", "COPY {t}k new", "APPEND {t}k x", "SUNIONSTORE {t}new {t}k", "LPOP {t}k 5",
            "MULTI\r\nCOPY {t}k new\r\nEXEC", "EVAL \"return redis.call('COPY', KEYS[1], 'new')\" 1 {t}k", "FLUSHDB",
        ],
        ["DEL {t}k", "MULTI\r\nDEL {t}k\r\nEXEC", "EVAL \"return redis.call('DEL', KEYS[1])\" 1 {t}k", "FLUSHALL"]
    )
    func `a write behind a refused write does not run, and can be sent again`(first: String, second: String) throws {
        #expect(try send("\(first)\r\n\(second)", failingWith: .tooLarge).last?.contains("was not run") == true)
        #expect(try harness.pipeline("DEL {t}k") == ":1")
    }

    @Test func `only the writes that depend on the refused one are stopped, with its code`() throws {
        let replies = try send("COPY {t}k b\r\nSET c 1\r\nMSET b 1 d 1\r\nDEL d\r\nSTRLEN {t}k", failingWith: .diskFull)
        #expect(replies.map { $0.prefix(13) } == ["-DISKFULL no", "+OK", "-DISKFULL the", "-DISKFULL the", ":1"])
        #expect(harness.registry.exposition().contains("reason=\"failed_write\"} 2"))
    }

    @Test(arguments: [
        "MULTI\r\nCOPY {t}k b\r\nBGREWRITEAOF\r\nEXEC", "MULTI\r\nCOPY {t}k b\r\nMEMORY DOCTOR\r\nEXEC", "SWAPDB 0 1",
        "MIGRATE host 1 {t}k 0 100 COPY", "ARSET {t}k 0 v",
    ])
    func `a write behind a command that kv lacks does not run`(first: String) throws {
        #expect(try harness.send("\(first)\r\nDEL {t}k\r\n").contains("the write was not run"))
        #expect(try harness.pipeline("NOSUCHCOMMAND {t}k", "DEL {t}k").hasSuffix(":1"))
    }

    @Test(arguments: ["SET {t}k %", "MSET a % {t}k 2", "RENAME {t}k %", "MULTI\r\nINCR {t}k\r\nSET a %\r\nEXEC"])
    func `a write behind one that the listener refuses does not run`(first: String) throws {
        let commands = "\(first)\r\nDEL {t}k".replacing("%", with: String(repeating: "x", count: 2_000))
        let replies = try harness.send(commands.split(separator: "\r\n").flatMap { encode(line: String($0)) })
        #expect(replies.contains("the write was not run"))
        #expect(try harness.pipeline("DEL {t}k") == ":1")
    }

    @Test func `a refusal behind PUBLISH stops no write that the client sends after reading it`() throws {
        #expect(try harness.send("PUBLISH news 1\r\nSWAPDB 0 1\r\n").hasPrefix(":0\r\n-"))
        #expect(try harness.pipeline("DEL {t}k") == ":1")
    }

    @Test(arguments: ["SELECT 1\r\nDBSIZE", "DBSIZE\r\nSELECT 1", "SELECT 1\r\nSET a 1"])
    func `a write behind a refused transaction with SELECT does not run in the old database`(queued: String) throws {
        let replies = try send("MULTI\r\n\(queued)\r\nEXEC\r\nDEL {t}k", failingWith: .diskFull)
        #expect(replies.last?.contains("the write was not run") == true)
        #expect(harness.text("{t}k") == "1")
    }

    @Test func `a write waits for an earlier one with so many elements that it may meet a limit`() throws {
        let members = (0..<9_000).map(String.init).joined(separator: " ")
        #expect(try send("SADD s \(members)\r\nDEL s", failingWith: .tooLarge).last?.contains("was not run") == true)
    }

    @Test(arguments: ["BLPOP {t}k 1", "BLMOVE {t}k b LEFT LEFT 1", "XREADGROUP GROUP g c BLOCK 1 STREAMS {t}k >"])
    func `a blocking command behind a refused write does not run`(second: String) throws {
        let replies = try send("COPY {t}k {t}new\r\n\(second)\r\nPING", failingWith: .tooLarge)
        #expect(replies.count == 3 && replies[1].contains("the write was not run") && replies[2] == "+PONG")
    }

    @Test(arguments: [false, true]) func `an oversized write is refused once all of it has arrived`(waits: Bool) throws
    {
        let harness = try RESPHarness { $0.commandBytesMax = 100 }
        let (long, removal) = (encode(["HSET", "h", "f", String(repeating: "x", count: 200)]), encode(line: "DEL h"))
        #expect(try harness.send(Array(long[..<100])) == "")
        let rest = Array(long[100...])
        let replies = try (waits ? [rest, removal] : [rest + removal]).map { try harness.send($0) }.joined()
        #expect(replies.hasPrefix("-ERR the command exceeds") && replies.contains("the write was not run") != waits)
    }

    @Test func `a transaction that began before the error was sent does not run`() throws {
        _ = try send("COPY {t}k {t}new\r\nMULTI\r\nDEL {t}k", failingWith: .tooLarge)
        #expect(try harness.pipeline("EXEC").contains("the write was not run"))
        #expect(try harness.pipeline("DEL {t}k") == ":1")
    }

    @Test(
        arguments: [
            "FCALL f 1 {t}k", "EVALSHA % 1 {t}k", "MULTI\r\nFCALL f 1 {t}k\r\nEXEC",
            "MULTI\r\nEVALSHA % 1 {t}k\r\nEXEC",
            "SCRIPT LOAD return\r\nEVALSHA % 1 {t}k", "FUNCTION FLUSH\r\nFCALL f 1 {t}k",
        ]
    )
    func `a write behind a script whose code cannot be fetched or stored does not run`(first: String) throws {
        let commands = first.replacing("%", with: String(repeating: "a", count: 40))
        #expect(try send("\(commands)\r\nDEL {t}k", failingWith: .noLeader).last?.contains("was not run") == true)
    }

    @Test func `an increment past the limit of decimal numbers stops a write`() throws {
        #expect(try harness.pipeline("HINCRBYFLOAT h f 1e25", "HDEL h g").contains("the write was not run"))
    }

    @Test(arguments: ["RPUSH {t}k x", "SET {t}k", "MULTI\r\nINCR {t}k\r\nNOSUCH\r\nEXEC"])
    func `an error that Redis gives too stops no write`(first: String) throws {
        #expect(try harness.send("\(first)\r\nDEL {t}k\r\n").hasSuffix("\r\n:1\r\n"))
    }

    @Test func `a client without replies is protected too`() throws {
        _ = try send("CLIENT REPLY OFF\r\nCOPY {t}k new\r\nDEL {t}k", failingWith: .tooLarge)
        #expect(harness.text("{t}k") == "1")
    }

    @Test func `plain writes to one key, and copies of different keys, share a batch`() throws {
        let before = harness.service.counts.batches
        _ = try harness.pipeline("INCR n", "INCR n", "RPUSH l a", "RPUSH l b", "LPOP l", "APPEND a x", "APPEND b x")
        #expect(harness.service.counts.batches == before + 1)
    }

    @Test func `the node learns which submitted writes a refusal stops`() throws {
        let session = try harness.channel.connection().session
        harness.service.hold()
        _ = try harness.pipeline("INCR a", "INCR a", "INCR b", "MSET a 1 c 1", "INCR c")
        let tags = harness.service.lastItems.filter { !$0.joinsPrevious }.map(\.tag)
        try #require(!session.mayStopWrites)
        session.complete(tags[1], .failed(ServiceError(.overloaded, "no")))
        _ = try harness.received()
        #expect(tags.map { session.stop(write: $0)?.code } == [nil, nil, nil, .overloaded, .overloaded])
    }
}
