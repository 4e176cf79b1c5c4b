import KVBase
import KVEnvironment
import KVInspection
import KVRedisFormat
import KVRequests
import KVShard
import KVSimulation
import Synchronization
import Testing

@testable import KVBackup
@testable import KVRestore

/// Group 1 has shard 0 under epoch 1, and group 2 has shard 1 under epoch 4.
///
/// The backup has the keys k1 to k10.
struct BackupReaderTests {
    private let script: LogScript
    private let supply: SiftingSupply

    init() throws {
        script = try LogScript(hasMoved: true)
        supply = SiftingSupply(script.folder)
    }

    @Test(arguments: [0, 1_500] as [UInt64])
    func `the state before a flush has every earlier write, whichever clock is ahead`(leadMs: UInt64) throws {
        script.put(12, epoch: 1, in: 1)
        // Group 2 logs a write and then the flush in the same millisecond; group 1 logs the flush at another time.
        let write = script.put(11, epoch: 4, in: 2)
        flush(.all, shard: 1, at: write.time)
        flush(.all, shard: 0, at: write.time + leadMs - 700)
        script.put(14, epoch: 1, in: 1)
        try script.save()
        #expect(try keys(at: .beforeFlush(write.time, .all)) == SavedBackup.keys(through: 12))
        #expect(try keys(at: .time(script.timeMs)) == ["k14"])
    }

