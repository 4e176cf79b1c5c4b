import KVBase
import KVRequests

// Every change edits one leaf, and then repairs the pages on the way back to the root.

extension CountedTree {
    /// The effect of an edit on the pages above its leaf.
    private struct Edit {
        /// The change in the number of elements.
        var growth: Int
        /// The preferred byte offset for splitting the leaf; set if an element was added at either end.
        ///
        /// Splitting off just the new element keeps pages full when elements are inserted in order.
        var cut: Int?
        /// Whether the edit changed the current page; if not, the pages above it need no update.
        var changesPage = true
    }

    /// A page that is ready to be stored under a branch.
    private struct Piece {
        var separator: Bytes
        var page: Page
        var count: Int
    }

    mutating func insert(_ element: Bytes, at place: Place, _ space: inout PageSpace) throws {
        try edit(at: place, &space) { Self.insert(element, into: &$0, at: $1) }
    }

    mutating func replace(at rank: Int, with element: Bytes, _ space: inout PageSpace) throws {
        try edit(at: .rank(rank), &space) { leaf, offset in
            guard let cell = try leaf.cell(at: offset) else { throw DecodingError.inconsistent("too few elements") }
            leaf.replace(cell.range, key: element)
            return Edit(growth: 0)
        }
    }

    /// Removes an element of an ordered tree.
    mutating func remove(_ element: Bytes, _ space: inout PageSpace) throws {
        try edit(at: .element(element), &space) { try Self.remove(element, from: &$0, at: $1) }
    }

    /// Replaces an element of an ordered tree.
    ///
    /// Only pages up to the common ancestor of the old and new leaves are rewritten.
    mutating func replace(_ old: Bytes, with new: Bytes, _ space: inout PageSpace) throws {
        var page = exchange(&root, with: Page())
        try space.workspace.spend(page.size)
        try finish(try replace(old, with: new, in: &page, height, &space), root: page, &space)
    }

    /// Removes a range of ranks, one leaf at a time.
    mutating func remove(_ ranks: Range<Int>, _ space: inout PageSpace) throws {
        let countAfter = count - ranks.count
        while count > countAfter {
            let wanted = count - countAfter
            try edit(at: .rank(ranks.lowerBound), &space) { leaf, offset in
                var removed = 0
                let last = try leaf.first(from: offset) { _, _, _ in
                    removed += 1
                    return removed == wanted
                }
                guard removed > 0 else { throw DecodingError.inconsistent("too few elements") }
                leaf.remove(offset..<(last?.end ?? leaf.size))
                return Edit(growth: -removed)
            }
        }
    }

    /// Splits the root if it is too large.
    ///
    /// If the root has only one child, that child becomes the root.
    mutating func settleRoot(_ space: inout PageSpace, cut: Int? = nil) throws {
        guard space.isSpread else { return }
        var cut = cut
        while root.size > bytesMax(height, space) {
            let pieces = try split(root, height, cut: cut.take(), space)
            guard pieces.count > 1 else { break }
            root = try Self.store(pieces, reusing: [], &space)
            height += 1
        }
        if root.isEmpty { height = 0 }
        while height > 0, let only = try root.cell(at: 0), only.end == root.size {
            let number = try Child(only, of: root).number
            root = try space.node(number)
            try space.setNode(number, to: nil)
            height -= 1
        }
    }

    private static func insert(_ element: Bytes, into leaf: inout Page, at offset: Int) -> Edit {
        let size = leaf.size
        leaf.replace(offset..<offset, key: element)
        return Edit(growth: 1, cut: offset == size ? size : offset == 0 ? leaf.size - size : nil)
    }

    private static func remove(_ element: Bytes, from leaf: inout Page, at offset: Int) throws -> Edit {
        guard let cell = try leaf.cell(at: offset), leaf.key(of: cell).compared(to: element) == 0 else {
            throw ServiceError.damagedCollection
        }
        leaf.remove(cell.range)
        return Edit(growth: -1)
    }

