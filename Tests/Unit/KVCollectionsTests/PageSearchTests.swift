import Testing

@testable import KVCollections

@Suite struct PageSearchTests {
    /// The keys share prefixes of many lengths, and a few need two bytes for their length.
    private func makeKeys(seed: UInt64) -> [[UInt8]] {
        var random = SeededGenerator(state: seed)
        let keys = (0..<80).map { _ -> [UInt8] in
            let prefix = [UInt8](repeating: 1, count: random.below(20) == 0 ? 130 : random.below(18))
            return prefix + (0..<random.below(4)).map { _ in UInt8(random.below(3)) }
        }
        return Set(keys).sorted { $0.lexicographicallyPrecedes($1) }
    }

    @Test func `bytes compare in lexicographic order`() {
        let keys = makeKeys(seed: 1)
        for (first, a) in keys.enumerated() {
            let signs = keys.map { a[...].compared(to: $0[...]).signum() }
            #expect(signs == keys.indices.map { (first - $0).signum() })
        }
    }

    @Test(arguments: [false, true])
    func `a search stops at the first key above its bound`(isBranch: Bool) throws {
        let keys = makeKeys(seed: 2)
        var (page, starts) = (Page(), [0])
        for key in keys {
            page.replace(page.size..<page.size, key: key[...], value: Bytes(repeating: 0, count: key.count % 4))
            starts.append(page.size)
        }
        for bound in keys + makeKeys(seed: 3) {
            let index = keys.firstIndex { bound.lexicographicallyPrecedes($0) } ?? keys.count
            let found = try bound.withUnsafeBytes { try page.seek(above: $0, orEqual: false, isBranch: isBranch) }
            #expect([found.index, found.start, found.previous] == [index, starts[index], starts[max(0, index - 1)]])
        }
    }

    @Test func `bookmarks do not change which child a search finds, even after cells have moved`() throws {
        let keys = makeKeys(seed: 4)
        var (branch, random) = (Page(), SeededGenerator(state: 5))
        for (index, key) in keys.enumerated() {
            key.withUnsafeBytes {
                CountedTree.Child(number: UInt64(index), count: 1).append(to: &branch, separator: $0)
            }
        }
        for bound in (keys + makeKeys(seed: 6)).shuffled(using: &random) {
            let step = try bound.withUnsafeBytes { try CountedTree.descend(in: branch, to: .element($0)) }
            #expect(step.child.number == UInt64(keys.lastIndex { !bound.lexicographicallyPrecedes($0) } ?? 0))
            branch.bookmarks.add(step.cell)
            // A count of 200 takes one byte more than a count of 1.
            if random.below(10) == 0 { branch.replaceLastNumber(of: step.cell, UInt64(step.child.count), with: 200) }
            #expect(try CountedTree.descend(in: branch, to: .end).child.number == UInt64(keys.count - 1))
        }
    }
}
