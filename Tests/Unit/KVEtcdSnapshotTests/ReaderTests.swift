import Foundation
import KVEtcd
import KVFakeService
import KVTestSupport
import Synchronization
import Testing

@testable import KVEtcdSnapshot

struct ReaderTests {
    /// Pages 3 and 4 are the leaves of the changes, and page 5 is their branch.
    private let saved: [UInt8]
    private var copied: [UInt8] { saved.dropLast(32) }

    init() throws {
        let (store, value) = (MemoryEtcdRows(), String(repeating: "x", count: 430))
        for key in ["a", "b", "c", "d"] { try store.run(.step(.set(key, value))) }
        saved = try store.file()
    }

    private func error(in file: [UInt8], force: Bool = false) -> EtcdSnapshotError? {
        #expect(throws: EtcdSnapshotError.self) {
            try EtcdSnapshotReader(SnapshotFile(file), acceptsDamagedMetaPage: force).allLeases()
        }
    }

    private func changing(_ file: [UInt8], at offset: Int, to new: [UInt8]) -> [UInt8] {
        file[..<offset] + new + file[(offset + new.count)...]
    }

    private static func fixture(_ name: String) throws -> [UInt8] {
        [UInt8](try Data(contentsOf: Project.file("Tests/Fixtures/\(name)")))
    }

    /// Reads snapshots of etcd 3.4.23 and 3.5.30.
    ///
    /// Each etcd got `put gone 1`, `put a 1`, `put a 2`, `compaction 4`, a lease 7 of 9,000 s, `put leased 1` with that
    /// lease, a value of 9,000 bytes under `big`, `put a 3`, and `del gone`. The second etcd was then restored with
    /// `--bump-revision 1000 --mark-compacted`.
    @Test(arguments: [("etcd-3.4.db", 8), ("etcd-3.5-bumped.db", 1_008)], [true, false])
    func `a file of etcd is read, with and without its hash`(file: (String, Int), hasHash: Bool) throws {
        let reader = try EtcdSnapshotReader(SnapshotFile(Self.fixture(file.0).dropLast(hasHash ? 0 : 32)))
        let expected: [EtcdImportStep.Key] = [
            .init(EtcdPut(bytes("leased"), bytes("1"), lease: 7), createRevision: 5, modRevision: 5, version: 1),
            .init(
                EtcdPut(bytes("big"), .init(repeating: 120, count: 9_000)),
                createRevision: 6,
                modRevision: 6,
                version: 1
            ),
            .init(EtcdPut(bytes("a"), bytes("3")), createRevision: 3, modRevision: 7, version: 3),
        ]
        #expect(try reader.allKeys() == expected && reader.allLeases() == [7: 9_000])
        #expect(reader.revision == Int64(file.1) && reader.hasHash == hasHash)
    }

    @Test func `a compaction that removed the last deletion still gives the revision`() throws {
        let compacted = (bytes("scheduledCompactRev"), EtcdSnapshotFormat.key(of: EtcdPlace(12)))
        let file = database(["key": [], "lease": [], "meta": [compacted]])
        #expect(try EtcdSnapshotReader(SnapshotFile(file)).revision == 12)
    }

    @Test func `other kinds of files are named`() {
        let zeros = [UInt8](repeating: 0, count: 9_000)
        #expect(error(in: []) == .empty)
        #expect(error(in: [0x1f, 0x8b] + zeros) == .packed(format: "gzip", command: "gunzip"))
        #expect(error(in: changing(zeros, at: 257, to: bytes("ustar"))) == .packed(format: "tar", command: "tar -xf"))
        #expect(error(in: zeros)?.description.hasPrefix("is not an etcd snapshot") == true)
        #expect(error(in: database(["meta": []])) == .foreign("a bbolt database without etcd's bucket 'key'"))
        let future = database(["key": [], "lease": [], "meta": [(bytes("storageVersion"), bytes("4.0.0"))]])
        #expect(error(in: future) == .unsupported("has a storage version other than 3"))
    }

    @Test(arguments: [20, 80, 1_024, 1_056, 5_000, -33, -31, -1]) func `a cut file is called truncated`(end: Int) {
        let found = error(in: Array(saved.prefix(end < 0 ? saved.count + end : end)))
        #expect(found?.description.hasPrefix("is truncated") == true)
    }

    @Test func `a flipped bit anywhere fails the hash, and added bytes are named`() {
        for offset in stride(from: 40, to: saved.count, by: 333) + [saved.count - 1] {
            #expect(error(in: changing(saved, at: offset, to: [saved[offset] ^ 4])) == .wrongHash)
        }
        #expect(error(in: saved + [10]) == .damaged("it ends with 33 bytes that are neither a page nor a hash"))
    }

    @Test(
        arguments: [
            (5, 24, [5], "page 5 is part of a cycle"), (5, 24, [1], "it refers to page 1"),
            (5, 24, [200], "it refers to page 200"), (5, 40, [3], "page 3 has a key out of order"),
            (5, 10, [0], "page 5 is neither a leaf nor a branch"), (4, 0, [9], "page 4 has the header of another page"),
            (4, 8, [16], "page 4 is neither a leaf"), (4, 10, [255, 255], "page 4 has more elements than fit"),
            (4, 12, [255, 255, 255, 255], "page 4 continues beyond the last page"),
            (4, 20, [0], "page 4 has an element outside"),
            (4, 28, [255, 255, 255, 255], "page 4 has an element outside"),
            (4, 56, [0], "has a malformed revision"), (4, 65, [0], "a change of revision 4 is malformed"),
        ] as [(Int, Int, [UInt8], String)]
    )
    func `damage in a file without a hash is named`(page: Int, offset: Int, new: [UInt8], cause: String) {
        let found = error(in: changing(copied, at: page * 1_024 + offset, to: new))
        #expect(found?.description.contains(cause) == true, "\(String(describing: found))")
    }

    @Test func `branches that share their children cannot multiply the work`() {
        // Page 3 is an empty leaf, and each of the next 30 pages names its predecessor twice.
        var file = BoltWriter.firstPages(BoltMeta(pageBytes: 1_024, root: 33, pageCount: 34))
        for id: UInt64 in 3...33 {
            var page: [UInt8] = []
            page.appendPageHeader(id: id, id == 3 ? .leaf : .branch, count: id == 3 ? 0 : 2)
            page += [UInt8](repeating: 0, count: 1_008)
            (page[24], page[40]) = (UInt8(id - 1), UInt8(id - 1))
            file += page
        }
        #expect(error(in: file)?.description.contains("uses some pages twice") == true)
    }

    @Test(arguments: [0, 1] as [UInt64]) func `the meta page of the later transaction counts`(stalePage: UInt64) throws
    {
        var newer = try BoltMeta(copied)
        newer.transaction = 9
        let stale = BoltMeta(pageBytes: 1_024, root: 3, pageCount: 4, transaction: 8)
        let metas = [0, 1].flatMap { ($0 == stalePage ? stale : newer).page(id: $0) }
        #expect(try EtcdSnapshotReader(SnapshotFile(changing(copied, at: 0, to: metas))).allKeys().count == 4)
    }

    @Test(arguments: [0, 1_024]) func `a damaged meta page is accepted only on request`(offset: Int) throws {
        let file = changing(copied, at: offset + 33, to: [1])
        #expect(error(in: file) == .damagedMetaPage)
        #expect(try EtcdSnapshotReader(SnapshotFile(file), acceptsDamagedMetaPage: true).revision == 5)
        let both = changing(file, at: 1_024 - offset + 33, to: [1])
        #expect(error(in: both, force: true) == .damaged("neither of its meta pages matches its checksum"))
    }

    @Test func `a commit of a running etcd is noticed`() throws {
        let content = Mutex(copied)
        let file = SnapshotFile(size: copied.count) { offset, count in
            content.withLock { Array($0[offset..<offset + count]) }
        }
        let reader = try EtcdSnapshotReader(file)
        try reader.checkIsUnchanged()
        var next = try BoltMeta(copied)
        next.transaction = 2
        content.withLock { $0.replaceSubrange(..<1_024, with: next.page(id: 0)) }
        #expect(throws: EtcdSnapshotError.changed) { try reader.checkIsUnchanged() }
    }

    @Test(arguments: 1...(TestSet.chosen == .long ? 200 : 2) as ClosedRange<UInt64>)
    func `random damage is an error or goes unnoticed, but never traps`(seed: UInt64) throws {
        var (random, refusals) = (Numbers(seed: seed), 0)
        let original: [UInt8] = try Self.fixture("etcd-3.4.db").dropLast(32)
        for _ in 0..<500 {
            var file = original
            // Headers, elements and inline buckets are near the start of a page.
            for _ in 0...random.below(8) {
                file[random.below(file.count / 4_096) * 4_096 + random.below(1 << (4 + random.below(7)))] =
                    random.byte()
            }
            do {
                let reader = try EtcdSnapshotReader(SnapshotFile(file), acceptsDamagedMetaPage: true)
                _ = try (reader.allKeys(), reader.allLeases())
            } catch is EtcdSnapshotError {
                refusals += 1
            }
        }
        #expect(refusals > 50)
    }
}
