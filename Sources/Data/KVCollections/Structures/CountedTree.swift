import KVBase

/// A sequence of elements in a B+ tree whose branches count the elements below them.
///
/// An element is found by its rank in logarithmic time. If the tree is *ordered*, an element is also found by its
/// bytes.
///
/// Invariants:
/// 1. All leaves are `height` steps below the root, and no page but the root is empty.
/// 2. A leaf's cells have the elements as keys. A branch's cells have a `Child` as value.
/// 3. In an ordered tree, the key of a branch's cell is above all elements of earlier children,
///    and not above its own child's.
///    The key of a branch's first cell is never read.
/// 4. While the collection is packed, the root is the only leaf, whatever its size.
struct CountedTree {
    /// A branch's reference to a page below it.
    struct Child {
        var number: UInt64
        var count: Int

        init(number: UInt64, count: Int) {
            self.number = number
            self.count = count
        }

        @inline(__always)
        init(_ bytes: UnsafeRawBufferPointer) throws {
            var reader = CellReader(bytes)
            number = UInt64(truncatingIfNeeded: try reader.readCount())
            count = try reader.readCount()
        }

        @inline(__always)
        init(_ cell: Page.Cell, of branch: Page) throws {
            self = try branch.bytes.withUnsafeBytes { try Child(CellReader($0).view(cell.value)) }
        }

        /// Adds a cell for this child to the end of a branch.
        func append(to branch: inout Page, separator: BytesView) {
            CellWriter.lend(count: CellWriter.size(of: number) + CellWriter.size(of: UInt64(count))) { writer in
                writer.write(number)
                writer.write(UInt64(count))
            } to: {
                branch.replace(branch.size..<branch.size, key: separator, value: $0)
            }
        }
    }

    /// A place between two elements.
    enum Place {
        /// The position before the element with this rank, or the end of the sequence.
        case rank(Int)
        /// The position before the first element that is greater than or equal to these bytes.
        case element(BytesView)
        /// The position after the last element, which is found without reading keys or counts.
        case end
    }

    /// The way from a branch to one of its children.
    struct Step {
        let cell: Page.Cell
        let child: Child
        /// The number of elements in earlier children.
        var skipped = 0
    }

    let isOrdered: Bool
    var root = Page()
    var height = 0
    var count = 0

    init(isOrdered: Bool) { self.isOrdered = isOrdered }

    // MARK: Reading

    /// The number of elements that sort before `element`.
    func rank(of element: Bytes, _ space: PageSpace) throws -> Int {
        try element.withUnsafeBytes { try rank(of: $0, space) }
    }

    private func rank(of element: BytesView, _ space: PageSpace) throws -> Int {
        var (page, rank) = (root, 0)
        for _ in 0..<height {
            let step = try Self.step(in: page, toElement: element)
            rank += step.skipped
            page = try space.node(step.child.number)
        }
        rank += try page.seek(above: element, orEqual: true).index
        guard rank <= count else { throw DecodingError.inconsistent("a count that is too low") }
        return rank
    }

    func element(at rank: Int, _ space: PageSpace) throws -> Bytes {
        var (page, rank) = (root, rank)
        try space.workspace.spend(root.size)
        for _ in 0..<height {
            let step = try Self.step(in: page, toRank: rank)
            rank -= step.skipped
            page = try space.node(step.child.number)
        }
        guard let cell = try page.cell(index: rank) else { throw DecodingError.inconsistent("too few elements") }
        return page.key(of: cell)
    }

    /// The first element that is not below `bound`, among those in the leaf that would hold `bound`.
    func element(near bound: BytesView, _ space: PageSpace) throws -> Bytes? {
        var page = root
        try space.workspace.spend(page.size)
        for _ in 0..<height { page = try space.node(Self.descend(in: page, to: .element(bound)).child.number) }
        return try page.cell(at: Self.offset(of: .element(bound), inLeaf: page)).map(page.key(of:))
    }

    /// Visits the elements in a range of ranks while `body` returns true.
    func visit(
        _ ranks: Range<Int>,
        isReversed: Bool = false,
        _ space: PageSpace,
        _ body: (Bytes) throws -> Bool
    ) throws {
        guard !ranks.isEmpty else { return }
        _ = try visit(root, height, ranks, isReversed, space) { try body($0.bytes[$1]) }
    }

