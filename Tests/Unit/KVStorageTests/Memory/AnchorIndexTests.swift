import Foundation
import KVSimulation
import Synchronization
import Testing

@testable import KVStorage

struct AnchorIndexTests {
    private static let filler = [UInt8](repeating: 7, count: 40)

    private static func key(_ number: UInt64) -> [UInt8] { Array("key:\(number)".utf8) }

    private static func put(_ number: UInt64, sequence: UInt64, into memtable: Memtable) {
        key(number).withView { key in
            filler.withView { memtable.insert(key, EntryTag.make(sequence, WriteKind.put), $0) }
        }
    }

    /// Looks up a key as of `sequence`, and returns the sequence number of the version found.
    private static func find(_ number: UInt64, at sequence: UInt64, in memtable: Memtable) -> UInt64? {
        let node = key(number).withView { memtable.find($0, hash: hashKey($0), EntryTag.seek(sequence)) }
        return node == 0 ? nil : EntryTag.sequence(memtable.list.tag(node))
    }

    @Test func `a read finds the version of its moment, whether the index or the tree answers`() {
        let (memtable, random) = (Memtable(capacity: 2 << 20), SeededRandomness(seed: 4))
        var versions: [UInt64: [UInt64]] = [:]
        for sequence in UInt64(1)...12_000 {
            let number = random.next() % 5_400
            Self.put(number, sequence: sequence, into: memtable)
            versions[number, default: []].append(sequence)
        }
        var answers = (found: 0, absent: 0, unknown: 0)
        var prefetch = ReadPrefetch()
        for number in UInt64(0)..<9_000 {
            Self.key(number).withView { key in
                switch memtable.index.probe(hash: hashKey(key))?.anchor(of: key, in: memtable.list) {
                case nil: answers.unknown += 1
                case 0?: answers.absent += 1
                default: answers.found += 1
                }
                prefetch.add(key, in: memtable)
            }
            if number.isMultiple(of: 20) { prefetch.run() }
            for moment in [random.next() % 12_000, 12_000] {
                #expect(Self.find(number, at: moment, in: memtable) == versions[number]?.last { $0 <= moment })
            }
        }
        #expect(
            answers.found > 4_000 && answers.absent > 3_000 && (100..<1_000).contains(answers.unknown),
            "\(answers)"
        )
    }

    @Test func `keys that came in order are indexed once one of them is overwritten`() {
        let memtable = Memtable(capacity: 2 << 20)
        for sequence in UInt64(1)...3_000 { Self.put(1_000 + sequence, sequence: sequence, into: memtable) }
        #expect(memtable.index.byteCount == 0)
        Self.put(2_000, sequence: 3_001, into: memtable)
        #expect(memtable.index.byteCount > 0)
        let found = (UInt64(1)...3_000).map { Self.find(1_000 + $0, at: 3_000, in: memtable) }
        #expect(found == (UInt64(1)...3_000).map { $0 })
    }

    @Test func `a small memtable has no index, and that of a large one counts against the budget`() {
        let ledger = MemoryLedger()
        let memtable = Memtable(id: 1, capacity: 2 << 20, mark: TabletMark(), lastSequence: 0, ledger: ledger)
        for sequence in UInt64(1)...8_000 {
            Self.put(sequence &* 7919 % 10_000, sequence: sequence, into: memtable)
            memtable.chargeGrowth()
            if sequence == 200 { #expect(ledger.memtableBytes == memtable.used) }
        }
        // The index has allocated three hash tables, and each has a header of one 32-byte bucket.
        #expect(ledger.memtableBytes == memtable.used + (3 + 256 + 1_024 + 4_096) * 32)
    }

    @Test(.timeLimit(.minutes(30))) func `another thread finds each key as soon as it was written`() {
        let count: UInt64 = 30_000
        let memtable = Memtable(capacity: 8 << 20)
        let written = Atomic<UInt64>(0)
        let misses = Atomic<Int>(0)
        let done = DispatchSemaphore(value: 0)
        Thread {
            var last: UInt64 = 0
            while last < count {
                last = written.load(ordering: .acquiring)
                // The writer may be inserting the next key right now, but this read must not see it.
                let found = [last, last + 1].map { Self.find($0 &* 7919 % 100_003, at: last, in: memtable) }
                if last > 0, found != [last, nil] { misses.add(1, ordering: .relaxed) }
            }
            done.signal()
        }.start()
        for sequence in 1...count {
            Self.put(sequence &* 7919 % 100_003, sequence: sequence, into: memtable)
            written.store(sequence, ordering: .releasing)
        }
        done.wait()
        #expect(misses.load(ordering: .relaxed) == 0)
    }
}
