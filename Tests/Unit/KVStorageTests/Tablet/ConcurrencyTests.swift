import Foundation
import KVBase
import KVPosix
import Synchronization
import Testing

@testable import KVStorage

/// Runs concurrent readers, a writer, flushes and compactions on real threads and a real disk.
struct ConcurrencyTests {
    @Test(.timeLimit(.minutes(30)), arguments: [false, true])
    func `readers see whole batches while writes, flushes and compactions go on`(overwritesInPlace: Bool) throws {
        let directory = NSTemporaryDirectory() + "kv-storage-\(UInt64.random(in: 0 ... .max))"
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let pool = ThreadWorkerPool(name: "storage", count: 2)
        var options = TabletOptions(
            fileSystem: PosixFileSystem(),
            directory: directory + "/t",
            workers: pool,
            clock: PosixClock(),
            randomness: SystemRandomness(),
            shared: SharedResources(blockCacheBytes: 128 << 10, tablesOpenMax: 4)
        )
        options.memtableBytes = 16 << 10
        options.sealedHardMax = 100
        options.blockBytes = 512
        options.tableBytes = 16 << 10
        options.baseLevelBytes = 64 << 10
        options.levelMultiplier = 3
        if overwritesInPlace { options.rewrittenPrefix = key(0, 0)[0] }
        let tablet = try Tablet.create(options)
        let isDone = Atomic<Bool>(false)
        let reads = Atomic<Int>(0)
        let failures = Mutex<[String]>([])
        let keyCount = 200

        // Every batch writes the same number to both keys of a pair. If a reader sees two different numbers, it has
        // seen half of a batch.
        @Sendable func check(_ tablet: Tablet, _ round: Int) throws {
            let number = UInt64(round &* 7919 % keyCount)
            let snapshot = tablet.snapshot()
            let a = try tablet.get(key(number, 0), at: snapshot)
            let b = try tablet.get(key(number, 1), at: snapshot)
            if a != b {
                failures.withLock { $0.append("pair \(number): \(String(describing: a)), \(String(describing: b))") }
            }
            if round % 16 == 0 {
                let iterator = try tablet.makeIterator(upper: key(40, 0))
                try iterator.seekToFirst()
                var seen: [[UInt8]: [UInt8]] = [:]
                while iterator.isValid {
                    seen[[UInt8](iterator.key)] = [UInt8](iterator.value)
                    try iterator.next()
                }
                for pair in 0..<UInt64(40) where seen[key(pair, 0)] != seen[key(pair, 1)] {
                    failures.withLock { $0.append("scan of pair \(pair)") }
                }
            }
        }

        let group = DispatchGroup()
        for reader in 0..<2 {
            let thread = Thread {
                var round = reader
                while !isDone.load(ordering: .acquiring) {
                    do { try check(tablet, round) } catch { failures.withLock { $0.append("\(error)") } }
                    reads.add(1, ordering: .relaxed)
                    round += 1
                }
                group.leave()
            }
            group.enter()
            thread.start()
        }
        var batch = WriteBatch()
        for index in UInt64(1)...6000 {
            // On a busy machine, the writer could otherwise finish before a reader has run.
            while reads.load(ordering: .relaxed) < index / 100 { Thread.sleep(forTimeInterval: 0.001) }
            batch.removeAll()
            let number = index &* 31 % UInt64(keyCount)
            let value = withUnsafeBytes(of: index) { [UInt8]($0) } + [UInt8](repeating: 1, count: Int(index % 50))
            batch.put(key(number, 0), value)
            batch.put(key(number, 1), value)
            if index % 97 == 0 { batch.deleteRange(key(number, 0), key(number, 2)) }
            while true {
                do throws(StorageError) {
                    try tablet.write(batch, mark: TabletMark(appliedIndex: index))
                    break
                } catch {
                    guard error == .memtablesFull else { throw error }
                    // In a server, backpressure would have stopped the writes earlier.
                    tablet.maintain()
                }
            }
        }
        isDone.store(true, ordering: .releasing)
        group.wait()
        let done = DispatchSemaphore(value: 0)
        tablet.forceFlush { _ in done.signal() }
        done.wait()
        #expect(failures.withLock { $0 } == [])
        #expect(reads.load(ordering: .relaxed) > 0)
        #expect(tablet.statistics.flushes > 3)
        #expect(tablet.statistics.compactions > 0)
        #expect(tablet.durableMark.appliedIndex == 6000)
        tablet.close { done.signal() }
        done.wait()

        let again = try Tablet.open(options)
        #expect(again.mark.appliedIndex == 6000)
        for round in 0..<keyCount { try check(again, round) }
        #expect(failures.withLock { $0 } == [])
        again.close { done.signal() }
        done.wait()
        pool.stop()
    }
}

/// Tests readers that search a memtable while a writer grows its tree and splits its nodes.
struct MemtableConcurrencyTests {
    private static func key(_ number: UInt64) -> [UInt8] { Array("key:\(number + 10_000_000)".utf8) }

    private static func number(_ list: KeyList, _ node: UInt32) -> UInt64? {
        node == 0
            ? nil : UInt64(String(decoding: list.key(node).array.dropFirst(4), as: UTF8.self)).map { $0 - 10_000_000 }
    }

