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
            number = UInt64(try reader.readCount())
            count = try reader.readCount()
        }

        @inline(__always)
        init(_ cell: Page.Cell, of branch: Page) throws {
            self = try branch.bytes.withUnsafeBytes { try Child(UnsafeRawBufferPointer(rebasing: $0[cell.value])) }
        }

        var encoded: Bytes {
            CellWriter.make(count: CellWriter.size(of: number) + CellWriter.size(of: UInt64(count))) { writer in
                writer.write(number)
                writer.write(UInt64(count))
            }[...]
        }
    }

    /// A place between two elements.
    enum Place {
        /// The position before the element with this rank, or the end of the sequence.
        case rank(Int)
        /// The position before the first element that is greater than or equal to these bytes.
        case element(Bytes)
    }

    let isOrdered: Bool
    var root = Page()
    var height = 0
    var count = 0

    init(isOrdered: Bool) { self.isOrdered = isOrdered }

    // MARK: Reading

    /// The number of elements that sort before `element`.
    func rank(of element: Bytes, _ space: PageSpace) throws -> Int {
        var (page, rank) = (root, 0)
        for _ in 0..<height {
            let step = try Self.step(in: page, to: .element(element))
            rank += step.skipped
            page = try space.node(step.child.number)
        }
        rank += try Self.locate(.element(element), inLeaf: page).index
        guard rank <= count else { throw DecodingError.inconsistent("a count that is too low") }
        return rank
    }

    func element(at rank: Int, _ space: PageSpace) throws -> Bytes {
        var (page, rank) = (root, rank)
        try space.workspace.spend(root.size)
        for _ in 0..<height {
            let step = try Self.step(in: page, to: .rank(rank))
            rank -= step.skipped
            page = try space.node(step.child.number)
        }
        guard let cell = try page.cell(index: rank) else { throw DecodingError.inconsistent("too few elements") }
        return page.key(of: cell)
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

    // MARK: Finding a place

    /// Finds the child of `branch` that contains `place`; `skipped` is the number of elements in earlier children.
    static func step(in branch: Page, to place: Place) throws -> (cell: Page.Cell, child: Child, skipped: Int) {
        var found: (cell: Page.Cell, child: Child, skipped: Int)?
        var before = 0
        // A local function for the lines that both cases share would move these two variables to the heap.
        switch place {
        case .rank(let rank):
            _ = try branch.first { cell, _, value in
                let child = try Child(value)
                (found, before) = ((cell, child, before), before + child.count)
                return before > rank
            }
        case .element(let element):
            _ = try element.withUnsafeBytes { element in
                try branch.first { cell, key, value in
                    if cell.start > 0, compare(key, element) > 0 { return true }
                    let child = try Child(value)
                    (found, before) = ((cell, child, before), before + child.count)
                    return false
                }
            }
        }
        guard let found else { throw DecodingError.inconsistent("an empty branch") }
        return found
    }

    /// Like `step`, but a search by `.element` does not add up the counts and returns 0 for `skipped`.
    static func descend(in branch: Page, to place: Place) throws -> (cell: Page.Cell, child: Child, skipped: Int) {
        switch place {
        case .rank: return try step(in: branch, to: place)
        case .element(let element):
            guard let first = try branch.cell(at: 0) else { throw DecodingError.inconsistent("an empty branch") }
            let start = try branch.seek(above: element, orEqual: false, from: first.end, isBranch: true).previous
            let cell = try branch.cell(at: start) ?? first
            return (cell, try Child(cell, of: branch), 0)
        }
    }

    /// The byte offset of a place in a leaf, and the number of elements before it.
    static func locate(_ place: Place, inLeaf leaf: Page) throws -> (offset: Int, index: Int) {
        switch place {
        case .rank(let rank): return (try leaf.cell(index: rank)?.start ?? leaf.size, rank)
        case .element(let element):
            let found = try leaf.seek(above: element, orEqual: true)
            return (found.start, found.index)
        }
    }
}
