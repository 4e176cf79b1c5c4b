import Foundation
import KVSimulation
import Synchronization
import Testing

@testable import KVStorage

struct AnchorHintsTests {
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

    @Test func `a read finds the version of its moment, whether its hint is right, wrong or missing`() {
        let (memtable, random) = (Memtable(capacity: 2 << 20), SeededRandomness(seed: 4))
        var versions: [UInt64: [UInt64]] = [:]
        for sequence in UInt64(1)...12_000 {
            let number = random.next() % 8_000
            Self.put(number, sequence: sequence, into: memtable)
            versions[number, default: []].append(sequence)
        }
        var hints = (right: 0, wrong: 0, missing: 0)
        var prefetch = ReadPrefetch()
        for number in UInt64(0)..<9_000 {
            Self.key(number).withView { key in
                let guess = memtable.hints.guess(hash: hashKey(key))
                if guess == 0 {
                    hints.missing += 1
                } else if compareBytes(memtable.list.key(guess), key) == 0 {
                    hints.right += 1
                } else {
                    hints.wrong += 1
                }
                prefetch.add(key, in: memtable)
            }
            if number.isMultiple(of: 20) { prefetch.run() }
            for moment in [random.next() % 12_000, 12_000] {
                #expect(Self.find(number, at: moment, in: memtable) == versions[number]?.last { $0 <= moment })
            }
        }
        #expect(hints.right > 3_000 && hints.wrong > 100 && hints.missing > 100, "\(hints)")
    }

    @Test func `a small memtable has no hints, and those of a large one count against the budget`() {
        let ledger = MemoryLedger()
        let memtable = Memtable(id: 1, capacity: 2 << 20, mark: TabletMark(), lastSequence: 0, ledger: ledger)
        for sequence in UInt64(1)...8_000 {
            Self.put(sequence &* 7919 % 10_000, sequence: sequence, into: memtable)
            memtable.chargeGrowth()
            if sequence == 1_000 { #expect(ledger.memtableBytes == memtable.used) }
        }
        #expect(ledger.memtableBytes == memtable.used + (2 << 20) / 32)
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
