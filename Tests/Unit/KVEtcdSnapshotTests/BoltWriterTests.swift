import KVEtcd
import Testing

@testable import KVEtcdSnapshot

struct BoltWriterTests {
    /// Checks the rules of bbolt's own integrity check on a tree, and returns its pages, first key and height.
    private func walk(_ id: Int, in file: [UInt8]) throws -> (pages: [Int], firstKey: [UInt8], height: Int) {
        func number(_ offset: Int, _ size: Int) -> Int {
            file[(id * 1_024 + offset)...].prefix(size).reversed().reduce(0) { $0 << 8 | Int($1) }
        }
        func key(ofElement start: Int, field: Int) -> [UInt8] {
            Array(file[(id * 1_024 + start + number(start + field, 4))...].prefix(number(start + field + 4, 4)))
        }
        var (pages, heights) = (Array(id...id + number(12, 4)), Set<Int>())
        try #require(number(0, 8) == id)
        guard number(8, 2) == 1 else { return (pages, key(ofElement: 16, field: 4), 1) }
        try #require(number(10, 2) >= 2 && pages.count == 1)
        for start in stride(from: 16, through: 16 * number(10, 2), by: 16) {
            let child = try walk(number(start + 8, 8), in: file)
            try #require(child.firstKey == key(ofElement: start, field: 0))
            pages += child.pages
            heights.insert(child.height)
        }
        try #require(heights.count == 1)
        return (pages, key(ofElement: 16, field: 0), 1 + (heights.first ?? 0))
    }

    private func elements(_ count: Int, valueBytes: Int) -> [(key: [UInt8], value: [UInt8])] {
        let value = [UInt8](repeating: 7, count: valueBytes)
        return (0..<count).map { (EtcdSnapshotFormat.key(of: EtcdPlace(Int64($0)), isDeletion: true), value) }
    }

    /// Each value fills a leaf, and a branch has 28 children.
    @Test(arguments: [(0, 1), (1, 1), (2, 2), (28, 2), (29, 2), (30, 3), (57, 3), (58, 3), (813, 3), (814, 4)])
    func `a tree is balanced, uses every page once, and has no branch with one child`(leaves: Int, height: Int) throws {
        let file = database(["key": elements(leaves, valueBytes: 950)])
        // The bucket's root is its last page, and only the list of buckets follows it.
        let root = file.count / 1_024 - 2
        let tree = try walk(root, in: file)
        #expect(tree.pages.sorted() == Array(3...root))
        #expect(tree.height == height)
    }

    @Test(arguments: [0, 300, 490, 1_000, 1_500, 9_000])
    func `at most an eighth of the leaves is padding`(valueBytes: Int) {
        let (size, content) = (database(["key": elements(500, valueBytes: valueBytes)]).count, 500 * (34 + valueBytes))
        // Headers and branches take a twentieth, and a few pages are fixed.
        #expect(size <= content * 8 / 7 * 21 / 20 + 6 * 1_024)
    }
}
