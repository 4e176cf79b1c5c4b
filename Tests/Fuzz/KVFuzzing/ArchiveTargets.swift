import KVArchive
import KVBase

/// Fuzzes what is read at a destination of scheduled backups: names, objects of the log, and documents.
enum ArchiveTargets {
    static let all = [FuzzTarget(name: "archive", seeds: seeds, run: read)]

    /// Every decoder gets every input.
    private static func read(_ bytes: UnsafeRawBufferPointer) {
        let text = String(decoding: bytes, as: UTF8.self)
        if let name = ArchiveName(text) { require(name.description == text, "an object has two names") }
        if let object = try? LogObject(decoding: Array(bytes), "") {
            require((try? LogObject(decoding: object.encoded, ""))?.encoded == object.encoded, "pages change")
            consume(try? object.pages.first?.bytes())
        }
        // The checksum is added here, because a mutation would hardly ever pass it.
        let line = Array(bytes) + [UInt8(ascii: "\n")]
        let document = line + Array("crc32c \(hexadecimal(UInt64(CRC32C.checksum(line))).suffix(8))\n".utf8)
        consume(try? BackupRecord(decoding: document, "").manifest(createdAtMs: 0))
        consume(try? LogPosition(decoding: document, ""))
        consume(try? ScheduleRecord(decoding: document, ""))
        consume(try? DirectorReport(decoding: document, ""))
    }

    private static func seeds() -> [[UInt8]] {
        let stamp = "000000000002-1800000000000"
        let table = "tables/00000000000000ab/1/0-1-1@2/\(stamp)_7.sst_5_0000abcd"
        let tablet = """
            {"shard":0,"epoch":1,"directory":"d","appliedIndex":1,"revision":1,"loggedTimeMs":1,"chainedHash":"0",\
            "files":[{"name":"7.sst","size":5}]}
            """
        func half(_ shard: Int, _ slots: ClosedRange<Int>) -> String {
            """
            {"shard":\(shard),"epoch":2,"directory":"d","appliedIndex":1,"revision":1,"loggedTimeMs":1,"chainedHash":"0",\
            "files":[],"slots":{"first":\(slots.lowerBound),"last":\(slots.upperBound)}}
            """
        }
        let texts = [
            table, "log/000000000002-180000/\(stamp)_mark-whole-1-\(stamp)_90_0000abcd",
            #"{"format":1,"body":{"cursors":[{"group":1,"index":9,"isEmpty":false}],"nextGroup":2,"epochs":[1],"entryTimeMs":5}}"#,
            """
            {"format":1,"body":{"cause":{"reason":"r"},"base":{"term":1,"timeMs":1},"state":"","fromMs":2,\
            "first":{"timeMs":2,"indexes":[1,9]},"files":{"data/1/0/7.sst":"\(table)"},"snapshots":[{"id":"1",\
            "cluster":"0123456789abcdef0123456789abcdef","node":"1","incarnation":"ab","shardCount":1,"fenced":false,\
            "groups":[{"group":1,"index":1,"term":1,"tablets":[\(tablet)]}]}]}}
            """,
            """
            {"format":2,"body":{"cause":{"reason":"r"},"base":{"term":1,"timeMs":1},"state":"","fromMs":2,\
            "first":{"timeMs":2,"indexes":[1,9]},"files":{},"snapshots":[{"id":"1","initialShardCount":1,\
            "cluster":"0123456789abcdef0123456789abcdef","node":"1","incarnation":"ab","shardCount":2,"fenced":false,\
            "groups":[{"group":1,"index":1,"term":1,"tablets":[\(half(0, 0...99)),\(half(1, 100...16383))]}]}]}}
            """,
        ]
        // One page of group 1: a zstd frame with one raw block of two bytes.
        let page: [UInt8] = [1, 0, 0, 0, 2, 11, 0x28, 0xb5, 0x2f, 0xfd, 0x20, 2, 0x11, 0, 0, 7, 7]
        return texts.map { Array($0.utf8) } + [Array("KVL1".utf8) + page]
    }
}
