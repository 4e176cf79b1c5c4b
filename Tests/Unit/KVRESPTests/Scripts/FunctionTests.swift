import KVRedisFormat
import KVRequests
import KVService
import NIOCore
import NIOEmbedded
import Synchronization
import Testing

@testable import KVRESP
@testable import KVRedisCommands

@Suite struct `libraries of functions` {
    private static let counters = """
        #!lua name=counters
        local calls = 0
        redis.register_function('add', function(keys, args) return redis.call('INCRBY', keys[1], args[1]) end)
        redis.register_function{function_name = 'peek', description = 'reads', flags = {'no-writes'},
            callback = function(keys) return redis.call('MGET', unpack(keys)) end}
        redis.register_function('calls', function() calls = calls + 1 return calls end)
        """

    private static func library(_ name: String, _ function: String, returning value: Int = 1) -> String {
        "#!lua name=\(name)\nredis.register_function('\(function)', function() return \(value) end)"
    }

    private func loaded() throws -> RESPHarness {
        let harness = try RESPHarness()
        #expect(try harness.call("FUNCTION", "LOAD", Self.counters) == "$8\r\ncounters\r\n")
        return harness
    }

    @Test func `functions run at the client's node, at the leader and in transactions`() throws {
        let harness = try loaded()
        #expect(try harness.call("FCALL", "ADD", "1", "a", "5") == ":5\r\n")
        #expect(try harness.call("FCALL_RO", "peek", "2", "a", "b") == "*2\r\n$1\r\n5\r\n$-1\r\n")
        let transaction = ["MULTI", "FCALL add 1 a 2", "GET a", "EXEC"].flatMap { encode(line: $0) }
        #expect(try harness.send(transaction).hasSuffix("*2\r\n:7\r\n$1\r\n7\r\n"))
        #expect(
            try harness.call("FCALL_RO", "add", "1", "a", "1").hasPrefix("-ERR Can not execute a script with write")
        )
        #expect(try harness.call("FCALL", "add", "1", "a", "x").hasSuffix(" script: add, on @user_function:3.\r\n"))
    }

    @Test func `a library keeps nothing from one call to the next`() throws {
        let harness = try loaded()
        for _ in 0..<2 { #expect(try harness.call("FCALL", "calls", "0") == ":1\r\n") }
    }

    @Test func `a change at another node is seen by the next call`() throws {
        let (harness, other) = (try loaded(), try RESPHarness())
        _ = try other.call("FUNCTION", "LOAD", Self.library("elsewhere", "calls", returning: 9))
        let connection = try other.channel.connection()
        store(try connection.session.shared.functions.withLock { $0.catalog }.encoded(), in: harness)
        #expect(try harness.call("FCALL", "calls", "0") == ":9\r\n")
        #expect(try harness.call("FCALL", "add", "0") == "-ERR Function not found\r\n")
    }

    @Test func `two clients that load together both succeed`() throws {
        let harness = try RESPHarness()
        let second = try harness.connect()
        harness.service.hold()
        #expect(try harness.call("FUNCTION", "LOAD", Self.library("one", "f")) == "")
        #expect(try harness.send(encode(["FUNCTION", "LOAD", Self.library("two", "g")]), on: second) == "")
        harness.service.release()
        harness.service.hold()
        #expect(try harness.received() + harness.received(on: second) == "")
        harness.service.release()
        #expect(try harness.received() + harness.received(on: second) == "$3\r\none\r\n$3\r\ntwo\r\n")
        #expect(
            try harness.call("FUNCTION", "STATS").hasSuffix("libraries_count\r\n:2\r\n$15\r\nfunctions_count\r\n:2\r\n")
        )
    }

    @Test(arguments: [
        ("return 1", "Missing library metadata"), ("#!js name=a\n", "Engine 'js' not found"),
        ("#!lua name=a-b\n", "Library names can only contain"), ("#!lua name=a\nreturn 1", "No functions registered"),
        ("#!lua name=a\nreturn +", "Error compiling function: user_function:2:"),
        ("#!lua name=a\nredis.call('PING')", "nonexistent global variable 'call'"),
        ("#!lua name=a\nwhile true do end", "FUNCTION LOAD timeout"),
        (library("counters", "f"), "Library 'counters' already exists"),
        (library("a", "ADD"), "Function ADD already exists"),
    ]) func `a bad library changes nothing`(_ source: String, _ reason: String) throws {
        let harness = try loaded()
        let before = try harness.call("FUNCTION", "LIST", "WITHCODE")
        let answer = try harness.call("FUNCTION", "LOAD", source)
        #expect(answer.hasPrefix("-ERR ") && answer.contains(reason))
        #expect(try harness.call("FUNCTION", "LIST", "WITHCODE") == before)
        #expect(try harness.call("FCALL", "calls", "0") == ":1\r\n")
    }

    @Test func `libraries are replaced and deleted, and outlast FLUSHALL`() throws {
        let harness = try loaded()
        _ = try harness.call("FUNCTION", "LOAD", "REPLACE", Self.library("counters", "f", returning: 2))
        #expect(try harness.call("FLUSHALL") == "+OK\r\n")
        #expect(try harness.call("FCALL", "f", "0") == ":2\r\n")
        #expect(try harness.call("FUNCTION", "LIST", "LIBRARYNAME", "x*") == "*0\r\n")
        #expect(try harness.call("FUNCTION", "DELETE", "counters") == "+OK\r\n")
        #expect(try harness.call("FUNCTION", "DELETE", "counters") == "-ERR Library not found\r\n")
    }

    @Test func `clients of Redis Cluster may repeat a change at every master`() throws {
        let harness = try RESPHarness { $0.role = .cluster }
        for _ in 0..<2 { #expect(try harness.call("FUNCTION", "LOAD", Self.library("a", "f")) == "$1\r\na\r\n") }
        #expect(try harness.call("FUNCTION", "LOAD", Self.library("a", "g")).contains("already exists"))
        for _ in 0..<2 { #expect(try harness.call("FUNCTION", "DELETE", "a") == "+OK\r\n") }
    }

    @Test func `a payload restores its libraries`() throws {
        let harness = try loaded()
        let payload = FunctionPayload([Array(Self.library("counters", "f").utf8)]).encoded()
        func restore(_ policy: String) throws -> String {
            let head = "*4\r\n$8\r\nFUNCTION\r\n$7\r\nRESTORE\r\n$\(payload.count)\r\n"
            return try harness.send(Array(head.utf8) + payload + Array("\r\n$\(policy.count)\r\n\(policy)\r\n".utf8))
        }
        #expect(try restore("APPEND") == "-ERR Library counters already exists\r\n")
        #expect(try restore("REPLACE") == "+OK\r\n")
        #expect(
            try harness.call("FUNCTION", "DUMP")
                == "$\(payload.count)\r\n\(String(decoding: payload + [13, 10], as: UTF8.self))"
        )
        #expect(try harness.call("FUNCTION", "RESTORE", "nonsense") == "-ERR payload version or checksum are wrong\r\n")
    }

    @Test func `the catalog is bounded`() throws {
        let harness = try RESPHarness()
        let comment = " --" + String(repeating: "x", count: 250_000)
        let answers = try (1...9).map {
            try harness.call("FUNCTION", "LOAD", Self.library("l\($0)", "f\($0)") + comment)
        }
        #expect(answers[7] == "$2\r\nl8\r\n")
        #expect(answers[8].hasPrefix("-ERR all libraries together may have 2097152 bytes"))
        var catalog = FunctionCatalog()
        let library = FunctionLibrary(name: "a", script: try CachedScript([]), functions: [])
        for _ in 0..<FunctionCatalog.librariesMax { try catalog.add(library) }
        #expect(throws: RESPError.self) { try catalog.add(library) }
    }

    @Test func `a damaged catalog can be flushed`() throws {
        let harness = try loaded()
        store([1, 200], in: harness)
        #expect(try harness.call("FCALL", "calls", "0").contains("run FUNCTION FLUSH"))
        #expect(try harness.call("FUNCTION", "FLUSH") == "+OK\r\n")
        #expect(try harness.call("FUNCTION", "LIST") == "*0\r\n")
    }

    private func store(_ bytes: [UInt8], in harness: RESPHarness) {
        var batch = RequestBatch()
        FunctionCatalog.key.withUnsafeBytes { key in bytes.withUnsafeBytes { batch.put(key, $0, tag: 0) } }
        harness.service.submit(batch, to: GatheringSink(count: 1) { _ in })
    }
}
