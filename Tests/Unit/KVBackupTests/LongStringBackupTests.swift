import KVBase
import KVEnvironment
import KVRaft
import KVRequests
import KVShard
import KVStorage
import Testing

@testable import KVBackup
@testable import KVInspection
@testable import KVRestore

/// Strings in pages of 16 bytes, whose rows come from the log after a backup.
struct LongStringBackupTests {
    private static let restored = "/new1/groups/1/0-1-1"
    /// A key of shard 0.
    private static let key = Array("b".utf8)

    private let script: LogScript

    init() throws { script = try LogScript() }

    @discardableResult
    private func log(_ build: (inout RequestBatch) throws -> Void) throws -> Entry {
        var (batch, builder) = (RequestBatch(), EntryBuilder())
        let rules = StringRules(pageSize: try #require(StringPageSize(shift: 4)))
        batch.strings = StringPolicy(rules)
        batch.strings?.uploadOwner = 7
        try build(&batch)
        for item in batch.items { builder.append(item, of: batch, shard: ShardID(0), epoch: Epoch(1)) }
        return script.append(builder.payload, in: 1)
    }

    /// Logs a write that makes the byte at `offset` an `@`.
    @discardableResult
    private func logBit(inByte offset: Int, of key: [UInt8] = key) throws -> Entry {
        try log { $0.collection(.setbit, [key, Array("\(8 * offset + 1)".utf8), [0x31]], tag: 0) }
    }

    private func restore() throws {
        try script.save()
        _ = try script.saved.restore(until: .committed)
    }

    private func dump<Value>(
        _ format: Output.Format,
        _ body: (SSTDump) throws -> Value
    ) throws -> (lines: [String], result: Value) {
        var bytes: [UInt8] = []
        let output = Output(format) { bytes += $0 }
        let result = try body(SSTDump(script.saved.disk, output))
        output.flush()
        return (bytes.split(separator: 10).map { String(decoding: $0, as: UTF8.self) }, result)
    }

    @Test func `a restore flags the shard of a long string`() throws {
        script.put(20, epoch: 1, in: 1)
        try logBit(inByte: 40)
        try restore()
        #expect(try script.saved.marks(in: "/new1").map { $0.flags.contains(.holdsLongStrings) } == [true, false])
        #expect(try script.folder.logIndex()?.format == 4)
    }

    @Test func `a manifest has the format of release 1.1.0, and still tells of an etcd keyspace`() throws {
        var manifest = try script.folder.manifest()
        for etcd in [true, false] {
            manifest.includesEtcd = etcd ? true : nil
            let decoded = try BackupManifest(decoding: try manifest.encoded(), "m")
            #expect(decoded.format == 7 && decoded.hasEtcd == etcd)
        }
    }

    @Test func `the reader of an undo gets the whole string, with its zeros`() throws {
        try logBit(inByte: 40)
        let last = try logBit(inByte: 0)
        script.put(21, epoch: 1, in: 1)
        try script.save()
        let supply = LocalBackup(script.folder)
        let reader = try BackupReader(script.saved.environment, from: supply, at: .time(last.time), scratch: "/scratch")
        var found: [UInt8] = []
        try reader.forEachShard(for: nil) { shard in
            try shard.forEachKey(in: nil) { key in
                if key.name.elementsEqual(Self.key) { found = try key.part(at: 0, timeMs: 0).elements[0].member }
            }
        }
        #expect(found == [0x40] + repeatElement(0, count: 39) + [0x40])
    }

    @Test func `sstdump shows the header, the head, the map and the pages`() throws {
        try logBit(inByte: 32)
        try restore()
        var selection = SSTDump.EntrySelection()
        (selection.showsValues, selection.onlyVisible) = (true, true)
        let lines = try dump(.table) { try $0.entries([Self.restored], selection) }.lines
        #expect(lines[1].contains(/^b .* long string of 33 bytes, in 1 page of collection \d+$/))
        let pages = lines.compactMap { $0.wholeMatch(of: /\(collection .*\) (.*)  @\d+ put \d+ bytes(.*)/) }
        #expect(pages.map { "\($0.1):\($0.2)" } == ["head: owner b", #"bucket 0:  \x04"#, "bytes 2:  @"])
    }

    @Test func `sstdump exports a string in pages, leaves out uploads, and salvages the flag`() throws {
        try logBit(inByte: 32)
        try logBit(inByte: 32, of: UploadedValue.key(owner: 7, number: 1, in: Slot(key: Self.key)))
        try restore()
        _ = try dump(.table) { try $0.salvage([Self.restored], into: "/saved", script.saved.environment) }
        #expect(TabletInspection.verify(script.saved.disk, "/saved").mark.flags.contains(.holdsLongStrings))
        let lines = try dump(.json) { try $0.export(["/saved"], script.saved.environment) }.lines
        #expect(lines[0] == #"{"key":"b","value":""# + String(repeating: #"\u0000"#, count: 32) + #"@"}"#)
        #expect(lines.dropFirst().allSatisfy { $0.hasPrefix(#"{"key":"k"#) })
        let all = try dump(.table) { try $0.entries(["/saved"], SSTDump.EntrySelection()) }.lines
        #expect(all.count { $0.contains("(unfinished upload)") } == 1)
    }

    @Test func `sstdump exports a string of over 16 MiB in base64`() throws {
        try logBit(inByte: 16 << 20)
        try restore()
        var (head, tail, count) = ([UInt8](), [UInt8](), 0)
        let output = Output(.json) {
            if head.isEmpty { head = Array($0.prefix(26)) }
            (tail, count) = (tail.suffix(8) + $0.suffix(400), count + $0.count)
        }
        _ = try SSTDump(script.saved.disk, output).export([Self.restored], script.saved.environment)
        output.flush()
        #expect(head == Array(#"{"key":"b","value64":"AAAA"#.utf8) && count > (16 << 20) / 3 * 4)
        #expect(String(decoding: tail, as: UTF8.self).contains(#"AAAAAEA="}"# + "\n"))
    }

    @Test func `sstdump leaves out and names a string that has lost a page`() throws {
        try logBit(inByte: 32)
        try restore()
        let host = script.saved.environment
        let offline = try OfflineTablet(host, directory: Self.restored, mark: TabletMark(), creates: false)
        var batch = WriteBatch()
        do {
            let cursor = try offline.tablet.makeCursor(at: nil)
            try cursor.seek(to: [3])
            // Pass the head and the map.
            for _ in 0..<2 { try cursor.next() }
            batch.delete([UInt8](cursor.key))
        }
        try offline.write(batch, mark: offline.tablet.mark)
        try offline.finish()
        let (lines, verdict) = try dump(.json) { try $0.export([Self.restored], host) }
        #expect(verdict.exit == .damage && verdict.message.contains("the string 'b'"))
        #expect(!lines.contains { $0.hasPrefix(#"{"key":"b""#) })
    }

    @Test func `walreplay shows the rules, and an upload instead of its reference`() throws {
        let upload = UploadedValue.key(owner: 7, number: 1, in: Slot(key: Self.key))
        let entry = try log { $0.put(Self.key, bytes: UploadedValue.reference(to: upload, length: 5_000, checksum: 0)) }
        let command = LoggedCommand.commands(of: entry, group: GroupID(1))[0]
        #expect(
            command.requestText(showsValue: true, .hex)
                == "put 62 uploadedBytes 5000 upload \(ByteText.hexadecimal(upload))"
                + " storedBytesMax 134217728 pageBytes 16"
        )
        #expect(command.names(upload))
    }
}
