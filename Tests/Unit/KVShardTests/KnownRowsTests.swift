import KVSimulation
import Testing

@testable import KVShard

@Suite struct `known rows` {
    /// A `KnownRows`, and a dictionary that gets the same changes; a key is a prefix of `bytes`, named by its length.
    private struct Pair {
        let bytes: UnsafeRawBufferPointer
        var rows = KnownRows()
        var versions: [Int: UInt64] = [:]
        var deferred: Set<Int> = []

        func key(_ length: Int) -> UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: bytes[..<length]) }

        mutating func change(_ length: Int, _ random: SeededRandomness) {
            let name = key(length)
            var row = KnownRow(version: random.next(), expiresAt: 0, bytes: 0..<0)
            switch random.below(3) {
            case 0:
                rows.add(name, startingAs: row)
                if versions[length] != nil { return }
            case 1:
                rows.set(name, to: row)
                deferred.remove(length)
            default:
                row.deferredCapacity = 0
                let position = rows.add(name)
                rows.setDeferred(row, at: position)
                deferred.insert(length)
            }
            versions[length] = row.version
        }

        mutating func takeDeferred() throws {
            while let (name, row) = rows.takeDeferred() {
                let wasDeferred = deferred.remove(name.count) != nil
                try #require(wasDeferred)
                #expect(row.version == versions[name.count])
            }
            #expect(deferred.isEmpty)
        }

        func compare(_ length: Int) throws {
            // Look up a copy of the key, so that equal addresses cannot hide a wrong comparison.
            let row: KnownRow? = Array(key(length)).withUnsafeBytes { rows[$0] }
            let isDeferred = row?.deferredCapacity != nil
            try #require(row?.version == versions[length])
            try #require(isDeferred == deferred.contains(length))
            try #require(rows.count == versions.count)
        }
    }

    @Test(arguments: 0..<8)
    func `match a dictionary, also after a return to a copy`(seed: Int) throws {
        let random = SeededRandomness(seed: UInt64(seed))
        let bytes = UnsafeMutableRawBufferPointer.allocate(byteCount: 200, alignment: 1)
        defer { bytes.deallocate() }
        for index in bytes.indices { bytes[index] = UInt8(random.below(2)) }
        var pair = Pair(bytes: UnsafeRawBufferPointer(bytes))
        // These sizes cover a search without an index, and an index that grows, is kept and is dropped.
        for keyCount in [4, 5, 200, 6, 40, 1] {
            var saved = pair
            for _ in 0..<300 {
                switch random.below(40) {
                case 0, 1, 2: saved = pair
                case 3: swap(&pair, &saved)
                case 4, 5: try pair.takeDeferred()
                default: pair.change(random.below(keyCount), random)
                }
                try pair.compare(random.below(keyCount))
            }
            for length in 0...keyCount { try pair.compare(length) }
            pair.rows.removeAll()
            pair.versions = [:]
            pair.deferred = []
            try saved.takeDeferred()
        }
    }
}
