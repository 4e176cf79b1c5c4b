import Foundation
import KVBase
import KVClient
import Testing

@testable import kvctl

struct RedisImportTests {
    private static func words(_ line: String) -> [[UInt8]] { line.split(separator: " ").map { Array($0.utf8) } }

    @Test func `an address has an optional login and port`() throws {
        let full = try RedisAddress("redis://me:p%40ss:w@rd@[::1]:7000/0")
        #expect(full.endpoint == Endpoint(host: "::1", port: 7000))
        #expect(full.login == RedisLogin(user: Array("me".utf8), password: Array("p@ss:w@rd".utf8)) && !full.usesTLS)
        let short = try RedisAddress("rediss://:secret@cache")
        #expect(short.endpoint == Endpoint(host: "cache", port: 6379))
        #expect(short.login == RedisLogin(password: Array("secret".utf8)) && short.usesTLS)
    }

    @Test(arguments: [
        "cache:6379", "redis://cache?password=secret", "redis://:secret@cache/16", "redis://:secret@",
        "redis://:secret%@cache",
    ])
    func `a bad address is refused without showing its password`(text: String) {
        let error = #expect(throws: (any Error).self) { try RedisAddress(text) }
        #expect(error.map { "\($0)".contains("secret") } == false)
    }

    @Test(arguments: [
        "valkey://u:secret@cache", "REDIS://:secret@cache", "u:secret@cache:6379", "valkey://cache?password=secret",
        "a.rdb redis://u:p@secret@cache", "a.rdb --format=redis://:secret@cache",
    ])
    func `a misplaced address is refused without showing its password`(line: String) {
        let words = ["import"] + line.split(separator: " ").map(String.init)
        let error = #expect(throws: (any Error).self) { try KVCtl.command(for: words) }
        #expect(error.map { KVCtl.usageMessage(for: $0, in: words).contains("secret") } == false)
    }

    @Test(arguments: ["import", "import a.rdb --from redis://cache", "import a.rdb --follow"])
    func `an import has exactly one source`(line: String) {
        #expect(throws: (any Error).self) { try KVCtl.command(for: line.split(separator: " ").map(String.init)) }
    }

    @Test(arguments: [
        "redis://:secret@cache", "a.rdb --verify", "--from kv://west:8080 --check",
        "--from redis://cache --check --verify",
        "--from redis://:secret@cache --verify --follow", "--from rediss://cache --from-key k",
        "--from redis://cache --partial-source --delete-others", "--from redis://cache --partial-source --verify",
    ])
    func `options that contradict each other are refused without showing a password`(line: String) {
        let words = ["import"] + line.split(separator: " ").map(String.init)
        let error = #expect(throws: (any Error).self) { try KVCtl.command(for: words) }
        #expect(error.map { KVCtl.message(for: $0).contains("secret") } == false)
    }

    private static let commands: [(String, UInt64, ReplicatedCommand)] = [
        ("ping", 0, .irrelevant), ("SELECT 3", 0, .select(database: 3)), ("NEW.COMMAND k", 0, .changesItsKeys),
        ("FLUSHDB", 0, .replaces(databases: [0])), ("FLUSHALL", 2, .changesUnknownKeys),
        ("TRIMSLOTS RANGES 2 0 5 9 9", 0, .dropsSlots([0...5, 9...9])),
        ("cluster flushslot 5", 0, .dropsSlots([5...5])),
        ("TRIMSLOTS RANGES 1 5 16384", 0, .changesUnknownKeys), ("TRIMSLOTS RANGES 1 5", 0, .changesUnknownKeys),
        ("CLUSTER SYNCSLOTS ACK", 0, .irrelevant), ("FUNCTION RESTORE 0123456789 REPLACE", 0, .irrelevant),
        ("FUNCTION RESTORE library0123456789", 0, .changesLibraries),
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

    private static let shares: [(keys: Int, slots: ClosedRange<UInt16>, isPart: Bool)] = [
        (600, 0...5_460, true), (600, 5_461...10_922, true), (2_000, 8_192...16_383, true),
        (60, 0...5_460, false), (2_000, 0...16_383, false), (0, 0...16_383, false),
    ]

    @Test(arguments: shares.indices) func `the slots of many keys reveal a node of a cluster`(index: Int) {
        let (count, slots, isPart) = Self.shares[index]
        var census = SlotCensus()
        for name in (0..<count).map({ Array("user:\($0)".utf8) }) where slots.contains(Slot(key: name).rawValue) {
            census.note(name, in: 0)
        }
        #expect(census.isOfClusterNode == isPart)
        census.note([], in: 1)
        #expect(!census.isOfClusterNode)
    }

    @Test func `many keys with few tags are not taken for a part`() {
        var census = SlotCensus()
        for number in 0..<2_000 { census.note(Array("{queue\(number % 3)}\(number)".utf8), in: 0) }
        #expect(!census.isOfClusterNode)
    }

    @Test func `a base file is complete only if its incremental files are empty`() throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: "aof-" + UUID().uuidString)
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        func hasChanges(writing text: String, to name: String) throws -> Bool? {
            try Data(text.utf8).write(to: folder.appending(path: name))
            return RDBFileImport.hasLaterChanges(after: folder.appending(path: "a.aof.2.base.rdb").path)
        }
        let manifest = "file a.aof.2.base.rdb seq 2 type b\nfile a.aof.2.incr.aof seq 2 type i\n"
        #expect(try hasChanges(writing: "REDIS", to: "a.aof.2.base.rdb") == nil)
        #expect(try hasChanges(writing: manifest, to: "a.aof.manifest") == true)
        #expect(try hasChanges(writing: "", to: "a.aof.2.incr.aof") == false)
        #expect(try hasChanges(writing: "*1", to: "a.aof.2.incr.aof") == true)
    }

    @Test(arguments: [0, 4, 100]) func `a spool returns its input, from memory or from its file`(limit: Int) throws {
        let (spool, input) = (Spool(memoryBytesMax: limit), [UInt8](0..<15))
        for start in stride(from: 0, to: 15, by: 3) { try spool.append(input[start...].prefix(3)) }
        var output: [UInt8] = []
        while case let piece = try spool.read(), !piece.isEmpty { output += piece }
        #expect(output == input)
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