    @Test(.timeLimit(.minutes(30)))
    func `a search beside a gap that is being filled finds the key behind the gap`() {
        let count: UInt64 = 50_000
        let memtable = Memtable(capacity: 32 << 20)
        var sequence: UInt64 = 0
        func insert(_ number: UInt64) {
            sequence += 1
            Self.key(number).withView { memtable.insert($0, EntryTag.make(sequence, WriteKind.put), $0) }
        }
        insert(count + 2)
        let isDone = Atomic<Bool>(false)
        let wrong = Atomic<Int>(0)
        let readers = ThreadWorkerPool(name: "readers", count: 1)
        readers.submit {
            let list = memtable.list
            while !isDone.load(ordering: .acquiring) {
                let at = Self.key(count + 1).withView { list.firstNotBefore($0, .max) }
                let upTo = Self.key(count + 2).withView { list.lastBefore($0, 0) }
                if Self.number(list, at) != count + 2 || Self.number(list, upTo) != count + 2 {
                    wrong.add(1, ordering: .relaxed)
                }
            }
        }
        for number in 0..<count { insert(number) }
        isDone.store(true, ordering: .releasing)
        readers.stop()
        #expect(wrong.load(ordering: .relaxed) == 0)
    }

    @Test(.timeLimit(.minutes(30)))
    func `a search is right beside all that was there when it began`() {
        let count: UInt64 = 40_000
        // Every 16th key exists from the start, which bounds the distance to any key's neighbour.
        let step: UInt64 = 16
        let memtable = Memtable(capacity: 16 << 20)
        let list = memtable.list
        var sequence: UInt64 = 0
        func insert(_ number: UInt64) {
            sequence += 1
            Self.key(number).withView { memtable.insert($0, EntryTag.make(sequence, WriteKind.put), $0) }
        }
        for number in stride(from: 0, through: count, by: Int(step)) { insert(number) }
        let written = Atomic<UInt64>(0)
        let failures = Mutex<[String]>([])
        let readers = ThreadWorkerPool(name: "readers", count: 2)
        @Sendable func scattered(_ position: UInt64) -> UInt64 { position &* 7919 % count }
        for reader in 0..<UInt64(2) {
            readers.submit {
                let list = memtable.list
                var random = reader + 1
                func fail(_ what: String) { failures.withLock { $0.append(what) } }
                while true {
                    let known = written.load(ordering: .acquiring)
                    random = random &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
                    let wanted = (random >> 33) % (count - 1) + 1
                    Self.key(wanted).withView { key in
                        let at = Self.number(list, list.firstNotBefore(key, .max)) ?? .max
                        if at < wanted || at >= wanted + step { fail("\(at) is first from \(wanted) on") }
                        let before = Self.number(list, list.lastBefore(key, .max)) ?? .max
                        if before >= wanted || before + step < wanted { fail("\(before) is last before \(wanted)") }
                    }
                    if known > 0 {
                        let number = scattered((random >> 20) % known)
                        let found = Self.key(number).withView { list.find($0, .max) }
                        if Self.number(list, found) != number { fail("\(number) is not found") }
                    }
                    if known == count { return }
                }
            }
        }
        for position in 0..<count {
            insert(scattered(position))
            written.store(position + 1, ordering: .releasing)
        }
        readers.stop()
        #expect(failures.withLock { $0 } == [])
        #expect(Self.number(list, list.last()) == count)
    }

    @Test(.timeLimit(.minutes(30)))
    func `a search is right while keys begin alike and when some come that do not`() {
        let count: UInt64 = 300
        let outliers = ["key:1", "b", "y"]
        let failures = Mutex<[String]>([])
        let readers = ThreadWorkerPool(name: "readers", count: 1)
        for round in 0..<UInt64(200) {
            let memtable = Memtable(capacity: 1 << 20)
            @Sendable func name(_ position: UInt64) -> [UInt8] {
                Array("key:0000000\(position &* 7919 % count + 1000)".utf8)
            }
            let written = Atomic<UInt64>(0)
            let begun = DispatchSemaphore(value: 0)
            readers.submit {
                begun.signal()
                let list = memtable.list
                func firstKey(from key: [UInt8]) -> [UInt8]? {
                    let node = key.withView { list.firstNotBefore($0, .max) }
                    return node == 0 ? nil : list.key(node).array
                }
                var known: UInt64 = 0
                while known < count + 3 {
                    known = written.load(ordering: .acquiring)
                    guard known > 0 else { continue }
                    let wanted = known == count + 1 ? Array("key:1".utf8) : name(known &* 31 % min(known, count))
                    if firstKey(from: wanted) != wanted { failures.withLock { $0.append("\(wanted) is not found") } }
                    // Seek before and after the keys that share the common prefix.
                    let low = firstKey(from: Array("a".utf8))
                    if low == nil || known > count + 1 && low != Array("b".utf8) {
                        failures.withLock { $0.append("\(low ?? []) is the first") }
                    }
                    let high = firstKey(from: Array("x".utf8))
                    if high != nil && high != Array("y".utf8) || known > count + 2 && high == nil {
                        failures.withLock { $0.append("\(high ?? []) is the last") }
                    }
                }
            }
            begun.wait()
            for position in 0..<count + 3 {
                let key = position < count ? name(position) : Array(outliers[Int(position - count)].utf8)
                key.withView { memtable.insert($0, EntryTag.make(position + 1, WriteKind.put), $0) }
                written.store(position + 1, ordering: .releasing)
            }
            #expect(!memtable.mayRelyOnCommon, "round \(round)")
        }
        readers.stop()
        #expect(failures.withLock { $0 } == [])
    }
}

private func key(_ number: UInt64, _ half: UInt8) -> [UInt8] {
    Array("pair".utf8) + withUnsafeBytes(of: number.bigEndian) { [UInt8]($0) } + [half]
}
