import KVFakeService
import KVRequests
import Testing

@testable import KVRedisCommands

/// Tests how the Redis server handles collection commands.
///
/// Tests/Fixtures/redis-examples.txt covers their replies.
@Suite struct CollectionTests {
    private let harness: RESPHarness

    init() throws { harness = try RESPHarness() }

    private func call(_ line: String) throws -> String { try harness.send(encode(line: line)) }

    private func fill(_ key: String, count: Int) throws -> String {
        let elements = (0..<count).map { "element\($0)" }
        _ = try harness.send(encode(["RPUSH", key] + elements))
        return String(decoding: encode(elements), as: UTF8.self)
    }

    @Test func `RESP3 has maps, sets, doubles and pairs`() throws {
        for line in ["HSET h a 1", "SADD s a", "ZADD z 1.5 a", "HELLO 3"] { _ = try call(line) }
        #expect(try call("HGETALL h") == "%1\r\n$1\r\na\r\n$1\r\n1\r\n")
        #expect(try call("SMEMBERS s") == "~1\r\n$1\r\na\r\n")
        #expect(try call("ZRANGE z 0 0 WITHSCORES") == "*1\r\n*2\r\n$1\r\na\r\n,1.5\r\n")
        #expect(try call("LPOP none 1") == "_\r\n")
    }

    @Test func `the expiry of a field is shown in all four ways, with seconds rounded up`() throws {
        _ = try call("HSET h a 1 b 2")
        #expect(try call("HPEXPIRE h 1001 FIELDS 2 a c") == "*2\r\n:1\r\n:-2\r\n")
        #expect(try call("HTTL h FIELDS 2 a b") == "*2\r\n:2\r\n:-1\r\n")
        #expect(try call("HPTTL h FIELDS 1 a") == "*1\r\n:1001\r\n")
        #expect(try call("HEXPIRETIME h FIELDS 1 a") == "*1\r\n:1700000002\r\n")
        #expect(try call("HPEXPIRETIME h FIELDS 1 a") == "*1\r\n:1700000001001\r\n")
        harness.service.advance(milliseconds: 1_001)
        #expect(try call("HKEYS h") == "*1\r\n$1\r\nb\r\n")
    }

    @Test func `long replies arrive whole, and in order with the replies around them`() throws {
        let list = try fill("l", count: 500)
        harness.service.answer(inPartsOf: 200)
        let pipeline = ["LLEN l", "LRANGE l 0 -1", "PING", "LRANGE l 0 -1", "LLEN l"].flatMap(encode(line:))
        #expect(try harness.send(pipeline) == ":500\r\n\(list)+PONG\r\n\(list):500\r\n")
    }

    @Test func `no further part is fetched while the client does not read`() throws {
        let list = try fill("l", count: 500)
        harness.service.answer(inPartsOf: 200)
        harness.setWritable(false)
        let before = harness.service.counts.requests
        #expect(try call("LRANGE l 0 -1") == "")
        #expect(harness.service.counts.requests == before + 1)
        harness.setWritable(true)
        #expect(try harness.received() == list)
    }

    @Test func `a deep pipeline of long replies is served a few commands at a time`() throws {
        let list = try fill("l", count: 50)
        harness.service.answer(inPartsOf: 200)
        harness.setWritable(false)
        let before = harness.service.counts.requests
        #expect(try harness.send((0..<100).flatMap { _ in encode(line: "LRANGE l 0 -1") }) == "")
        #expect(harness.service.counts.requests == before + LongReplies.commandsMax)
        harness.setWritable(true)
        #expect(try harness.received() == String(repeating: list, count: 100))
    }

    @Test func `a script reads maps, sets and scores of RESP3`() throws {
        for line in ["HSET {k}h a 1", "SADD {k}s a", "ZADD {k}z 2.5 a"] { _ = try call(line) }
        let script = """
            redis.setresp(3)
            local set, score = redis.call('SMEMBERS', '{k}s').set, redis.call('ZSCORE', '{k}z', 'a').double
            return {redis.call('HGETALL', KEYS[1]).map.a, set.a, score * 2}
            """
        #expect(try harness.call("EVAL", script, "1", "{k}h") == "*3\r\n$1\r\n1\r\n:1\r\n:5\r\n")
    }

    @Test func `a client is disconnected if the rest of its reply is lost`() throws {
        _ = try fill("l", count: 500)
        harness.service.answer(inPartsOf: 200)
        harness.setWritable(false)
        _ = try call("LRANGE l 0 -1")
        harness.service.fail(with: ServiceError(.cursorExpired, "gone"))
        harness.setWritable(true)
        #expect(try harness.received().hasPrefix("*500\r\n"))
        #expect(!harness.channel.isActive)
    }

    @Test(arguments: ["SINTER a b", "LMOVE a b LEFT LEFT", "ZUNIONSTORE a 1 b", "LMPOP 2 a b LEFT", "BITOP NOT a b"])
    func `keys of several slots are refused only on the cluster listener`(line: String) throws {
        #expect(try !call(line).hasPrefix("-"))
        #expect(try RESPHarness { $0.role = .cluster }.send(encode(line: line)).hasPrefix("-CROSSSLOT "))
    }

    @Test func `COMMAND GETKEYS finds keys that follow a count or an option`() throws {
        #expect(try call("COMMAND GETKEYS ZUNIONSTORE d 1 a WEIGHTS 2") == "*2\r\n$1\r\nd\r\n$1\r\na\r\n")
        #expect(try call("COMMAND GETKEYS SORT a GET store STORE d") == "*2\r\n$1\r\na\r\n$1\r\nd\r\n")
    }

    @Test func `CONFIG SET lowers the limit of one type, and cannot raise it`() throws {
        #expect(try call("CONFIG SET hash-max-ziplist-entries 1 list-max-listpack-size 1000") == "+OK\r\n")
        for line in ["HSET h a 1 b 2", "SADD s 1 2"] { _ = try call(line) }
        _ = try fill("l", count: 129)
        #expect(try call("OBJECT ENCODING h") == "$9\r\nhashtable\r\n")
        #expect(try call("OBJECT ENCODING s") == "$6\r\nintset\r\n")
        #expect(try call("OBJECT ENCODING l") == "$9\r\nquicklist\r\n")
    }

    @Test func `a script on collections keeps its writes after an error`() throws {
        let push = "redis.call('SET', KEYS[1] .. 'flag', 1) redis.call('RPUSH', KEYS[1], 'a') "
        #expect(try harness.call("EVAL", push + "error('no')", "1", "{k}").hasPrefix("-ERR "))
        #expect(try call("DEL {k} {k}flag") == ":2\r\n")
        #expect(try harness.call("EVAL", push + "return redis.call('LLEN', KEYS[1])", "1", "{k}") == ":1\r\n")
        #expect(try harness.call("EVAL", "return redis.call('TYPE', KEYS[1])", "1", "{k}") == "+list\r\n")
        #expect(try harness.call("EVAL_RO", "return redis.call('LPOP', KEYS[1])", "1", "{k}").hasPrefix("-ERR Write "))
    }
}