    private func replace(
        _ old: Bytes,
        with new: Bytes,
        in page: inout Page,
        _ height: Int,
        _ space: inout PageSpace
    ) throws -> Edit {
        if height > 0 {
            let (cell, child, _) = try Self.descend(in: page, to: .element(old))
            if try Self.descend(in: page, to: .element(new)).cell.start == cell.start {
                return try edit(child, at: cell, of: &page, height, &space) {
                    try replace(old, with: new, in: &$0, height - 1, &$1)
                }
            }
            _ = try edit(child, at: cell, of: &page, height, &space) { try remove(old, from: &$0, height - 1, &$1) }
        } else {
            _ = try remove(old, from: &page, height, &space)
        }
        _ = try edit(&page, height, .element(new), &space) { Self.insert(new, into: &$0, at: $1) }
        return Edit(growth: 0)
    }

    private func remove(_ element: Bytes, from page: inout Page, _ height: Int, _ space: inout PageSpace) throws -> Edit
    {
        try edit(&page, height, .element(element), &space) { try Self.remove(element, from: &$0, at: $1) }
    }

    private mutating func edit(
        at place: Place,
        _ space: inout PageSpace,
        _ change: (inout Page, _ offset: Int) throws -> Edit
    ) throws {
        var page = exchange(&root, with: Page())
        try space.workspace.spend(page.size)
        try finish(try edit(&page, height, place, &space, change), root: page, &space)
    }

    private mutating func finish(_ edit: Edit, root page: Page, _ space: inout PageSpace) throws {
        root = page
        count += edit.growth
        guard count >= 0 else { throw DecodingError.inconsistent("a count that is too low") }
        try settleRoot(&space, cut: height == 0 ? edit.cut : nil)
    }

    private func edit(
        _ page: inout Page,
        _ height: Int,
        _ place: Place,
        _ space: inout PageSpace,
        _ change: (inout Page, _ offset: Int) throws -> Edit
    ) throws -> Edit {
        guard height > 0 else { return try change(&page, Self.locate(place, inLeaf: page).offset) }
        let (cell, child, skipped) = try Self.descend(in: page, to: place)
        return try edit(child, at: cell, of: &page, height, &space) { below, space in
            guard case .rank(let rank) = place else { return try edit(&below, height - 1, place, &space, change) }
            return try edit(&below, height - 1, .rank(rank - skipped), &space, change)
        }
    }

    /// Applies the `change` closure to a child of a branch, and then stores, splits, merges or removes that child.
    private func edit(
        _ child: Child,
        at cell: Page.Cell,
        of branch: inout Page,
        _ height: Int,
        _ space: inout PageSpace,
        _ change: (inout Page, inout PageSpace) throws -> Edit
    ) throws -> Edit {
        var (below, isLent) = try space.borrowNode(child.number)
        // A leaf always changes, so drop the other references to its page, which allows editing the page in place. Do
        // not do that for a branch, which may stay unchanged.
        if height == 1, !isLent { space.workspace.release(space.key(.node, child.number)) }
        let (sizeBefore, bytesMax) = (below.size, self.bytesMax(height - 1, space))
        var edit = try change(&below, &space)
        guard edit.changesPage else {
            if isLent { try space.setNode(child.number, to: below) }
            return edit
        }
        guard child.count + edit.growth >= 0 else { throw DecodingError.inconsistent("a count that is too low") }
        if below.isEmpty {
            try space.setNode(child.number, to: nil)
            branch.remove(cell.range)
        } else if below.size > bytesMax {
            var pieces = try split(below, height - 1, cut: height == 1 ? edit.cut : nil, space)
            pieces[0].separator = branch.key(of: cell)
            branch.replace(cell.range, cells: try Self.store(pieces, reusing: [child.number], &space))
        } else {
            try space.setNode(child.number, to: below)
            if edit.growth != 0 { branch.replaceValue(of: cell, with: child.number, UInt64(child.count + edit.growth)) }
            // Merge only when the page first shrinks below the threshold. Otherwise every change to a small page could
            // rewrite a huge neighbour.
            let merges = below.size < bytesMax / 4 && sizeBefore >= bytesMax / 4
            if merges { try merge(&branch, height, cell.start, &space) }
            edit.changesPage = merges || edit.growth != 0
        }
        return edit
    }

