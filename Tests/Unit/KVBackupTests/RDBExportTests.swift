import KVBase
import KVEnvironment
import KVInspection
import KVRaft
import KVRedisFormat
import KVReplication
import KVRequests
import KVShard
import KVSimulation
import KVStorage
import Testing

@testable import KVBackup
@testable import KVRestore

struct RDBExportTests {
    private let saved: SavedBackup
    private static let path = SavedBackup.repository + "/second"

    init() throws { saved = try SavedBackup(hasLog: false) }

    @Test func `keys keep their databases, types and expiries, and expired data is left out`() throws {
        let members = (0..<300).map { "m\($0)" }
        let other = try #require(Database(15)).stored("list".utf8)
        var (first, second) = (RequestBatch(), RequestBatch())
        first.run(.load, "text string replace at 9000 hello")
        first.run(.load, "gone string replace at 1500 x")
        first.run(.rpush, "list a")
        first.collection(.rpush, [other] + members.map { Array($0.utf8) }, tag: 0)
        second.run(.zadd, "scores -inf a 2.5 b")
        second.run(.hset, "hash " + members.map { "\($0) v" }.joined(separator: " "))
        second.run(.hpexpireat, "hash 1500 FIELDS 1 m0")
        second.run(.hpexpireat, "hash 8000 FIELDS 1 m1")
        try save([first, second])
        let parts = try export().parts
        #expect(parts.map(\.name) == ["list", "text", "list", "hash", "scores"])
        #expect(parts.map(\.type) == [.list, .string, .list, .hash, .sortedSet])
        #expect(parts.map(\.key.database) == [0, 0, 15, 0, 0] && parts.map(\.key.expiresAt) == [0, 9_000, 0, 0, 0])
        #expect(parts[1].members == ["hello"] && parts[2].members == members)
        #expect(Set(parts[3].members) == Set(members.dropFirst()))
        #expect(parts[3].elements.map(\.expiresAt).filter { $0 != 0 } == [8_000])
        #expect(parts[4].elements.map(\.score) == [-.infinity, 2.5])
        #expect(try export { $0.first == UInt8(ascii: "l") }.parts.map(\.key.database) == [0, 15])
    }

    @Test func `a string in pages is exported with its zeros, and an upload is not exported`() throws {
        var batch = RequestBatch()
        batch.strings = StringPolicy(StringRules())
        let offset = 1 << 20 + 5
        for key in [[0x62], UploadedValue.key(owner: 1, number: 1, in: Slot(key: [0x62]))] {
            batch.collection(.setbit, [key, Array("\(8 * offset)".utf8), [0x31]], tag: 0)
        }
        try save([batch, RequestBatch()])
        let parts = try export().parts
        #expect(parts.map(\.name) == ["b"])
        #expect(parts[0].elements == [RedisElement(repeatElement(0, count: offset) + [0x80])])
    }

    @Test func `a stream keeps its groups, consumers and pending entries`() throws {
        let entries = (1...300).map { (id: UInt64) in
            StreamItem.entry(StreamID(id, 1), fields: [[0x66], [UInt8(id % 200)]])
        }
        var items = entries + [.state(lastID: StreamID(400, 0), lastDeletedID: StreamID(0, 5), addedCount: 305)]
        for group in [[0x61], [0x62]] as [ArraySlice<UInt8>] {
            items.append(.group(group, lastID: StreamID(9, 1), readCount: group == [0x61] ? 9 : nil))
            for name in [1, 2] as [UInt8] {
                items.append(.consumer([name], group: group, seenAt: 900, activeAt: 800))
                for id in [name, name + 2].map({ StreamID(UInt64($0), 1) }) {
                    items.append(.pending(id, group: group, consumer: [name], deliveredAt: 7, deliveries: 3))
                }
            }
        }
        let elements = items.map(\.encoded).map { CollectionElement($0.member, value: $0.value) }
        var batch = RequestBatch()
        batch.collection(
            .xload,
            CollectionLoad(.stream, elements, mode: .replace, expiry: .none).arguments(key: [1]),
            tag: 0
        )
        try save([batch, RequestBatch()])
        let found = try export().parts.flatMap(\.elements).map {
            StreamItem(member: $0.member[...], value: $0.value[...])
        }
        #expect(found == items)
    }

    @Test func `libraries are exported unless the target would refuse them`() throws {
        let libraries = ["redis", "server"].map {
            StoredLibrary(name: $0, source: Array("#!lua name=\($0)\n\($0).register_function()".utf8), functions: [])
        }
        var batch = RequestBatch()
        batch.put(StoredLibrary.catalogKey, bytes: StoredLibrary.encodeCatalog(libraries))
        batch.put(Database.system.stored("{scripts}".utf8), bytes: [1])
        try save([RequestBatch(), batch])
        let (items, _, outcome) = try export()
        #expect(items == [.functionLibrary(name: "redis", source: libraries[0].source)])
        #expect(outcome.keys == 0 && outcome.libraries == 1 && outcome.skippedLibraries == ["server"])
    }

