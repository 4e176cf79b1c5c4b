import KVSimulation
import KVTabletHarness
import Testing

@testable import KVStorage

struct PrefetchTests {
    private static func key(_ number: UInt64) -> [UInt8] { Array("key:\(number)".utf8) }

    @Test func `a walk ahead takes each key once and says which are there, however many and however long the list`() {
        for entries in [0, 1, 5, 2000] {
            let memtable = Memtable(capacity: 1 << 20)
            for entry in 0..<UInt64(entries) {
                Self.key(entry &* 7919 % 3000).withView { key in
                    memtable.insert(key, EntryTag.make(entry + 1, WriteKind.put), key)
                }
            }
            for count in [0, 1, 7, 8, 9, 100] {
                var asked = 0
                var found: Set<Int> = []
                let keys = (0..<count).map { Self.key(UInt64($0 * 31)) }
                let present = Set((0..<UInt64(entries)).map { Self.key($0 &* 7919 % 3000) })
                // The walk holds unowned views, so the keys must outlive it.
                let bytes = keys.flatMap { $0 }
                bytes.withView { all in
                    var offset = 0
                    KeyList.walkAhead {
                        guard asked < count else { return nil }
                        defer {
                            offset += keys[asked].count
                            asked += 1
                        }
                        return (memtable.list, ByteView(all.base + offset, keys[asked].count))
                    } found: { number, anchor in
                        found.insert(number)
                        #expect(Array(memtable.list.key(anchor).buffer) == keys[number])
                    }
                }
                #expect(asked == count)
                #expect(found == Set(keys.indices.filter { present.contains(keys[$0]) }))
            }
        }
    }

    @Test func `batches into a memtable that outgrew the cache hold what was written`() throws {
        let harness = try TabletHarness(seed: 3) { $0.memtableBytes = 4 << 20 }
        let random = SeededRandomness(seed: 9)
        let filler = [UInt8](repeating: 7, count: 200)
        for _ in 0..<80 {
            try harness.write { batch, model in
                for _ in 0..<40 {
                    let key = Self.key(random.next() % 1500)
                    if random.next() % 5 == 0 {
                        batch.delete(key)
                        model[key] = nil
                    } else {
                        let value = filler + key
                        batch.put(key, value)
                        model[key] = value
                    }
                }
            }
        }
        #expect(harness.tablet.active.isWorthPrefetching)
        #expect(try harness.contents() == harness.model)
    }
}
