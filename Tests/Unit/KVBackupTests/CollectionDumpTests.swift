import KVBase
import KVEnvironment
import KVInspection
import KVRaft
import KVReplication
import KVRequests
import KVShard
import KVSimulation
import KVStorage
import Testing

/// The output of `sstdump` for a tablet with collections.
struct CollectionDumpTests {
    private let host: ToolEnvironment
    private let offline: OfflineTablet
    private let replay: TabletReplay

    init() throws {
        let world = SimulatedWorld(seed: 1)
        host = ToolEnvironment(
            fileSystem: SimulatedFileSystem(seed: 1),
            clock: SimulatedClock(world),
            randomness: SeededRandomness(seed: 1)
        )
        try host.fileSystem.createDirectory("/t")
        offline = try OfflineTablet(host, directory: "/t", mark: TabletMark(), creates: true)
        replay = TabletReplay(offline.tablet, shard: ShardID(0), epoch: Epoch(1)) { [pool = offline.pool] in
            pool.runAll()
        }
    }

    @Test func `an export leaves out expired fields, and hashes whose fields have all expired`() throws {
        let later = host.clock.wallMilliseconds + 60_000
        try run(.hset, ["h", "gone", "1", "stays", "2"])
        try run(.hpexpireat, ["h", "2000", "FIELDS", "1", "gone"])
        try run(.hpexpireat, ["h", "\(later)", "FIELDS", "1", "stays"])
        try run(.hset, ["ended", "gone", "1"])
        try run(.hpexpireat, ["ended", "2000", "FIELDS", "1", "gone"])
        try run(.zadd, ["z", "-inf", "a", "2", "b", "2.5", "c"])
        try offline.finish()
        let (lines, verdict) = try dump(.json) { try $0.export(["/t"], host) }
        #expect(verdict.line == "OK: 2 keys")
        #expect(
            lines == [
                #"{"key":"h","type":"hash","part":1,"elements":[{"member":"stays","value":"2","expiresAt":\#(later)}]}"#,
                #"{"key":"z","type":"zset","part":1,"elements":[{"member":"a","score":"-inf"},{"member":"b","score":2},"#
                    + #"{"member":"c","score":2.5}]}"#,
            ]
        )
    }

    @Test func `an export starts a new part after 1 MiB, and reads an element of the largest size`() throws {
        for size in [600_000, 600_000, 600_000, Limits.valueBytesMax] {
            try run(.rpush, ["l", String(repeating: "x", count: size)])
        }
        try offline.finish()
        var sizes: [Int] = []
        let output = Output(.json) { sizes.append($0.count / 100_000) }
        #expect(try SSTDump(host.fileSystem, output).export(["/t"], host).kind == .ok)
        #expect(sizes == [6, 6, 6, 167])
    }

    @Test(arguments: [CollectionCommand.sadd, .rpush])
    func `an export names a collection that has lost a page`(command: CollectionCommand) throws {
        try run(command, ["big"] + (0..<300).map { "element-\($0)" })
        var batch = WriteBatch()
        do {
            let cursor = try offline.tablet.makeCursor(at: nil)
            try cursor.seek(to: [3])
            batch.delete([UInt8](cursor.key))
        }
        try offline.write(batch, mark: replay.mark)
        try offline.finish()
        let verdict = try dump(.json) { try $0.export(["/t"], host) }.result
        #expect(verdict.exit == .damage && verdict.message.contains("'big' in /t"), "\(verdict)")
    }

    @Test func `entries show types, elements, heads and pages`() throws {
        try run(.sadd, ["big"] + (0..<300).map { "element-\($0)" })
        try run(.hset, ["small", "a", "1", "b", "2"])
        try offline.finish()
        var selection = SSTDump.EntrySelection()
        (selection.showsValues, selection.onlyVisible) = (true, true)
        let lines = try dump(.table) { try $0.entries(["/t"], selection) }.lines
        let slot = Array("big".utf8).withUnsafeBytes { Slot(key: $0).rawValue }
        #expect(lines[1].hasPrefix("big ") && lines[1].hasSuffix(" type set spread as collection 1"))
        #expect(lines[2].hasPrefix("small ") && lines[2].hasSuffix(" type hash  a=1, b=2"))
        #expect(lines[3].hasPrefix("(collection 1, slot \(slot)) head ") && lines[3].hasSuffix(" owner big"))
        #expect(lines[4].hasPrefix("(collection 1, slot \(slot)) bucket 0 ") && lines[4].contains("element-"))
    }

    private func run(_ command: CollectionCommand, _ arguments: [String]) throws {
        var (batch, builder) = (RequestBatch(), EntryBuilder())
        batch.collection(command, arguments.map { Array($0.utf8) }, tag: 0)
        builder.append(batch.items[0], of: batch, shard: ShardID(0), epoch: Epoch(1))
        let index = replay.mark.appliedIndex + 1
        try replay.apply(
            Entry(index: index, term: 1, kind: .commands, time: 1_000, checksum: 0, payload: builder.payload)
        )
    }

    private func dump<Value>(
        _ format: Output.Format,
        _ body: (SSTDump) throws -> Value
    ) throws -> (lines: [String], result: Value) {
        var bytes: [UInt8] = []
        let output = Output(format) { bytes += $0 }
        let result = try body(SSTDump(host.fileSystem, output))
        output.flush()
        return (bytes.split(separator: 10).map { String(decoding: $0, as: UTF8.self) }, result)
    }
}
