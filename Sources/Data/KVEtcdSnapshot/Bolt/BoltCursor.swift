/// Reads the elements of one bucket in order, and checks every page on the way.
///
/// Its work is bounded by the size of the file, whatever the bytes: it reads no more pages than the file has, and the
/// elements of a page may not overlap.
struct BoltCursor {
    struct Element {
        let key: ArraySlice<UInt8>
        let value: ArraySlice<UInt8>
        let isBucket: Bool
    }

    private struct Node {
        /// 0 for a page inside a bucket's value.
        let id: UInt64
        let bytes: [UInt8]
        let isLeaf: Bool
        let count: Int
        var index = 0
        /// The end of the bytes that the elements so far have used.
        var usedBytes: Int
    }

    /// A leaf of etcd has at most a few large values.
    private static let leafBytesMax = 256 << 20
    private static let branchBytesMax = 1 << 20
    private static let depthMax = 32

    private let file: SnapshotFile
    private let meta: BoltMeta
    private var path: [Node] = []
    private var pagesLeft: UInt64
    private var lastKey: ArraySlice<UInt8> = []

    /// Reads the list of buckets; the file must have `meta.pageCount` pages.
    init(_ file: SnapshotFile, _ meta: BoltMeta) throws {
        (self.file, self.meta, pagesLeft) = (file, meta, meta.pageCount)
        try descend(to: meta.root)
    }

    /// Reads the bucket that has this value in the list of buckets.
    init(_ file: SnapshotFile, _ meta: BoltMeta, bucket: [UInt8]) throws {
        (self.file, self.meta, pagesLeft) = (file, meta, meta.pageCount)
        guard bucket.count >= BoltFormat.bucketHeaderBytes else { throw Self.damage(0, "is cut short") }
        let root: UInt64 = bucket.number(at: 0)
        guard root == 0 else {
            try descend(to: root)
            return
        }
        path = [try Self.node(0, Array(bucket[BoltFormat.bucketHeaderBytes...]))]
    }

    mutating func next() throws -> Element? {
        while let top = path.indices.last {
            guard path[top].index < path[top].count else {
                path.removeLast()
                continue
            }
            let (node, start) = (path[top], BoltFormat.pageHeaderBytes + path[top].index * BoltFormat.elementBytes)
            path[top].index += 1
            guard node.isLeaf else {
                try descend(to: node.bytes.number(at: start + 8))
                continue
            }
            func field(_ index: Int) -> Int { Int(node.bytes.number(at: start + 4 * index) as UInt32) }
            let keyStart = start + field(1)
            let valueStart = keyStart + field(2)
            let end = valueStart + field(3)
            guard keyStart >= node.usedBytes, end <= node.bytes.count else {
                throw Self.damage(node.id, "has an element outside its space")
            }
            let key = node.bytes[keyStart..<valueStart]
            guard lastKey.lexicographicallyPrecedes(key) else { throw Self.damage(node.id, "has a key out of order") }
            (path[top].usedBytes, lastKey) = (end, key)
            let isBucket = UInt32(field(0)) & BoltFormat.bucketFlag != 0
            return Element(key: key, value: node.bytes[valueStart..<end], isBucket: isBucket)
        }
        return nil
    }

    private mutating func descend(to id: UInt64) throws {
        guard id >= BoltFormat.metaPageCount, id < meta.pageCount else {
            throw EtcdSnapshotError.damaged(
                "it refers to page \(id), but its data pages are 2 to \(meta.pageCount &- 1)"
            )
        }
        guard !path.contains(where: { $0.id == id }) else { throw Self.damage(id, "is part of a cycle") }
        guard path.count < Self.depthMax else { throw Self.damage(id, "is nested too deeply") }
        let offset = Int(id) * meta.pageBytes
        var bytes = try file.bytes(at: offset, count: meta.pageBytes)
        guard bytes.number(at: 0) == id else { throw Self.damage(id, "has the header of another page") }
        let pages = 1 + UInt64(bytes.number(at: 12) as UInt32)
        guard pages <= meta.pageCount - id else { throw Self.damage(id, "continues beyond the last page") }
        guard pages <= pagesLeft else { throw Self.damage(id, "is in a tree that uses some pages twice") }
        pagesLeft -= pages
        let (size, isLeaf) = (Int(pages) * meta.pageBytes, bytes.number(at: 8) == BoltFormat.PageKind.leaf.rawValue)
        guard size <= (isLeaf ? Self.leafBytesMax : Self.branchBytesMax) else {
            throw Self.damage(id, "claims to have \(size) bytes")
        }
        if pages > 1 { bytes = try file.bytes(at: offset, count: size) }
        path.append(try Self.node(id, bytes))
    }

    private static func node(_ id: UInt64, _ bytes: [UInt8]) throws -> Node {
        guard bytes.count >= BoltFormat.pageHeaderBytes else { throw damage(id, "is cut short") }
        let (kind, count) = (BoltFormat.PageKind(rawValue: bytes.number(at: 8)), Int(bytes.number(at: 10) as UInt16))
        guard kind == .leaf || (kind == .branch && count > 0 && id != 0) else {
            throw damage(id, "is neither a leaf nor a branch with children")
        }
        let usedBytes = BoltFormat.pageHeaderBytes + count * BoltFormat.elementBytes
        guard usedBytes <= bytes.count else { throw damage(id, "has more elements than fit into it") }
        return Node(id: id, bytes: bytes, isLeaf: kind == .leaf, count: count, usedBytes: usedBytes)
    }

    private static func damage(_ page: UInt64, _ what: String) -> EtcdSnapshotError {
        .damaged("\(page == 0 ? "an inline bucket" : "page \(page)") \(what)")
    }
}