    @Test func `a group that has not logged the flush stops at its time, and other databases' flushes do not count`()
        throws
    {
        let other = DatabaseSet(try #require(Database(3)))
        let time = script.put(12, epoch: 1, in: 1).time
        flush(other, shard: 0, at: time)
        flush(DatabaseSet(.first), shard: 0, at: time + 5)
        script.put(11, epoch: 4, in: 2)
        try script.save()
        let log = SavedLog(script.folder, try script.folder.logIndex()?.files ?? [])
        #expect(try FlushSearch(of: DatabaseSet(.first), near: time, in: log).limits(choosing: .first) == [1: 12])
        #expect(try keys(at: .beforeFlush(time, DatabaseSet(.first))) == SavedBackup.keys(through: 10).union(["k12"]))
        let error = #expect(throws: BackupError.self) { try keys(at: .beforeFlush(time + 3_000, .all)) }
        #expect(error?.description.contains("no flush") == true)
    }

    @Test func `two flushes within milliseconds need a choice, which holds in every group`() throws {
        script.put(12, epoch: 1, in: 1)
        let time = script.put(11, epoch: 4, in: 2).time
        // The nearest flush is the first one in group 1, and the second one in group 2.
        flush(.all, shard: 0, at: time + 4)
        flush(.all, shard: 1, at: time + 1)
        script.append(SavedBackup.entry(14, epoch: Epoch(1)).payload, in: 1, at: time + 5)
        flush(.all, shard: 0, at: time + 7)
        flush(.all, shard: 1, at: time + 4)
        try script.save()
        let error = #expect(throws: BackupError.self) { try keys(at: .beforeFlush(time + 4, .all)) }
        #expect(error?.description.contains("--which-flush") == true)
        #expect(try keys(at: .beforeFlush(time + 4, .all, .first)) == SavedBackup.keys(through: 12))
        #expect(try keys(at: .beforeFlush(time + 4, .all, .last)) == ["k14"])
    }

    @Test func `a FLUSHALL is not confused with a nearer FLUSHDB, or with a FLUSHALL a second later`() throws {
        script.put(12, epoch: 1, in: 1)
        let time = script.put(11, epoch: 4, in: 2).time
        for shard: UInt32 in 0...1 {
            flush(.all, shard: shard, at: time + 1)
            flush(DatabaseSet(try #require(Database(3))), shard: shard, at: time + 3)
            flush(.all, shard: shard, at: time + 1_000)
        }
        try script.save()
        #expect(try keys(at: .beforeFlush(time + 3, .all)) == SavedBackup.keys(through: 12))
    }

    @Test func `shards are followed through moves and splits with one group's portion at a time`() throws {
        script.put(11, epoch: 4, in: 2)
        try script.move(1, epoch: 5, from: 2, to: 3)
        script.put(13, epoch: 5, in: 3)
        script.put(12, epoch: 1, in: 1)
        script.split(1, 8_192..<16_384, into: 2, epoch: 6, in: 3)
        try script.save()
        #expect(try keys(at: .time(script.timeMs)) == SavedBackup.keys(through: 13).filter(Self.survivesSplit))
        #expect(supply.calls.withLock { $0 } == ["open 1", "release 1", "open 2", "release 2"])
    }

    @Test func `a decided transaction is finished in a shard whose group is read without shard 0's keys`() throws {
        let key = Array("foo".utf8)
        var (put, writes) = (RequestBatch(), WriteSet(time: 1_000, revision: 100, secret: 1))
        key.withUnsafeBytes { put.put($0, $0, tag: 0) }
        writes.requests.append(lengthPrefixed: put.bytes)
        // This step opens the generation of the round.
        script.step(0, .resolve(ShardID(0)), 0, epoch: 1, in: 1)
        let lock = script.step(1, .lock([Slot(key: key)], RowQuery()), 1, epoch: 4, in: 2)
        let share = RoundCommand.Share(shard: ShardID(1), group: GroupID(2), index: lock.index, writes: writes)
        let decision = script.step(1, .decide([share]), 0, epoch: 1, in: 1)
        script.step(1, .finish(writes), 1, epoch: 4, in: 2)
        try script.save()
        #expect(try keys(at: .time(lock.time), KeySelection(.exactly([key]))) == [])
        #expect(try keys(at: .time(decision.time), KeySelection(.exactly([key]))) == ["foo"])
        #expect(try keys(at: .time(decision.time), except: [0]).contains("foo"))
        let outline = try SavedBackup.contents(ofLogIn: supply.outline)
        #expect(!outline.contains(key), "the outline must hold no keys")
    }

    @Test func `shards and tables that cannot hold the keys are not fetched`() throws {
        // The tag's slot is in shard 1, whose only table has the keys k1 to k9.
        #expect(try keys(at: .backup, KeySelection(.prefix(Array("a{foo}".utf8)))) == [])
        #expect(supply.calls.withLock { $0 } == ["open 2", "release 2"])
        #expect(try keys(at: .backup, KeySelection(.prefix(Array("z".utf8)))) == [])
        #expect(supply.tables.withLock { $0 } == [])
        #expect(try keys(at: .backup, KeySelection(.prefix(Array("k1".utf8)))) == ["k1", "k10"])
        #expect(supply.tables.withLock { $0.count } == 2)
    }

    @Test func `a table outside the prefix is fetched if the log moves its value into the prefix`() throws {
        var (batch, builder) = (RequestBatch(), EntryBuilder())
        Array("k1".utf8).withUnsafeBytes { source in
            Array("z{k1}".utf8).withUnsafeBytes { batch.rename(source, to: $0, options: [], tag: 0) }
        }
        builder.append(batch.items[0], of: batch, shard: ShardID(1), epoch: Epoch(4))
        script.append(builder.payload, in: 2)
        try script.save()
        #expect(try keys(at: .time(script.timeMs), KeySelection(.prefix(Array("z".utf8)))) == ["z{k1}"])
    }

    @Test func `a selection has each database's keys once, and a walk resumes after a key`() throws {
        let (third, last) = (try #require(Database(3)), try #require(Database(15)))
        var (batch, builder) = (RequestBatch(), EntryBuilder())
        for key in [[0xff], [0xff, 0xff], third.stored([0xff]), last.stored([0x61]), Database.system.stored([0xff])] {
            key.withUnsafeBytes { batch.put($0, $0, tag: 0) }
        }
        for item in batch.items { builder.append(item, of: batch, shard: ShardID(0), epoch: Epoch(1)) }
        script.append(builder.payload, in: 1)
        try script.save()
        func stored(_ selection: KeySelection, after: [UInt8]? = nil) throws -> [[UInt8]] {
            try storedKeys(at: .time(script.timeMs), selection, after: after)
        }
        #expect(try stored(KeySelection(.prefix([0xff]))) == [[0xff], third.stored([0xff]), [0xff, 0xff]])
        #expect(try stored(KeySelection(.prefix([0xff]), in: DatabaseSet(.first))) == [[0xff], [0xff, 0xff]])
        #expect(try stored(KeySelection(in: DatabaseSet(last))) == [last.stored([0x61])])
        #expect(try stored(KeySelection(), after: third.stored([0xff])) == [last.stored([0x61]), [0xff, 0xff]])
    }

    @Test func `a large value is read in parts, and hash fields that have expired are left out`() throws {
        let members = (0..<5_100).map { Array("\($0)".utf8) }
        let items = [
            StreamItem.state(lastID: StreamID(9, 0), lastDeletedID: .zero, addedCount: 1),
            .group([0x67], lastID: StreamID(1, 1), readCount: 1),
            .consumer([0x63], group: [0x67], seenAt: 9, activeAt: 8),
            .pending(StreamID(1, 1), group: [0x67], consumer: [0x63], deliveredAt: 7, deliveries: 3),
            .entry(StreamID(1, 1), fields: [[0x66], [0x76]]),
        ].map(\.encoded)
        let values: [(ValueType, [CollectionElement])] = [
            (.hash, [.init([1], value: [2], expiresAt: 50_000), .init([3], value: [4], expiresAt: 70_000)]),
            (.list, members.map { CollectionElement($0) }),
            (.stream, items.map { CollectionElement($0.member, value: $0.value) }),
        ]
        var (batch, builder) = (RequestBatch(), EntryBuilder())
        for (type, elements) in values {
            let load = CollectionLoad(type, elements, mode: .replace, expiry: .none)
            batch.collection(load.command, load.arguments(key: Array("z\(type.name)".utf8)), tag: 0)
        }
        for item in batch.items { builder.append(item, of: batch, shard: ShardID(0), epoch: Epoch(1)) }
        script.append(builder.payload, in: 1)
        try script.save()
        let (selection, backup) = (KeySelection(.prefix(Array("z".utf8))), LocalBackup(script.folder))
        let reader = try BackupReader(script.saved.environment, from: backup, at: .time(script.timeMs), scratch: "/s")
        var parts: [ValueType: [[RedisElement]]] = [:]
        try reader.forEachShard(for: selection) { shard in
            try shard.forEachKey(in: selection) { key in
                var cursor: UInt64 = 0
                repeat {
                    let part = try key.part(at: cursor, timeMs: 60_000)
                    parts[key.type, default: []].append(part.elements)
                    cursor = part.next
                } while cursor != 0
            }
        }
        #expect(parts[.hash] == [[RedisElement([3], value: [4], expiresAt: 70_000)]])
        #expect(parts[.list]?.map(\.count) == [5_000, 100] && parts[.list]?.joined().map(\.member) == members)
        let stream = try #require(parts[.stream]?.first)
        #expect(Set(stream.map { $0.member + $0.value }) == Set(items.map { $0.member + $0.value }))
        // RESTORE carries a small stream to the cluster.
        let restored = try DumpPayload(decoding: DumpPayload(.stream, stream).encoded()).elements
        #expect(Set(restored.map { $0.member + $0.value }) == Set(items.map { $0.member + $0.value }))
    }

    @Test func `a sieve refuses a damaged entry instead of giving it a new checksum`() {
        var page = SavedBackup.page([SavedBackup.entry(11)])
        page[page.count - 1] ^= 1
        #expect(throws: BackupError.self) { try LogSieve.outline.sift(page, of: 1) }
    }

    /// The fixture puts odd keys into shard 1 whatever their slots, and a split drops the keys of other slots.
    private static func survivesSplit(_ key: String) -> Bool {
        Int(key.dropFirst())?.isMultiple(of: 2) == true || Slot(key: Array(key.utf8)).rawValue >= 8_192
    }

    private func flush(_ databases: DatabaseSet, shard: UInt32, at timeMs: UInt64) {
        var (batch, builder) = (RequestBatch(), EntryBuilder())
        batch.clear(databases, Slot(rawValue: UInt16(shard) * 8_192), tag: 0)
        builder.append(batch.items[0], of: batch, shard: ShardID(shard), epoch: Epoch(shard == 0 ? 1 : 4))
        script.append(builder.payload, in: shard + 1, at: timeMs)
    }

    private func keys(
        at moment: BackupReader.Moment,
        _ selection: KeySelection = KeySelection(),
        except finished: Set<UInt32> = []
    ) throws -> Set<String> {
        Set(try storedKeys(at: moment, selection, except: finished).map { String(decoding: $0, as: UTF8.self) })
    }

    private func storedKeys(
        at moment: BackupReader.Moment,
        _ selection: KeySelection,
        except finished: Set<UInt32> = [],
        after last: [UInt8]? = nil
    ) throws -> [[UInt8]] {
        try supply.makeOutline()
        let reader = try BackupReader(script.saved.environment, from: supply, at: moment, scratch: "/scratch")
        var keys: [[UInt8]] = []
        try reader.forEachShard(for: selection, except: finished) { shard in
            try shard.forEachKey(in: selection, after: last) { keys.append(Array($0.stored)) }
        }
        return keys
    }
}

/// Supplies a backup as a download does: with sifted logs, and with only the files that were asked for.
private final class SiftingSupply: BackupSupply, Sendable {
    private struct Portion: BackupPortion {
        let supply: SiftingSupply
        let folder: BackupFolder
        let files: [BackupLogIndex.File]

        var log: SavedLog? { SavedLog(folder, files) }

        func fetch(_ paths: Set<String>) throws {
            for path in paths {
                try folder.fileSystem.createDirectory(parentDirectory(of: folder.path + "/" + path))
                try folder.fileSystem.copyFile(supply.whole.path + "/" + path, to: folder.path + "/" + path)
                if path.hasSuffix(".sst") { supply.tables.withLock { $0.append(path) } }
            }
        }
    }

    let whole: BackupFolder
    let outline: BackupFolder
    let calls = Mutex<[String]>([])
    let tables = Mutex<[String]>([])

    init(_ whole: BackupFolder) { (self.whole, outline) = (whole, BackupFolder(whole.fileSystem, "/outline")) }

    func makeOutline() throws {
        try whole.fileSystem.removeTree(outline.path)
        try whole.fileSystem.createDirectory(outline.path)
        try outline.replace(BackupManifest.fileName, with: whole.contents(of: BackupManifest.fileName))
        guard var index = try whole.logIndex() else { return }
        index.files = try sift(.outline, into: outline)
        try outline.replaceLogIndex(index)
    }

    func portion(of group: UInt32, _ sieve: LogSieve) throws -> any BackupPortion {
        calls.withLock { $0.append("open \(group)") }
        let folder = BackupFolder(whole.fileSystem, "/portion")
        return Portion(supply: self, folder: folder, files: try sift(sieve, into: folder))
    }

    func release(_ group: UInt32) throws {
        calls.withLock { $0.append("release \(group)") }
        try whole.fileSystem.removeTree("/portion")
    }

    private func sift(_ sieve: LogSieve, into folder: BackupFolder) throws -> [BackupLogIndex.File] {
        try (whole.logIndex()?.files ?? []).filter { sieve.keeps($0.group) }.map { file in
            let cursor = SavedLog(whole, [file]).cursor(of: file.group, after: file.first - 1)
            var entries: [Entry] = []
            while let entry = try cursor.next() { entries.append(entry) }
            let page = try sieve.sift(SavedBackup.page(entries, file.group), of: file.group)
            return try BackupAssembly(folder.fileSystem, folder.path).writeLog([page], of: file.group)
        }
    }
}

extension SavedBackup {
    fileprivate static func contents(ofLogIn folder: BackupFolder) throws -> [UInt8] {
        try (folder.logIndex()?.files ?? []).flatMap { try folder.contents(of: "log/" + $0.name) }
    }
}
