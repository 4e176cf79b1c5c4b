import KVBase
import KVRequests

/// Edits one leaf of a `CountedTree`, and then repairs the pages on the way back to the root.
struct TreeEditor {
    typealias Child = CountedTree.Child

    /// A change at one place of the tree.
    enum Change {
        case insert(BytesView)
        /// Overwrites the element after the place.
        case overwrite(BytesView)
        /// Removes the element after the place, which must have these bytes.
        case remove(BytesView)
        /// Removes this many elements, or fewer if the leaf ends first.
        case removeRun(Int)
        /// Like `removeRun`, but removes a whole subtree if one starts at the place and has at most this many elements.
        case dropRun(Int)
        /// Removes an element of an ordered tree, and inserts another one in its own place.
        ///
        /// Only pages up to the common ancestor of the two leaves are rewritten.
        case replace(BytesView, with: BytesView)
    }

    /// The effect of an edit on the pages above its leaf.
    struct Edit {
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
    struct Piece {
        var separator: Bytes
        var page: Page
        var count: Int
    }

    let isOrdered: Bool

    // MARK: Changing a leaf

    /// Applies a change to the subtree of `page`, which is `height` steps above the leaves.
    func apply(
        _ change: Change,
        at place: CountedTree.Place,
        in page: inout Page,
        _ height: Int,
        _ space: inout PageSpace
    ) throws -> Edit {
        guard height > 0 else { return try Self.apply(change, at: place, inLeaf: &page) }
        let step = try CountedTree.descend(in: page, to: place)
        page.bookmarks.add(step.cell)
        if case .dropRun(let wanted) = change, case .rank(step.skipped) = place, step.child.count <= wanted {
            return try Self.drop(step, of: &page, height, space)
        }
        guard case .replace(let old, let new) = change, try !Self.covers(step.cell, of: page, new) else {
            return try apply(change, at: place, below: step, of: &page, height, &space)
        }
        _ = try apply(.remove(old), at: place, below: step, of: &page, height, &space)
        _ = try apply(.insert(new), at: .element(new), in: &page, height, &space)
        return Edit(growth: 0)
    }

    /// Deletes a child of a branch with all pages below it.
    @inline(never)
    private static func drop(
        _ step: CountedTree.Step,
        of branch: inout Page,
        _ height: Int,
        _ space: PageSpace
    ) throws -> Edit {
        guard step.child.count > 0 else { throw DecodingError.inconsistent("too few elements") }
        let child = height > 1 ? try space.node(step.child.number) : Page()
        try CountedTree.visitPages(below: child, height - 1, space) { number in
            try space.setNode(number, to: nil)
            return true
        }
        try space.setNode(step.child.number, to: nil)
        branch.remove(step.cell.range)
        return Edit(growth: -step.child.count)
    }

    /// Whether an element belongs to the child that a branch's cell refers to.
    private static func covers(_ cell: Page.Cell, of branch: Page, _ element: BytesView) throws -> Bool {
        guard cell.start == 0 || branch.compareKey(of: cell, to: element) <= 0 else { return false }
        guard let next = try branch.cell(at: cell.end) else { return true }
        return branch.compareKey(of: next, to: element) > 0
    }

    private static func apply(_ change: Change, at place: CountedTree.Place, inLeaf leaf: inout Page) throws -> Edit {
        let (offset, size) = (try CountedTree.offset(of: place, inLeaf: leaf), leaf.size)
        switch change {
        case .insert(let element):
            leaf.replace(offset..<offset, key: element)
            return Edit(growth: 1, cut: offset == size ? size : offset == 0 ? leaf.size - size : nil)
        case .overwrite(let element):
            guard let cell = try leaf.cell(at: offset) else { throw DecodingError.inconsistent("too few elements") }
            leaf.replace(cell.range, key: element)
            return Edit(growth: 0)
        case .remove(let element):
            guard let cell = try leaf.cell(at: offset), leaf.compareKey(of: cell, to: element) == 0 else {
                throw ServiceError.damagedCollection
            }
            leaf.remove(cell.range)
            return Edit(growth: -1)
        case .removeRun(let wanted), .dropRun(let wanted):
            var removed = 0
            let last = try leaf.first(from: offset) { _, _, _ in
                removed += 1
                return removed == wanted
            }
            guard removed > 0 else { throw DecodingError.inconsistent("too few elements") }
            leaf.remove(offset..<(last?.end ?? size))
            return Edit(growth: -removed)
        case .replace(let old, let new):
            _ = try apply(.remove(old), at: place, inLeaf: &leaf)
            _ = try apply(.insert(new), at: .element(new), inLeaf: &leaf)
            return Edit(growth: 0)
        }
    }

