import KVBase

extension CountedTree {
    private var editor: TreeEditor { TreeEditor(isOrdered: isOrdered) }

    /// Adds an element to an ordered tree.
    mutating func insert(_ element: BytesView, _ space: inout PageSpace) throws {
        try apply(.insert(element), at: .element(element), &space)
    }

    /// Adds an element at a rank; in an ordered tree, the element must belong there.
    mutating func insert(_ element: BytesView, at rank: Int, _ space: inout PageSpace) throws {
        try apply(.insert(element), at: rank == count ? .end : .rank(rank), &space)
    }

    mutating func replace(at rank: Int, with element: BytesView, _ space: inout PageSpace) throws {
        try apply(.overwrite(element), at: .rank(rank), &space)
    }

    /// Removes an element of an ordered tree.
    mutating func remove(_ element: Bytes, _ space: inout PageSpace) throws {
        try element.withUnsafeBytes { try apply(.remove($0), at: .element($0), &space) }
    }

    /// Replaces an element of an ordered tree.
    mutating func replace(_ old: BytesView, with new: BytesView, _ space: inout PageSpace) throws {
        try apply(.replace(old, with: new), at: .element(old), &space)
    }

    /// Removes a range of ranks, one leaf at a time.
    mutating func remove(_ ranks: Range<Int>, _ space: inout PageSpace) throws {
        let countAfter = count - ranks.count
        while count > countAfter { try apply(.removeRun(count - countAfter), at: .rank(ranks.lowerBound), &space) }
    }

    /// Removes a range of ranks, and reads only the leaves at its ends.
    mutating func drop(_ ranks: Range<Int>, _ space: inout PageSpace) throws {
        let countAfter = count - ranks.count
        while count > countAfter { try apply(.dropRun(count - countAfter), at: .rank(ranks.lowerBound), &space) }
    }

    /// Splits the root if it is too large.
    ///
    /// If the root has only one child, that child becomes the root.
    @inline(never)
    mutating func settleRoot(_ space: inout PageSpace, cut: Int? = nil) throws {
        guard space.isSpread else { return }
        var cut = cut
        while root.size > editor.bytesMax(height, space) {
            let pieces = try editor.split(root, height, cut: cut.take(), space)
            guard pieces.count > 1 else { break }
            root = try TreeEditor.store(pieces, reusing: [], &space)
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

    private mutating func apply(_ change: TreeEditor.Change, at place: Place, _ space: inout PageSpace) throws {
        try space.workspace.spend(root.size)
        let edit = try editor.apply(change, at: place, in: &root, height, &space)
        count += edit.growth
        guard count >= 0 else { throw DecodingError.inconsistent("a count that is too low") }
        if try !isRootSettled(space) { try settleRoot(&space, cut: height == 0 ? edit.cut : nil) }
    }

    /// Whether the root fits, and is either a leaf or has several children.
    @inline(__always)
    private func isRootSettled(_ space: PageSpace) throws -> Bool {
        guard root.size <= editor.bytesMax(height, space) else { return false }
        return try height == 0 || root.cell(at: 0)?.end ?? root.size < root.size
    }
}