    /// Like `visit`, but passes raw buffer pointers, which avoids the reference counting of array slices.
    func visitViews(
        _ ranks: Range<Int>,
        isReversed: Bool,
        _ space: PageSpace,
        _ body: (UnsafeRawBufferPointer) throws -> Bool
    ) throws {
        guard !ranks.isEmpty else { return }
        _ = try visit(root, height, ranks, isReversed, space) { leaf, element in
            try leaf.bytes.withUnsafeBytes { try body(UnsafeRawBufferPointer(rebasing: $0[element])) }
        }
    }

    private func visit(
        _ page: Page,
        _ height: Int,
        _ ranks: Range<Int>,
        _ isReversed: Bool,
        _ space: PageSpace,
        _ body: (_ leaf: Page, _ element: Range<Int>) throws -> Bool
    ) throws -> Bool {
        var parts: [(key: Range<Int>, number: UInt64, first: Int)] = []
        var first = 0
        parts.reserveCapacity(min(ranks.count, 32))
        _ = try page.first { cell, _, value in
            let child = height == 0 ? Child(number: 0, count: 1) : try Child(value)
            if first + child.count > ranks.lowerBound { parts.append((cell.key, child.number, first)) }
            first += child.count
            return first >= ranks.upperBound
        }
        if isReversed { parts.reverse() }
        for part in parts {
            if height == 0 {
                guard try body(page, part.key) else { return false }
            } else {
                let below = ranks.lowerBound - part.first..<ranks.upperBound - part.first
                guard try visit(space.node(part.number), height - 1, below, isReversed, space, body) else {
                    return false
                }
            }
        }
        return true
    }

    /// Passes the numbers of the pages below a branch to `body` while it returns true; no leaf is read.
    @discardableResult
    static func visitPages(
        below branch: Page,
        _ height: Int,
        _ space: PageSpace,
        _ body: (UInt64) throws -> Bool
    ) throws -> Bool {
        for cell in height > 0 ? try branch.cells() : [] {
            let number = try Child(cell, of: branch).number
            // Read the child first, because `body` may delete it.
            let child = height > 1 ? try space.node(number) : Page()
            guard try body(number), try visitPages(below: child, height - 1, space, body) else { return false }
        }
        return true
    }

    /// The number of pages below the root, or `limit` if there are more.
    func pageCount(upTo limit: Int, _ space: PageSpace) throws -> Int {
        var count = 0
        try Self.visitPages(below: root, height, space) { _ in
            count += 1
            return count < limit
        }
        return min(count, limit)
    }

    // MARK: Finding a place

    private static func step(in branch: Page, toRank rank: Int) throws -> Step {
        var (found, before): (Step?, Int) = (nil, 0)
        _ = try branch.first { cell, _, value in
            let child = try Child(value)
            (found, before) = (Step(cell: cell, child: child, skipped: before), before + child.count)
            return before > rank
        }
        guard let found else { throw emptyBranch }
        return found
    }

    private static func step(in branch: Page, toElement element: BytesView) throws -> Step {
        var (found, before): (Step?, Int) = (nil, 0)
        _ = try branch.first { cell, key, value in
            if cell.start > 0, compare(key, element) > 0 { return true }
            let child = try Child(value)
            (found, before) = (Step(cell: cell, child: child, skipped: before), before + child.count)
            return false
        }
        guard let found else { throw emptyBranch }
        return found
    }

    /// Finds the child of `branch` that contains `place`; only a search by rank sets `skipped`.
    static func descend(in branch: Page, to place: Place) throws -> Step {
        let found: Page.Cell?
        switch place {
        case .rank(let rank): return try step(in: branch, toRank: rank)
        case .end: found = try branch.lastCell()
        case .element(let element):
            guard let first = try branch.lastBookmark(where: { branch.compareKey(of: $0, to: element) <= 0 }) else {
                throw emptyBranch
            }
            let start = try branch.seek(above: element, orEqual: false, from: first.end, isBranch: true).previous
            found = try branch.cell(at: max(start, first.start))
        }
        guard let found else { throw emptyBranch }
        return Step(cell: found, child: try Child(found, of: branch))
    }

    private static var emptyBranch: DecodingError { .inconsistent("an empty branch") }

    /// The byte offset of a place in a leaf.
    @inline(__always)
    static func offset(of place: Place, inLeaf leaf: Page) throws -> Int {
        switch place {
        case .rank(let rank): try rank == 0 ? 0 : leaf.cell(index: rank)?.start ?? leaf.size
        case .element(let element): try leaf.seek(above: element, orEqual: true).start
        case .end: leaf.size
        }
    }
}