    /// Joins the child whose cell starts at `offset` with a neighbour, and splits the result evenly if it is too large.
    private func merge(_ branch: inout Page, _ height: Int, _ offset: Int, _ space: inout PageSpace) throws {
        let cells = try branch.cells()
        guard cells.count > 1, let index = cells.firstIndex(where: { $0.start == offset }) else { return }
        let (left, right) = index > 0 ? (cells[index - 1], cells[index]) : (cells[0], cells[1])
        let numbers = try [left, right].map { try Child($0, of: branch).number }
        var (joined, second) = (try space.node(numbers[0]), try space.node(numbers[1]))
        if height > 1, let first = try second.cell(at: 0) {
            second.replace(first.range, key: branch.key(of: right), value: second.value(of: first))
        }
        joined.append(cells: second.bytes[...])
        var pieces = try split(joined, height - 1, cut: nil, space)
        pieces[0].separator = branch.key(of: left)
        if pieces.count == 1 { try space.setNode(numbers[1], to: nil) }
        branch.replace(left.start..<right.end, cells: try Self.store(pieces, reusing: numbers, &space))
    }

    /// Cuts a page into pieces of about equal size; a page that fits, or has too few cells, stays one piece.
    private func split(_ page: Page, _ height: Int, cut: Int?, _ space: PageSpace) throws -> [Piece] {
        let (cells, bytesMax) = (try page.cells(), self.bytesMax(height, space))
        let cellsMin = height == 0 ? 1 : 2
        let size = page.size / ((page.size + bytesMax - 1) / bytesMax)
        var pieces: [Piece] = []
        var first = 0
        for next in 1...cells.count {
            if next < cells.count {
                let isDue =
                    if let cut { cells[next].start == cut } else {
                        page.size > bytesMax
                            && cells[next].start - cells[first].start + cells[next].range.count / 2 > size
                    }
                guard isDue, next - first >= cellsMin, cells.count - next >= cellsMin else { continue }
            }
            pieces.append(try piece(of: page, height, cells[first..<next], after: first > 0 ? cells[first - 1] : nil))
            first = next
        }
        return pieces
    }

    private func piece(
        of page: Page,
        _ height: Int,
        _ cells: ArraySlice<Page.Cell>,
        after previous: Page.Cell?
    ) throws -> Piece {
        let (first, last) = (cells[cells.startIndex], cells[cells.endIndex - 1])
        var piece = Piece(separator: [], page: Page(Array(page.bytes[first.start..<last.end])), count: cells.count)
        if height > 0 {
            piece.count = try cells.reduce(0) { $0 + (try Child($1, of: page).count) }
            piece.separator = page.key(of: first)
            piece.page.replace(0..<first.range.count, key: [], value: page.value(of: first))
        } else if isOrdered, let previous {
            // As the separator, use the shortest prefix of this leaf's first key that sorts after the previous leaf's
            // last key.
            let difference = zip(previous.key, first.key).first { page.bytes[$0] != page.bytes[$1] }
            let shared = difference.map { $1 - first.key.lowerBound } ?? min(previous.key.count, first.key.count)
            piece.separator = page.key(of: first).prefix(shared + 1)
        }
        return piece
    }

    /// Stores each piece as a tree node, and returns the branch cells that point to those nodes.
    private static func store(_ pieces: [Piece], reusing numbers: [UInt64], _ space: inout PageSpace) throws -> Page {
        var cells = Page()
        for (index, piece) in pieces.enumerated() {
            let number = index < numbers.count ? numbers[index] : try space.addNode(piece.page)
            if index < numbers.count { try space.setNode(number, to: piece.page) }
            cells.append(key: piece.separator, value: Child(number: number, count: piece.count).encoded)
        }
        return cells
    }

    private func bytesMax(_ height: Int, _ space: PageSpace) -> Int {
        let limits = space.workspace.context.pageLimits
        // Branches of unordered trees store no separator keys, so they need only half the size to hold as many
        // children.
        return height == 0 ? limits.leafBytesMax : limits.branchBytesMax / (isOrdered ? 1 : 2)
    }
}