    @Test(arguments: [(4, ["foo"]), (3, []), (0, [])] as [(UInt64, [String])])
    func `a locked shard gets the writes of its round if shard 0 has decided that round`(
        decided: UInt64,
        keys: [String]
    )
        throws
    {
        var (put, writes) = (RequestBatch(), WriteSet(time: 1_000, revision: 0, secret: 1))
        put.put(Array("foo".utf8), bytes: [1])
        writes.requests.append(lengthPrefixed: put.bytes)
        let share = RoundCommand.Share(shard: ShardID(1), group: GroupID(1), index: 1, writes: writes)
        let decide = RoundCommand(RoundID(counter: decided), .decide([share]))
        let lock = RoundCommand(RoundID(counter: 4), .lock([Slot(key: Array("foo".utf8))], RowQuery()))
        try save([decide, lock].map { $0.batch(in: .ofCoordinator) })
        #expect(try export().parts.map(\.name) == keys)
    }

    @Test func `the tail is replayed, the later log is not, and the backup stays intact`() throws {
        let folder = BackupFolder(saved.disk, SavedBackup.path)
        var manifest = try folder.manifest()
        manifest.groups[0].tail = .init(index: 13, term: 3)
        try saved.disk.replace(folder.path + "/" + BackupManifest.fileName, with: manifest.encoded())
        #expect(throws: BackupError.self) { try export(from: folder.path) }
        try saved.addLog(11...16)
        #expect(try export(from: folder.path).parts.map(\.name).sorted() == SavedBackup.keys(through: 13).sorted())
        #expect(try folder.verify() == [])
        #expect(try saved.disk.list("/scratch") == [])
    }

    @Test func `a damaged table fails the export`() throws {
        let manifest = try BackupFolder(saved.disk, SavedBackup.path).manifest()
        let table = SavedBackup.path + "/" + (try #require(manifest.files.last { $0.path.hasSuffix(".sst") })).path
        var bytes = try saved.disk.readAll(table)
        bytes[20] ^= 1
        try saved.disk.replace(table, with: bytes)
        let error = #expect(throws: BackupError.self) { try export(from: SavedBackup.path) }
        #expect(error?.kind == .damage)
    }

    @Test func `a staged file replaces the old one only when it is committed, and survives a crash`() throws {
        let disk = saved.disk
        try disk.replace("/backups/dump", with: [1])
        let abandoned = try ScratchFolder(disk, "/backups/work")
        try StagedFile(disk, in: abandoned).append([2])
        let error = #expect(throws: FileError.self) { try ScratchFolder(disk, abandoned.path) }
        #expect(error?.reason == .locked)
        disk.crash(.loseAll)
        #expect(try disk.readAll("/backups/dump") == [1])
        let file = try StagedFile(disk, in: ScratchFolder(disk, abandoned.path))
        for byte in [3, 4] as [UInt8] { try file.append([byte]) }
        try file.commit(as: "/backups/dump")
        disk.crash(.loseAll)
        #expect(try disk.readAll("/backups/dump") == [3, 4])
    }

    /// Applies one batch to each shard at the time 1,000, lets the time reach 2,000, and saves a backup.
    private func save(_ batches: [RequestBatch]) throws {
        try saved.disk.createDirectory("/other")
        for (number, batch) in batches.enumerated() {
            let (shard, epoch) = (ShardID(UInt32(number)), Epoch(1))
            var (mark, builder) = (TabletMark(), EntryBuilder())
            mark.epoch = epoch
            let offline = try OfflineTablet(saved.environment, directory: "/other/\(number)", mark: mark, creates: true)
            let replay = TabletReplay(offline.tablet, shard: shard, epoch: epoch) { offline.pool.runAll() }
            for item in batch.items { builder.append(item, of: batch, shard: shard, epoch: epoch) }
            for index in 1...2 as ClosedRange<UInt64> {
                builder.appendAdvanceTime(shard: shard, epoch: epoch)
                try replay.apply(
                    Entry(
                        index: index,
                        term: 3,
                        kind: .commands,
                        time: index * 1_000,
                        checksum: 0,
                        payload: builder.take()
                    )
                )
            }
            try offline.finish()
        }
        try saved.save("second", base: nil, node: "/other")
    }

    private func export(
        from path: String = Self.path,
        includes: @escaping (UnsafeRawBufferPointer) -> Bool = { _ in true }
    ) throws -> (items: [RDBItem], parts: [RDBPart], outcome: RDBExport.Outcome) {
        var pieces: [[UInt8]] = []
        let export = try RDBExport(saved.environment, from: path, scratch: "/scratch", for: .redis7, includes: includes)
        let outcome = try export.run(progress: { _, _ in }, { pieces.insert($0, at: 0) })
        var (reader, items) = (RDBReader { pieces.popLast() ?? [] }, [RDBItem]())
        while let item = try reader.next() { items.append(item) }
        return (items, items.compactMap { if case .part(let part) = $0 { part } else { nil } }, outcome)
    }
}

extension RequestBatch {
    fileprivate mutating func run(_ command: CollectionCommand, _ line: String) {
        collection(command, line.split(separator: " ").map { Array($0.utf8) }, tag: 0)
    }

    mutating func put(_ key: [UInt8], bytes value: [UInt8]) {
        key.withUnsafeBytes { key in value.withUnsafeBytes { put(key, $0, tag: 0) } }
    }
}

extension RDBPart {
    fileprivate var name: String { String(decoding: key.name, as: UTF8.self) }
    fileprivate var members: [String] { elements.map { String(decoding: $0.member, as: UTF8.self) } }
}
