import KVSimulation
import Testing

@testable import KVStorage

/// Compares `KeyList` with a sorted array of (key, tag) pairs.
struct KeyListTests {
    private struct Entry: Equatable {
        let key: [UInt8]
        let tag: UInt64
    }

    private static func filled(keys: UInt64, entries: UInt64, seed: UInt64) -> (Memtable, [Entry]) {
        let memtable = Memtable(capacity: 1 << 20)
        let random = SeededRandomness(seed: seed)
        var model: [Entry] = []
        for sequence in 1...entries {
            let key = Array("k\(random.next() % keys)".utf8)
            let tag = EntryTag.make(sequence, WriteKind.put)
            key.withView { memtable.insert($0, tag, $0) }
            model.append(Entry(key: key, tag: tag))
        }
        model.sort { $0.key == $1.key ? $0.tag > $1.tag : $0.key.lexicographicallyPrecedes($1.key) }
        return (memtable, model)
    }

    @Test func `a scan takes one step for each key, and two backwards, however many versions there are`() throws {
        let (memtable, model) = Self.filled(keys: 5, entries: 2_000, seed: 3)
        let (merge, limit) = (MergeCursor(memtables: [memtable], runs: []), EntryTag.seek(1_000))
        let versions = (0..<5).map { number in model.filter { $0.key == Array("k\(number)".utf8) }.map(\.tag) }
        var tags: [UInt64] = []
        try merge.seekToFirst()
        while merge.isValid {
            tags.append(merge.tag)
            try merge.skipOlderVersions()
        }
        #expect(tags == versions.map { $0[0] })
        tags = []
        try merge.seekToLast()
        while merge.isValid {
            tags.append(merge.tag)
            try merge.retreat(toVersionAtMost: limit)
        }
        #expect(
            tags == versions.reversed().flatMap { own in [own[own.count - 1]] + own.filter { $0 <= limit }.prefix(1) }
        )
    }

    private static func entry(_ list: KeyList, _ node: UInt32) -> Entry? {
        node == 0 ? nil : Entry(key: list.key(node).array, tag: list.tag(node))
    }

    @Test(arguments: [(1, 40), (3, 60), (50, 60), (400, 900)] as [(UInt64, UInt64)])
    func `entries come by key, newest version first, forward and back`(keys: UInt64, entries: UInt64) {
        let (memtable, model) = Self.filled(keys: keys, entries: entries, seed: keys)
        let list = memtable.list
        var forward: [Entry] = []
        var node = list.first()
        while let entry = Self.entry(list, node) {
            #expect(list.value(node).array == entry.key)
            forward.append(entry)
            node = list.entry(after: node)
        }
        #expect(forward == model)
        var backward: [Entry] = []
        node = list.last()
        while let entry = Self.entry(list, node) {
            backward.append(entry)
            node = list.entry(before: node)
        }
        #expect(backward == model.reversed())
    }

    @Test func `a search finds the first entry at or after, and the last before, any key and tag`() {
        let (memtable, model) = Self.filled(keys: 20, entries: 120, seed: 5)
        let list = memtable.list
        var probes = model.flatMap { [$0, Entry(key: $0.key, tag: $0.tag + 1), Entry(key: $0.key, tag: $0.tag - 1)] }
        for key in ["", "k", "k10x", "z"] {
            for tag in [0, 300, .max] as [UInt64] { probes.append(Entry(key: Array(key.utf8), tag: tag)) }
        }
        for probe in probes {
            let position =
                model.firstIndex {
                    $0.key == probe.key ? $0.tag <= probe.tag : probe.key.lexicographicallyPrecedes($0.key)
                } ?? model.count
            let (at, before) = probe.key.withView {
                (list.firstNotBefore($0, probe.tag), list.lastBefore($0, probe.tag))
            }
            let found = probe.key.withView { list.find($0, probe.tag) }
            let expected = position < model.count && model[position].key == probe.key ? model[position] : nil
            #expect(Self.entry(list, found) == expected)
            #expect(Self.entry(list, at) == (position < model.count ? model[position] : nil))
            #expect(Self.entry(list, before) == (position > 0 ? model[position - 1] : nil))
        }
    }

    @Test func `an empty list has no entries`() {
        let memtable = Memtable(capacity: 4096)
        #expect(memtable.list.first() == 0)
        #expect(memtable.list.last() == 0)
        let found = [UInt8(1)].withView { (memtable.list.firstNotBefore($0, .max), memtable.list.lastBefore($0, 0)) }
        #expect(found == (0, 0))
    }

    /// Key patterns.
    ///
    /// Some can be told apart by comparing eight bytes, and others need a full comparison.
    enum Shape: CaseIterable {
        case number
        case decimal
        case longPrefix
        case ofAnyLength
        /// Nearly all keys share a prefix.
        case withOutliers

        func key(_ number: UInt64) -> [UInt8] {
            let bytes = withUnsafeBytes(of: number.bigEndian) { [UInt8]($0) }
            return switch self {
            case .number: bytes
            case .decimal: Array("user:\(number + 1_000_000)".utf8)
            case .longPrefix: [UInt8](repeating: 7, count: 40) + bytes + [UInt8](repeating: 9, count: 9)
            case .withOutliers:
                Array((number % 997 == 500 ? "k\(number)" : number == 3100 ? "x" : "key:00\(number + 10_000)").utf8)
            // Use only the bytes 0 and 1, so that many keys are prefixes of other keys or end in zeros.
            case .ofAnyLength: (0..<(number % 20)).map { UInt8(truncatingIfNeeded: number >> (5 + $0)) & 1 }
            }
        }
    }

    /// The order in which keys are inserted.
    enum Arrival: CaseIterable {
        case up
        case down
        case scattered
        case upThenScattered

        func number(_ index: UInt64, of count: UInt64) -> UInt64 {
            switch self {
            case .up: index
            case .down: count - index
            case .scattered: index &* 7919 % count
            case .upThenScattered: index < count / 2 ? 2 * index : (index &* 7919 % count) | 1
            }
        }
    }

    @Test(arguments: Shape.allCases, Arrival.allCases)
    func `keys of any form that come in any order are found, as are their neighbours`(shape: Shape, arrival: Arrival) {
        let count: UInt64 = 4000
        let memtable = Memtable(capacity: 4 << 20)
        let list = memtable.list
        var keys: Set<[UInt8]> = []
        for index in 0..<count {
            let key = shape.key(arrival.number(index, of: count))
            key.withView { memtable.insert($0, EntryTag.make(index + 1, WriteKind.put), $0) }
            keys.insert(key)
        }
        let model = keys.sorted { compareKeys($0, $1) < 0 }
        var node = list.first()
        for (index, key) in model.enumerated() {
            let (at, before, found) = key.withView {
                (list.firstNotBefore($0, .max), list.lastBefore($0, .max), list.find($0, .max))
            }
            #expect(at != 0 && at == found && list.key(at).array == key)
            #expect(index == 0 ? before == 0 : before != 0 && list.key(before).array == model[index - 1])
            // Search for the key's immediate successor.
            let after = (key + [0]).withView { (list.firstNotBefore($0, .max), list.find($0, .max)) }
            let next = index + 1 < model.count ? model[index + 1] : nil
            #expect((after.0 == 0 ? nil : list.key(after.0).array) == next)
            #expect((after.1 == 0) == (next != key + [0]))
            #expect(list.key(node).array == key)
            while node != 0, list.key(node).array == key { node = list.entry(after: node) }
        }
        #expect(node == 0)
    }

    @Test(arguments: Shape.allCases, Arrival.allCases)
    func `what is said to fit fits, up to the last entry`(shape: Shape, arrival: Arrival) {
        for capacity in [4096, 5000, 40_000, 1 << 20] {
            let memtable = Memtable(capacity: capacity)
            var index: UInt64 = 0
            while true {
                let key = shape.key(arrival.number(index, of: 12_000))
                // An overrun would trap.
                guard memtable.fits(bytes: Memtable.worstCase(entries: 1, bytes: key.count)) else { break }
                index += 1
                key.withView { memtable.insert($0, EntryTag.make(index, WriteKind.put), ByteView($0.base, 0)) }
            }
            #expect(index > 5)
            #expect(memtable.used <= capacity)
        }
    }
}
