import KVBase
import KVRequests

// These methods read buckets whole, without trusting that each member is where its hash says.

extension MemberTable {
    /// The actual contents of the buckets of a spread table.
    struct Census {
        var count = 0
        var byteCount = 0
        /// Whether a cell is in the wrong bucket, or repeats a member.
        var hasStrays = false
    }

    /// Reads every bucket, and passes each cell to `body`.
    func census(_ space: PageSpace, _ body: (_ member: Bytes, _ value: Bytes) throws -> Void) throws -> Census {
        var census = Census()
        for number in bucketNumbers {
            let page = try space.bucket(number)
            let (placed, strays) = try sortCells(of: page, in: bucket(covering: number))
            for cell in placed + strays { try body(page.key(of: cell), page.value(of: cell)) }
            census.count += placed.count + strays.count
            census.byteCount += page.size
            if !strays.isEmpty { census.hasStrays = true }
        }
        return census
    }

    /// Removes from one bucket the cells that no lookup can find, and those that `isValid` rejects.
    ///
    /// - Returns: the removed cells, and the position of the next bucket, which is 0 after the last bucket.
    mutating func removeStrays(
        at position: UInt64,
        _ space: PageSpace,
        isValid: (_ member: Bytes, _ value: Bytes) throws -> Bool
    ) throws -> (removed: [(member: Bytes, value: Bytes)], next: UInt64) {
        let range = bucket(covering: position)
        let page = try space.bucket(range.lowerBound)
        var (placed, strays) = try sortCells(of: page, in: range)
        var kept = Page()
        for cell in exchange(&placed, with: []) {
            if try isValid(page.key(of: cell), page.value(of: cell)) {
                kept.append(cells: page.bytes[cell.range])
            } else {
                strays.append(cell)
            }
        }
        if !strays.isEmpty {
            count -= strays.count
            byteCount -= page.size - kept.size
            guard count >= 0, byteCount >= 0 else { throw ServiceError.damagedCollection }
            try space.setBucket(range.lowerBound, to: kept)
        }
        return (strays.map { (page.key(of: $0), page.value(of: $0)) }, range.upperBound % Self.positionEnd)
    }

    /// Separates the cells that a lookup finds from the others; of a repeated member, a lookup finds the first cell.
    private func sortCells(
        of page: Page,
        in range: Range<UInt64>
    ) throws -> (placed: [Page.Cell], strays: [Page.Cell]) {
        var (placed, strays, seen): ([Page.Cell], [Page.Cell], Set<HashedBytes>) = ([], [], [])
        for cell in try page.cells() {
            let member = page.key(of: cell)
            if range.contains(position(of: member)), seen.insert(HashedBytes(member)).inserted {
                placed.append(cell)
            } else {
                strays.append(cell)
            }
        }
        return (placed, strays)
    }
}
