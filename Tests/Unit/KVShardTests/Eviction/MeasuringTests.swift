import KVBase
import KVRequests
import KVSimulation
import Testing

@testable import KVShard

@Suite struct `measuring a cache` {
    private static let cache = Database.selectable[1]

    private func change(_ bench: EvictionBench, _ chance: inout SeededRandomness) throws {
        func key() -> [UInt8] {
            (chance.next() % 2 == 0 ? Database.first : Self.cache).stored("{t}\(chance.next() % 6)".utf8)
        }
        func words(_ count: Int, bytes: Int = 0) -> [[UInt8]] {
            (0..<count).map { _ in Array("\(chance.next() % 400)".utf8) + [UInt8](repeating: 48, count: bytes) }
        }
        try bench.applying.run { batch in
            for _ in 0..<1 + chance.next() % 3 {
                let name = key()
                switch chance.next() % 24 {
                case 0: name.withUnsafeBytes { batch.put($0, $0, tag: 0) }
                case 1, 2: name.withUnsafeBytes { batch.delete($0, tag: 0) }
                case 3...5: batch.collection(.sadd, [name] + words(150), tag: 0)
                case 6, 7: batch.collection(.srem, [name] + words(200), tag: 0)
                case 8...10: batch.collection(.rpush, [name] + words(60, bytes: 40), tag: 0)
                case 11: batch.collection(.lpop, [name, Array("50".utf8)], tag: 0)
                case 12, 13: batch.collection(.hset, [name] + words(6, bytes: 700), tag: 0)
                case 14, 15: batch.collection(.zadd, [name] + words(300), tag: 0)
                case 16, 17: batch.collection(.xadd, [name, Array("*".utf8)] + words(2, bytes: 1_500), tag: 0)
                case 18: batch.clear(DatabaseSet(Database(of: name)), Slot(key: name), tag: 0)
                case 19: name.withUnsafeBytes { batch.expire($0, .after(milliseconds: 1_000_000), tag: 0) }
                case let number:
                    let options: RenameOptions = number == 20 ? .keepsSource : []
                    name.withUnsafeBytes { name in
                        key().withUnsafeBytes { batch.rename(name, to: $0, options: options, tag: 0) }
                    }
                }
            }
        }
    }

    @Test(arguments: 1...6 as ClosedRange<UInt64>)
    func `a small cache is measured exactly, whatever is written while its keys are read`(seed: UInt64) throws {
        let bench = try EvictionBench()
        var chance = SeededRandomness(seed: seed)
        bench.rules[EvictionScope(Self.cache)] = EvictionRule(.allKeysLRU, bytesMax: 0)
        bench.workMax = 40
        for step in 1...120 {
            try change(bench, &chance)
            if chance.next() % 15 == 0 { bench.changeLeader() }
            if chance.next() % 2 == 0 { bench.step() }
            guard step % 10 == 0 else { continue }
            try #require(try bench.settle())
            let exact = try bench.storedBytes(in: Self.cache)
            try #require(bench.sizes[EvictionScope(Self.cache)]?.bytes == exact, "seed \(seed), step \(step)")
        }
    }

    @Test func `a sample of 512 rows follows 30,000 keys through overwrites and deletions`() throws {
        let bench = try EvictionBench(shardCount: 128)
        bench.rules[.general] = EvictionRule(.allKeysLRU, bytesMax: 0)
        let keys = (0..<30_000).map { "key-\($0)" }
        func error() throws -> Double {
            try bench.settle()
            return abs(Double(bench.sizes[.general]?.bytes ?? 0) / Double(try bench.storedBytes()) - 1)
        }
        // The standard error of 256 samples is 6 %.
        try bench.put(keys, bytes: 20)
        #expect(try error() < 0.2)
        try bench.put(Array(keys.prefix(10_000)), bytes: 200)
        #expect(try error() < 0.2)
        try bench.applying.run { batch in for key in keys.dropFirst(100) { batch.delete(key) } }
        #expect(try error() == 0)
    }

    @Test func `a version gives the time of its write to within a fraction of its age`() {
        var timeline = WriteTimeline(revision: 100, at: 1_000_000)
        // Revision 100 + n² is reached after n × 10 ms.
        for step in 1...20_000 as ClosedRange<UInt64> {
            timeline.note(revision: 100 + step * step, at: 1_000_000 + 10 * step)
        }
        for step in [1, 50, 5_000, 19_000, 19_990] as [UInt64] {
            let error = Int(timeline.time(of: 100 + step * step)) - Int(1_000_000 + 10 * step)
            #expect(abs(error) <= 10 * (20_000 - step) / 10)
        }
        #expect(timeline.time(of: 40) < timeline.time(of: 41) && timeline.time(of: 41) < 1_000_000)
    }
}