    // MARK: Repairing the branches

    /// Applies a change to a child of a branch, and then stores, splits, merges or removes that child.
    private func apply(
        _ change: Change,
        at place: CountedTree.Place,
        below step: CountedTree.Step,
        of branch: inout Page,
        _ height: Int,
        _ space: inout PageSpace
    ) throws -> Edit {
        let (workspace, cell, child) = (space.workspace, step.cell, step.child)
        let address = workspace.address(of: space.key(.node, child.number))
        // A leaf always changes, but a branch may stay unchanged.
        var below = try space.node(child.number, workspace.borrow(address, willChange: height == 1))
        below.bookmarks = workspace.bookmarks(at: address)
        let (sizeBefore, bytesMax) = (below.size, self.bytesMax(height - 1, space))
        let place = if case .rank(let rank) = place { CountedTree.Place.rank(rank - step.skipped) } else { place }
        var edit =
            try height == 1
            ? Self.apply(change, at: place, inLeaf: &below) : apply(change, at: place, in: &below, height - 1, &space)
        guard edit.changesPage else {
            try workspace.giveBack(below, to: address)
            return edit
        }
        let (size, count) = (below.size, child.count + edit.growth)
        guard count >= 0 else { throw DecodingError.inconsistent("a count that is too low") }
        guard size > 0, size <= bytesMax else {
            try removeOrSplit(below, at: step, of: &branch, height, cut: height == 1 ? edit.cut : nil, &space)
            return edit
        }
        let bookmarks = below.bookmarks
        try workspace.set(at: address, to: (consume below).bytes, bookmarks)
        if edit.growth != 0 { branch.replaceLastNumber(of: cell, UInt64(child.count), with: UInt64(count)) }
        // Merge only when the page first shrinks below the threshold. Otherwise every change to a small page could
        // rewrite a huge neighbour.
        let merges = size < bytesMax / 4 && sizeBefore >= bytesMax / 4
        if merges { try merge(&branch, height, cell.start, &space) }
        edit.changesPage = merges || edit.growth != 0
        return edit
    }

    /// Stores the new page of a child that has become empty or too large.
    @inline(never)
    private func removeOrSplit(
        _ page: Page,
        at step: CountedTree.Step,
        of branch: inout Page,
        _ height: Int,
        cut: Int?,
        _ space: inout PageSpace
    ) throws {
        guard !page.isEmpty else {
            try space.setNode(step.child.number, to: nil)
            return branch.remove(step.cell.range)
        }
        var pieces = try split(page, height - 1, cut: cut, space)
        pieces[0].separator = branch.key(of: step.cell)
        branch.replace(step.cell.range, cells: try Self.store(pieces, reusing: [step.child.number], &space))
    }

    /// Joins the child whose cell starts at `offset` with a neighbour, and splits the result evenly if it is too large.
    @inline(never)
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
    func split(_ page: Page, _ height: Int, cut: Int?, _ space: PageSpace) throws -> [Piece] {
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
    static func store(_ pieces: [Piece], reusing numbers: [UInt64], _ space: inout PageSpace) throws -> Page {
        var cells = Page()
        for (index, piece) in pieces.enumerated() {
            let number = index < numbers.count ? numbers[index] : try space.addNode(piece.page)
            if index < numbers.count { try space.setNode(number, to: piece.page) }
            piece.separator.withUnsafeBytes {
                Child(number: number, count: piece.count).append(to: &cells, separator: $0)
            }
        }
        return cells
    }

    @inline(__always)
    func bytesMax(_ height: Int, _ space: PageSpace) -> Int {
        let limits = space.workspace.context.pageLimits
        // Branches of unordered trees store no separator keys, so they need only half the size to hold as many
        // children.
        return height == 0 ? limits.leafBytesMax : isOrdered ? limits.branchBytesMax : limits.branchBytesMax / 2
    }
}
