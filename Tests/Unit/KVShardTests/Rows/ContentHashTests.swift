import KVShard
import Testing

@Test func `the content hash depends on every byte, on lengths and on order`() {
    func hash(_ parts: [[UInt8]]) -> UInt64 {
        var hash = ContentHash()
        for part in parts { part.withUnsafeBytes { hash.add($0) } }
        return hash.value
    }
    let parts: [[[UInt8]]] = [
        [], [[]], [[0]], [[0, 0]], [[], []], [[1], [2]], [[2], [1]], [[1, 2]], [Array(repeating: 0, count: 8)],
        [Array(repeating: 0, count: 16)], [Array(repeating: 0, count: 8), Array(repeating: 0, count: 8)],
    ]
    #expect(Set(parts.map(hash)).count == parts.count)
    let long = (0..<100).map { UInt8($0) }
    var seen: Set<UInt64> = [hash([long])]
    for place in long.indices {
        var other = long
        other[place] ^= 0x80
        #expect(seen.insert(hash([other])).inserted)
    }
}

// Replicas of different releases compare their hashes, so this value must never change.
@Test func `the content hash of every length up to 40 keeps its released value`() {
    var hash = ContentHash()
    for count in UInt8(0)...40 { (0..<count).map { $0 + 1 }.withUnsafeBytes { hash.add($0) } }
    #expect(hash.value == 0xff1d_bb3d_e99f_340a)
}
