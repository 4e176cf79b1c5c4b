import KVClient
import Testing

@testable import kvctl

struct RedisImportTests {
    private static func words(_ line: String) -> [[UInt8]] { line.split(separator: " ").map { Array($0.utf8) } }

    @Test func `an address has an optional login and port`() throws {
        let full = try RedisAddress("redis://me:p%40ss:w@rd@[::1]:7000/0")
        #expect(full.endpoint == Endpoint(host: "::1", port: 7000))
        #expect(full.user == Array("me".utf8) && full.password == Array("p@ss:w@rd".utf8))
        let short = try RedisAddress("redis://:secret@cache")
        #expect(short.endpoint == Endpoint(host: "cache", port: 6379))
        #expect(short.user == nil && short.password == Array("secret".utf8))
    }

    @Test(arguments: [
        "cache:6379", "rediss://:secret@cache", "redis://:secret@cache/16", "redis://:secret@",
        "redis://:secret%@cache",
    ])
    func `a bad address is refused without showing its password`(text: String) {
        let error = #expect(throws: (any Error).self) { try RedisAddress(text) }
        #expect(error.map { "\($0)".contains("secret") } == false)
    }

    @Test(arguments: ["import", "import a.rdb --from redis://cache", "import a.rdb --follow"])
    func `an import has exactly one source`(line: String) {
        #expect(throws: (any Error).self) { try KVCtl.command(for: line.split(separator: " ").map(String.init)) }
    }

    private static let commands: [(String, UInt64, ReplicatedCommand)] = [
        ("ping", 0, .irrelevant), ("SELECT 3", 0, .select(database: 3)), ("NEW.COMMAND k", 0, .changesItsKeys),
        ("FLUSHDB", 0, .replaces(databases: [0])), ("FLUSHALL", 2, .changesUnknownKeys),
        ("SWAPDB 1 0", 2, .replaces(databases: [1, 0])),
        ("FLUSHDB", 2, .replaces(databases: [2])), ("EVAL x 0", 1, .changesUnknownKeys),
        ("MOVE k 0", 2, .transfers(removed: [0x6b], written: [0x6b], database: 0)), ("COPY a db", 0, .changesItsKeys),
        ("COPY a k replace db 4", 0, .transfers(removed: nil, written: [0x6b], database: 4)),
    ]

    @Test(arguments: commands.indices)
    func `every replicated command has a consequence`(index: Int) {
        let (line, database, expected) = Self.commands[index]
        #expect(ReplicatedCommand(Self.words(line), database: database) == expected, "\(line)")
    }

    @Test func `the account of what was left out is bounded, but counts everything`() {
        var leftOut = LeftOut()
        let areNew = (0..<7).map { leftOut.add("key\($0)", because: "first") }
        #expect(areNew == [true, false, false, false, false, false, false])
        for number in 0..<200 { _ = leftOut.add("key", because: "reason \(number)") }
        #expect(leftOut.entries.first == .init(reason: "first", count: 7, examples: (0..<5).map { "key\($0)" }))
        #expect(leftOut.entries.count == 101)
        #expect(leftOut.entries.last == .init(reason: "other reasons", count: 101, examples: ["key"]))
    }
}
