import KVSimulation
import KVStorage
import KVTabletHarness
import Testing

/// Rows that the memtable overwrites in place.
struct RewritingTests {
    private static let prefix: UInt8 = 3

    private func makeHarness(_ seed: UInt64) throws -> TabletHarness {
        try TabletHarness(seed: seed) { ($0.rewrittenPrefix, $0.memtableBytes) = (Self.prefix, 16 << 10) }
    }

    private func put(_ value: [UInt8], at key: [UInt8], _ harness: TabletHarness) throws {
        try harness.write { batch, model in
            batch.put(key, value)
            model[key] = value
        }
    }

    private func rows(of iterator: TabletIterator, isReversed: Bool) throws -> [[UInt8]: [UInt8]] {
        var rows: [[UInt8]: [UInt8]] = [:]
        try isReversed ? iterator.seekToLast() : iterator.seekToFirst()
        while iterator.isValid {
            rows[Array(iterator.key)] = Array(iterator.value)
            try isReversed ? iterator.previous() : iterator.next()
        }
        return rows
    }

    @Test func `a value that fits takes no new memory, unless its key has another prefix`() throws {
        let harness = try makeHarness(1)
        try put(Array(repeating: 0, count: 100), at: [Self.prefix, 1], harness)
        let bytes = harness.tablet.activeMemtableBytes
        for count in [20, 150, 0, 120] { try put(Array(repeating: 7, count: count), at: [Self.prefix, 1], harness) }
        #expect(harness.tablet.activeMemtableBytes == bytes)
        #expect(try harness.tablet.get([Self.prefix, 1]) == Array(repeating: 7, count: 120))
        _ = harness.tablet.snapshot()
        try put([8], at: [Self.prefix, 1], harness)
        #expect(harness.tablet.activeMemtableBytes == bytes, "a snapshot that has ended keeps nothing")
        try put([1], at: [4, 1], harness)
        let withOther = harness.tablet.activeMemtableBytes
        try put([2], at: [4, 1], harness)
        #expect(harness.tablet.activeMemtableBytes > withOther)
    }

    @Test func `a row that is overwritten for ever is still flushed`() throws {
        let harness = try makeHarness(2)
        for round in 0..<1_000 {
            try put(Array(repeating: UInt8(round % 256), count: 500), at: [Self.prefix, 1], harness)
        }
        harness.run()
        #expect(harness.durable.index > 400)
    }

    @Test func `a memtable whose rows are often overwritten is followed by a larger one`() throws {
        let harness = try makeHarness(3)
        var bytesMax = 0
        for round in 0..<600 {
            try put(Array(repeating: 1, count: 300), at: [Self.prefix, UInt8(round / 3 % 70)], harness)
            bytesMax = max(bytesMax, harness.tablet.activeMemtableBytes)
        }
        harness.run()
        #expect((32 << 10..<48 << 10).contains(bytesMax) && harness.tablet.statistics.flushes == 1)
    }

    @Test func `right and wrong guesses of anchors lead to the same rows`() throws {
        let harness = try TabletHarness(seed: 4) { ($0.rewrittenPrefix, $0.memtableBytes) = (Self.prefix, 2 << 20) }
        for round in 0..<8 {
            try harness.write { batch, model in
                for number in 0..<3_000 {
                    let scattered = (number * 7_919 + round * 500) % 6_000
                    let key = [Self.prefix, UInt8(scattered >> 8), UInt8(scattered & 255)]
                    let value = key + Array(repeating: UInt8(round), count: 60)
                    batch.put(key, value)
                    model[key] = value
                }
            }
        }
        #expect(harness.tablet.activeMemtableBytes > 512 << 10)
        #expect(try rows(of: harness.tablet.makeIterator(), isReversed: false) == harness.model)
    }

    @Test(arguments: 1...12 as ClosedRange<UInt64>)
    func `snapshots and iterators keep their moment, and a crash leaves a prefix`(seed: UInt64) throws {
        let harness = try makeHarness(seed)
        let random = SeededRandomness(seed: seed)
        func below(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
        var snapshots: [(Snapshot, [[UInt8]: [UInt8]])] = []
        var iterators: [(TabletIterator, [[UInt8]: [UInt8]])] = []
        for round in 0..<400 {
            try harness.write { batch, model in
                for _ in 0...below(4) {
                    let key = [Self.prefix - UInt8(below(4) / 3), UInt8(below(12))]
                    switch below(20) {
                    case 0:
                        batch.delete(key)
                        model[key] = nil
                    case 1:
                        batch.deleteRange(key, [key[0], key[1] + 2])
                        (model[key], model[[key[0], key[1] + 1]]) = (nil, nil)
                    default:
                        let value = Array(repeating: UInt8(round % 256), count: below(200))
                        batch.put(key, value)
                        model[key] = value
                    }
                }
            }
            if below(25) == 0 { snapshots.append((harness.tablet.snapshot(), harness.model)) }
            if below(25) == 0 { iterators.append((try harness.tablet.makeIterator(), harness.model)) }
            if below(50) == 0 { harness.run() }
            for (key, value) in harness.model { try #require(try harness.tablet.get(key) == value) }
        }
        for (snapshot, model) in snapshots { iterators.append((try harness.tablet.makeIterator(snapshot), model)) }
        for (iterator, model) in iterators { #expect(try rows(of: iterator, isReversed: below(2) == 0) == model) }
        (snapshots, iterators) = ([], [])
        try harness.crash(.loseAll)
        #expect(try rows(of: harness.tablet.makeIterator(), isReversed: false) == harness.model)
    }
}
