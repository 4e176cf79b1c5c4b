import Foundation
import KVTestSupport
import Testing

@testable import KVRedisCommands

/// A row of a table of docs/reference/redis-commands.md.
struct CompatibilityRow: Sendable, CustomTestStringConvertible {
    var command: String
    var says: String

    var testDescription: String { command }

    /// The rows of Redis's string, generic and connection commands.
    static let all: [CompatibilityRow] = {
        let page = Project.file("docs/reference/redis-commands.md")
        guard let text = try? String(contentsOf: page, encoding: .utf8) else { return [] }
        return text.matches(of: #/\n\| `(\S+)` \| .*? \| (.*) \|/#)
            .map { CompatibilityRow(command: String($0.output.1), says: String($0.output.2)) }
            .filter { expected.contains($0.command) }
    }()
}

/// All Redis commands in the string, generic and connection groups (redis.io/commands), without subcommands.
private let expected: Set<String> = [
    "APPEND", "DECR", "DECRBY", "DELEX", "DIGEST", "GET", "GETDEL", "GETEX", "GETRANGE", "GETSET", "INCR", "INCRBY",
    "INCRBYFLOAT", "LCS", "MGET", "MSET", "MSETEX", "MSETNX", "PSETEX", "SET", "SETEX", "SETNX", "SETRANGE", "STRLEN",
    "SUBSTR", "DELIFEQ",
    "COPY", "DEL", "DUMP", "EXISTS", "EXPIRE", "EXPIREAT", "EXPIRETIME", "KEYS", "MIGRATE", "MOVE", "OBJECT", "PERSIST",
    "PEXPIRE", "PEXPIREAT", "PEXPIRETIME", "PTTL", "RANDOMKEY", "RENAME", "RENAMENX", "RESTORE", "SCAN", "SORT",
    "SORT_RO", "TOUCH", "TTL", "TYPE", "UNLINK", "WAIT", "WAITAOF",
    "AUTH", "CLIENT", "ECHO", "HELLO", "PING", "QUIT", "RESET", "SELECT",
]

@Suite struct CompatibilityTests {
    @Test func `the tables have every string, generic and connection command of Redis`() {
        let listed = CompatibilityRow.all.map(\.command)
        #expect(Set(listed) == expected)
        #expect(listed.count == expected.count)
    }

    @Test(arguments: CompatibilityRow.all)
    func `a row says what the server does`(row: CompatibilityRow) throws {
        let harness = try RESPHarness()
        let name = row.command.lowercased()
        let known = commandTable.commands.first { $0.name == name }
        if row.says.hasPrefix("refused") {
            #expect(known == nil)
            #expect(try harness.call(row.command, "a", "b").hasPrefix("-ERR '\(name)' is refused: "))
            return
        }
        #expect(known != nil)
        let isDifferent = row.says.hasPrefix("differs: ")
        #expect(isDifferent || row.says.hasPrefix("supported"))
        // QUIT closes the connection, so no further command can follow.
        if row.command == "QUIT" {
            #expect(try harness.call("QUIT") == "+OK\r\n")
            return
        }
        for step in try #require(RedisExamples().blocks[row.command]) {
            let answer = try harness.send(encode(step.words))
            // Redis promises no order for listings, but the examples list only one key.
            #expect(RedisExamples.notation(answer) == step.answer, "\(step.words)")
        }
        #expect((Self.differences[row.command] != nil) == isDifferent)
        for (words, answer) in Self.differences[row.command] ?? [] {
            _ = try harness.call("FLUSHALL")
            let answers = try words.split(separator: "; ").map { try harness.send(encode(line: String($0))) }
            #expect(answers.last?.hasPrefix(answer) == true, "\(words)")
        }
    }

    /// Covers commands that the compatibility tables omit, such as transactions and commands used by tools.
    @Test(arguments: [
        "CLUSTER", "COMMAND", "CONFIG", "FLUSHALL", "MEMORY", "MULTI", "SLOWLOG", "HASH", "LIST", "SETS", "ZSET",
        "BITS", "TYPES", "SET IFEQ", "HASH 8", "STREAM 8", "VALKEY",
    ])
    func `commands beside the tables answer as Redis does`(block: String) throws {
        let harness = try RESPHarness()
        for step in try #require(RedisExamples().blocks[block]) {
            let answer = try harness.send(encode(step.words))
            #expect(RedisExamples.notation(answer) == step.answer, "\(step.words)")
        }
    }

    @Test(arguments: [
        "CLIENT", "CLUSTER", "COMMAND", "CONFIG", "FUNCTION", "MEMORY", "OBJECT", "PUBSUB", "SCRIPT", "SLOWLOG",
    ])
    func `HELP lists what a command can be asked for, and all of that is answered`(container: String) throws {
        let harness = try RESPHarness { $0.role = container == "CLUSTER" ? .cluster : .standalone }
        let help = try harness.call(container, "help")
        let command = try #require(commandTable.commands.first { $0.name == container.lowercased() })
        #expect(!command.subcommands.isEmpty)
        #expect(
            help.hasPrefix("*\(2 * command.subcommands.count + (container == "COMMAND" ? 3 : 1))\r\n+\(container) ")
        )
        for part in command.subcommands {
            #expect(help.contains("\r\n+\(part.usage)\r\n"))
            let words = [container, part.name] + Array(repeating: "1", count: abs(part.arity) - 2)
            let answer = try harness.send(encode(words))
            _ = try harness.call("CLIENT", "UNPAUSE")
            #expect(!answer.isEmpty, "\(words)")
            #expect(!answer.contains("unknown subcommand") && !answer.contains("wrong number"), "\(words): \(answer)")
        }
    }

    /// Examples for each command that the docs mark as *differs*.
    ///
    /// Each example has commands to run, and the expected prefix of the last reply.
    static let differences: [String: [(words: String, answer: String)]] = [
        "CLIENT": [("CLIENT LIST TYPE master", "$0"), ("CLIENT TRACKING ON REDIRECT 99", "-ERR ")],
        "INCRBYFLOAT": [
            ("INCRBYFLOAT f 1e21", "-ERR value is not a valid float: decimal numbers below 10^21"),
            ("INCRBYFLOAT f 2e21", "-ERR value is not a valid float: decimal numbers below 10^21"),
            ("INCRBYFLOAT f 99999999999999999999999.5", "-ERR value is not a valid float: decimal numbers below 10^21"),
            ("INCRBYFLOAT f 0x10", "-ERR value is not a valid float: decimal numbers below 10^21"),
            ("INCRBYFLOAT f 123456789012345678.00000000000000001", "$36\r\n123456789012345678.00000000000000001"),
        ],
        "LCS": [("SETRANGE a 9000 x; LCS a a", "-ERR ")],
        "SORT": [("RPUSH l a B; SORT l ALPHA", "*2\r\n$1\r\nB")],
        "SORT_RO": [("RPUSH l a B; SORT_RO l ALPHA", "*2\r\n$1\r\nB")],
        "OBJECT": [
            ("OBJECT FREQ k", "-ERR kv does not report"), ("OBJECT IDLETIME k", "-ERR kv does not report"),
        ],
        "RANDOMKEY": [("RANDOMKEY", "$-1")],
        "SCAN": [("SCAN 123456", "-ERR cursor expired, start again at 0")],
        "UNLINK": [("UNLINK a b c", ":0")],
        "WAIT": [("WAIT 0 0", ":1")],
        "WAITAOF": [("WAITAOF 1 2 0", "*2\r\n:1\r\n:1")],
    ]
}
