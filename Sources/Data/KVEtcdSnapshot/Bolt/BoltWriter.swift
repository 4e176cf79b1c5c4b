import KVBase

/// Lays out the buckets of a bbolt database in one pass, and holds only one page for each level of a tree.
///
/// A page is appended to `output` as soon as it is full, so children precede their parents. The meta pages must come
/// first but describe the end, so the caller needs an earlier pass to learn them.
struct BoltWriter {
    private struct Child {
        let firstKey: [UInt8]
        let page: UInt64
    }

    /// The pages that the caller has not taken yet.
    var output: [UInt8] = []
    private let pageBytes: Int
    /// The children of a full branch; a page has room for one more, which the last branch of a level may need.
    private let childrenMax: Int
    private var pageCount = BoltFormat.freeListPage + 1
    private var elements: [(flags: UInt32, keyBytes: Int, valueBytes: Int)] = []
    /// The keys and values of `elements`.
    private var content: [UInt8] = []
    /// The pages that have no parent yet, by level; leaves come first.
    private var levels: [[Child]] = []
    private var buckets: [(name: String, root: UInt64)] = []

    /// Branches fit into one page if no key is longer than `keyBytesMax`.
    init(pageBytes: Int, keyBytesMax: Int) {
        self.pageBytes = pageBytes
        childrenMax = (pageBytes - BoltFormat.pageHeaderBytes) / (BoltFormat.elementBytes + keyBytesMax) - 1
        precondition(childrenMax >= 2, "keys of \(keyBytesMax) bytes are too long for a branch")
    }

    /// The pages that precede those of the writer: both meta pages, and an empty list of free pages.
    static func firstPages(_ meta: BoltMeta) -> [UInt8] {
        var (newer, freeList) = (meta, [UInt8]())
        newer.transaction += 1
        freeList.appendPageHeader(id: BoltFormat.freeListPage, .freeList)
        freeList += repeatElement(0, count: meta.pageBytes - freeList.count)
        return meta.page(id: 0) + newer.page(id: 1) + freeList
    }

    /// Adds an element to the current bucket; keys must ascend.
    mutating func add(_ key: [UInt8], _ value: [UInt8], flags: UInt32 = 0) {
        let used = BoltFormat.pageHeaderBytes + elements.count * BoltFormat.elementBytes + content.count
        let room = -used & (pageBytes - 1)
        // A leaf grows by further pages while ending it would waste over an eighth of its space. Otherwise, values of
        // just over half a page would double the file's size, which counts towards etcd's quota.
        if BoltFormat.elementBytes + key.count + value.count > room, 8 * room <= used + room { endLeaf() }
        elements.append((flags, key.count, value.count))
        content += key
        content += value
    }

    /// Ends the current bucket, which may be empty.
    mutating func endBucket(named name: String) { buckets.append((name, endTree())) }

    /// Adds the list of buckets, and returns the description of the whole database.
    mutating func finish() -> BoltMeta {
        for (name, root) in buckets.ordered(by: { $0.name < $1.name }) {
            var header: [UInt8] = []
            for field in [root, 0] { header.append(littleEndian: field) }
            add(Array(name.utf8), header, flags: BoltFormat.bucketFlag)
        }
        let root = endTree()
        return BoltMeta(pageBytes: pageBytes, root: root, pageCount: pageCount)
    }

    private mutating func endTree() -> UInt64 {
        endLeaf()
        var level = 0
        while level < levels.count - 1 || levels[level].count > 1 {
            endBranch(of: levels[level].count, at: level)
            level += 1
        }
        defer { levels = [] }
        return levels[level][0].page
    }

    private mutating func endLeaf() {
        let page = beginPage(.leaf, count: elements.count, contentBytes: content.count)
        var distance = elements.count * BoltFormat.elementBytes
        for (flags, keyBytes, valueBytes) in elements {
            output.append(littleEndian: flags)
            output.append(littleEndian: UInt32(distance))
            output.append(littleEndian: UInt32(keyBytes))
            output.append(littleEndian: UInt32(valueBytes))
            distance += keyBytes + valueBytes - BoltFormat.elementBytes
        }
        output += content
        output += repeatElement(0, count: page.padding)
        let child = Child(firstKey: Array(content.prefix(elements.first?.keyBytes ?? 0)), page: page.id)
        elements.removeAll(keepingCapacity: true)
        content.removeAll(keepingCapacity: true)
        add(child, at: 0)
    }

    private mutating func add(_ child: Child, at level: Int) {
        if level == levels.count { levels.append([]) }
        levels[level].append(child)
        // Hold two children back for the next branch. bbolt panics if it rebalances the only child of a branch.
        if levels[level].count == childrenMax + 2 { endBranch(of: childrenMax, at: level) }
    }

    private mutating func endBranch(of count: Int, at level: Int) {
        let children = Array(levels[level].prefix(count))
        levels[level].removeFirst(count)
        let page = beginPage(.branch, count: count, contentBytes: children.reduce(0) { $0 + $1.firstKey.count })
        var distance = count * BoltFormat.elementBytes
        for child in children {
            output.append(littleEndian: UInt32(distance))
            output.append(littleEndian: UInt32(child.firstKey.count))
            output.append(littleEndian: child.page)
            distance += child.firstKey.count - BoltFormat.elementBytes
        }
        for child in children { output += child.firstKey }
        output += repeatElement(0, count: page.padding)
        add(Child(firstKey: children[0].firstKey, page: page.id), at: level + 1)
    }

    private mutating func beginPage(
        _ kind: BoltFormat.PageKind,
        count: Int,
        contentBytes: Int
    ) -> (id: UInt64, padding: Int) {
        let used = BoltFormat.pageHeaderBytes + count * BoltFormat.elementBytes + contentBytes
        let (id, pages) = (pageCount, (used + pageBytes - 1) / pageBytes)
        output.appendPageHeader(id: id, kind, count: count, furtherPages: pages - 1)
        pageCount += UInt64(pages)
        return (id, pages * pageBytes - used)
    }
}
