import KVDigest
import KVEtcd
import KVFakeService
import KVTestSupport
import Testing

@testable import KVEtcdSnapshot

struct RoundTripTests {
    /// Whether the model lists exactly these keys at a revision.
    private func agrees(_ model: EtcdModel, with keys: some Sequence<EtcdImportStep.Key>, at revision: Int64) -> Bool {
        var model = model
        let listed = keys.sorted { $0.put.key.lexicographicallyPrecedes($1.put.key) }.map { key in
            ProtobufFields().with(1, strings: [key.put.key]).with(2, key.createRevision).with(3, key.modRevision)
                .with(4, key.version).with(5, strings: [key.put.value]).with(6, key.put.lease)
        }
        let response = ProtobufFields().with(2, listed).with(4, Int64(listed.count))
        return model.apply(.step(.list(at: revision))).result == .success(response)
    }

    /// Replays the file's changes as etcd does, and compares each revision that is not compacted.
    private func compareHistory(in file: [UInt8], with model: EtcdModel) throws {
        var cursor = try ChangeCursor(SnapshotDatabase(SnapshotFile(file), acceptsDamagedMetaPage: false) { _ in })
        var (present, change) = ([[UInt8]: EtcdImportStep.Key](), try cursor.next { _ in true })
        for revision in max(1, model.compacted)...model.revision {
            while let next = change, next.key.modRevision <= revision {
                try #require(!next.isDeletion || present[next.key.put.key] != nil, "a deletion lacks its put")
                present[next.key.put.key] = next.isDeletion ? nil : next.key
                change = try cursor.next { _ in true }
            }
            try #require(agrees(model, with: present.values, at: revision), "revision \(revision)")
        }
    }

    @Test(arguments: 1...(TestSet.chosen == .long ? 200 : 4) as ClosedRange<UInt64>)
    func `a file has the model's keys, history, revision and leases`(seed: UInt64) throws {
        var (random, model, store) = (Numbers(seed: seed), EtcdModel(), MemoryEtcdRows())
        for round in 0...400 {
            if round.isMultiple(of: 80) {
                let (pieceBytes, pageBytes) = (500 + random.below(5_000), 1_024 << random.below(3))
                let file = try store.pieces(pieceBytes: pieceBytes, pageBytes: pageBytes).flatMap(\.bytes)
                let reader = try EtcdSnapshotReader(SnapshotFile(file), keysMax: 1 + random.below(12))
                #expect(try agrees(model, with: reader.allKeys(), at: 0))
                #expect(try reader.allLeases() == model.leases.mapValues(\.seconds))
                #expect(reader.revision == model.revision && reader.hasHash)
                try compareHistory(in: file, with: model)
            }
            let source = EtcdCommandSource(for: model) { random.below($0) }
            let command = source.command(newLease: [-2, -1, 2, 255, 256, .max][random.below(6)])
            model.apply(command)
            if command.isWrite { try store.run(command) }
            if random.below(8) == 0 { try store.collect(count: 1 + random.below(4)) }
        }
    }

    @Test func `pieces are bounded, count the bytes that follow, and end with the hash alone`() throws {
        let store = MemoryEtcdRows()
        let value = String(repeating: "x", count: 50_000)
        try store.run(.step(.all([.set("a"), .set("b", value), .set("c")])))
        let pieces = try store.pieces(pieceBytes: 3_000)
        let file = pieces.flatMap(\.bytes)
        var left = file.count
        for piece in pieces {
            left -= piece.bytes.count
            #expect(piece.bytes.count <= 3_000 && piece.bytesLeft == left && piece.revision == 2)
        }
        #expect(pieces.last?.bytes == Digest.sha256(file.dropLast(32)))
        #expect(try EtcdSnapshotReader(SnapshotFile(file)).allKeys().map(\.put.value.count) == [1, 50_000, 1])
    }

    @Test func `a jump of the revision is the file's last change, but no key`() throws {
        let store = MemoryEtcdRows()
        let key = EtcdImportStep.Key(EtcdPut([97], [1]), createRevision: 2, modRevision: 5, version: 3)
        for step in [EtcdImportStep.begin, .add(leases: [], keys: [key])] { try store.run(.importing(id: 1, step)) }
        #expect(throws: EtcdRefusal.importRunning) { try store.file() }
        try store.run(.importing(id: 1, .finish(sourceRevision: 9, keyCount: 1)))
        let file = SnapshotFile(try store.file())
        var changes = try ChangeCursor(SnapshotDatabase(file, acceptsDamagedMetaPage: false) { _ in })
        #expect(try changes.next { _ in true }?.key == key)
        #expect(try changes.next { _ in true } == nil && changes.revision == 1_000_000_009)
    }

    @Test func `rows that change between the passes give an error instead of a hash`() throws {
        let store = MemoryEtcdRows()
        var writer = try EtcdSnapshotWriter(store, slot: MemoryEtcdRows.slot)
        #expect(try writer.next().bytes.isEmpty)
        try store.run(.step(.set("a", String(repeating: "x", count: 9_000))))
        #expect(throws: (any Error).self) { while try !writer.next().isLast {} }
    }
}
