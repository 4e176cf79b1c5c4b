import KVBase

// Every change edits one leaf, and then repairs the pages on the way back to the root.

extension CountedTree {
    /// The effect of an edit on its leaf.
    private struct Edit {
        /// The change in the number of elements.
        var growth: Int
        /// Where an element was added at either end of the leaf, the offset between it and the others.
        ///
        /// Splitting there leaves full pages behind if elements arrive in order.
        var cut: Int?
    }

    /// A page that is ready to be stored under a branch.
    private struct Piece {
        var separator: Bytes
        var page: Page
        var count: Int
    }

    mutating func insert(_ element: Bytes, at place: Place, _ space: inout PageSpace) throws {
        try edit(at: place, &space) { leaf, offset in
            let size = leaf.size
            leaf.replace(offset..<offset, key: element)
            return Edit(growth: 1, cut: offset == size ? size : offset == 0 ? leaf.size - size : nil)
        }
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
        try edit(at: .element(element), &space) { leaf, offset in
            guard let cell = try leaf.cell(at: offset), leaf.key(of: cell).compared(to: element) == 0 else {
                throw DecodingError.inconsistent("a member that its order lacks")
            }
            leaf.remove(cell.range)
            return Edit(growth: -1)
        }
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

    /// Splits a root that is too large, and replaces a root that has only one child by that child.
    mutating func settleRoot(_ space: inout PageSpace, cut: Int? = nil) throws {
        guard space.isSpread else { return }
        var cut = cut
        while root.size > Self.bytesMax(height, space) {
            let pieces = try split(root, height, cut: cut.take(), space)
            guard pieces.count > 1 else { break }
            root = try Self.store(pieces, reusing: [], &space)
            height += 1
        }
        if root.isEmpty { height = 0 }
        while height > 0, let only = try root.cell(at: 0), only.end == root.size {
            let number = try root.value(of: only).withUnsafeBytes(Child.init).number
            root = try space.node(number)
            try space.setNode(number, to: nil)
            height -= 1
        }
    }

    private mutating func edit(
        at place: Place,
        _ space: inout PageSpace,
        _ change: (inout Page, _ offset: Int) throws -> Edit
    ) throws {
        var page = root
        try space.workspace.spend(page.size)
        let edit = try edit(&page, height, place, &space, change)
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
        var (cell, child, skipped) = try Self.step(in: page, to: place)
        var below = try space.node(child.number)
        let (sizeBefore, bytesMax) = (below.size, Self.bytesMax(height - 1, space))
        let placeBelow = if case .rank(let rank) = place { Place.rank(rank - skipped) } else { place }
        let edit = try edit(&below, height - 1, placeBelow, &space, change)
        child.count += edit.growth
        guard child.count >= 0 else { throw DecodingError.inconsistent("a count that is too low") }
        if below.isEmpty {
            try space.setNode(child.number, to: nil)
            page.remove(cell.range)
        } else if below.size > bytesMax {
            var pieces = try split(below, height - 1, cut: height == 1 ? edit.cut : nil, space)
            pieces[0].separator = page.key(of: cell)
            page.replace(cell.range, cells: try Self.store(pieces, reusing: [child.number], &space))
        } else {
            try space.setNode(child.number, to: below)
            page.replace(cell.range, key: page.key(of: cell), value: child.encoded)
            // Only at the moment of shrinking, or a small page would rewrite a huge neighbour with every change.
            if below.size < bytesMax / 4, sizeBefore >= bytesMax / 4 { try merge(&page, height, cell.start, &space) }
        }
        return edit
    }

    /// Joins the child whose cell starts at `offset` with a neighbour, and splits the result evenly if it is too large.
    private func merge(_ branch: inout Page, _ height: Int, _ offset: Int, _ space: inout PageSpace) throws {
        let cells = try branch.cells()
        guard cells.count > 1, let index = cells.firstIndex(where: { $0.start == offset }) else { return }
        let (left, right) = index > 0 ? (cells[index - 1], cells[index]) : (cells[0], cells[1])
        let numbers = try [left, right].map { try branch.value(of: $0).withUnsafeBytes(Child.init).number }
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
        let (cells, bytesMax) = (try page.cells(), Self.bytesMax(height, space))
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
            piece.count = try cells.reduce(0) { $0 + (try page.value(of: $1).withUnsafeBytes(Child.init).count) }
            piece.separator = page.key(of: first)
            piece.page.replace(0..<first.range.count, key: [], value: page.value(of: first))
        } else if isOrdered, let previous {
            // The shortest prefix that tells the two leaves apart.
            let shared = zip(page.key(of: previous), page.key(of: first)).prefix { $0 == $1 }.count
            piece.separator = page.key(of: first).prefix(shared + 1)
        }
        return piece
    }

    /// Stores pieces, and returns the cells that refer to them.
    private static func store(_ pieces: [Piece], reusing numbers: [UInt64], _ space: inout PageSpace) throws -> Page {
        var cells = Page()
        for (index, piece) in pieces.enumerated() {
            let number = index < numbers.count ? numbers[index] : try space.addNode(piece.page)
            if index < numbers.count { try space.setNode(number, to: piece.page) }
            cells.append(key: piece.separator, value: Child(number: number, count: piece.count).encoded)
        }
        return cells
    }

    private static func bytesMax(_ height: Int, _ space: PageSpace) -> Int {
        let limits = space.workspace.context.pageLimits
        return height == 0 ? limits.leafBytesMax : limits.branchBytesMax
    }
}
