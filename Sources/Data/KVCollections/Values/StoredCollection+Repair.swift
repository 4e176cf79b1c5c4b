import KVBase
import KVRequests

// Finds and repairs a hash table that does not match its members. docs/design/collections.md#damaged-collections

extension StoredCollection {
    /// A step of a repair ends after it has read about this many bytes.
    private static let repairStepBytes = 2 << 20
    /// A repair's cursor is 0 for counting, then this number plus a position in the table.
    private static let tableCursorMin: UInt64 = 1
    /// After the table of a sorted set, the cursor is this number plus a rank in the tree.
    private static let treeCursorMin = tableCursorMin + MemberTable.positionEnd

    /// Whether the collection keeps its members in buckets.
    var hasBuckets: Bool { space.isSpread && type.traits.hasDistinctMembers }

    /// Reads all buckets, and compares them with the key's row and with a sorted set's tree.
    func isDamaged() throws -> Bool {
        // The table and the tree have different orders, so they are compared by the sums of their elements' hashes.
        var difference: UInt64 = 0
        func hash(_ entry: Bytes) -> UInt64 { entry.withUnsafeBytes { SipHash.hash($0, seed: table.seed) } }
        let census = try table.census(space) { member, score in
            if type.traits.hasScores { difference &+= hash(try SortableScore(score).entry(member)) }
        }
        guard !census.hasStrays, census.count == table.count, census.byteCount == table.byteCount else { return true }
        guard type.traits.hasScores else { return false }
        try tree.visit(0..<tree.count, space) { entry in
            difference &-= hash(entry)
            return true
        }
        return difference != 0
    }

    /// Runs one step of a repair, and returns the cursor of the next step; 0 after the last step.
    ///
    /// Each step is safe to repeat, and other commands may run between the steps. Counting comes first, because a
    /// count that is too low could reach 0, which would delete the key. All later changes keep the counts right.
    func repair(from cursor: UInt64) throws -> UInt64 {
        if cursor >= Self.treeCursorMin { return try repairTree(from: Int(clamping: cursor - Self.treeCursorMin)) }
        if cursor >= Self.tableCursorMin { return try repairBuckets(from: cursor - Self.tableCursorMin) }
        let census = try table.census(space) { _, _ in }
        if (census.count, census.byteCount) != (table.count, table.byteCount) {
            (table.count, table.byteCount, isChanged) = (census.count, census.byteCount, true)
        }
        return Self.tableCursorMin
    }

    private var hasTimeForRepair: Bool { space.workspace.workBytes < Self.repairStepBytes }

    /// Moves members into their buckets.
    ///
    /// If a member is in its bucket already, that cell is kept, because later commands have read and written it.
    private func repairBuckets(from start: UInt64) throws -> UInt64 {
        var position = start
        let (tree, space, type) = (tree, space, type)
        // A sorted set's tree says which members exist: a pop removes a member from the tree even if the table fails.
        func isValid(_ member: Bytes, _ value: Bytes) throws -> Bool {
            guard type.traits.hasScores else { return true }
            let entry = try SortableScore(value).entry(member)
            let rank = try tree.rank(of: entry, space)
            return try rank < tree.count && tree.element(at: rank, space).equals(entry)
        }
        repeat {
            let (removed, next) = try table.removeStrays(at: position, space, isValid: isValid)
            for (member, value) in removed {
                isChanged = true
                if try isValid(member, value), try table.value(of: member, space) == nil {
                    try table.set(member, to: value, space)
                } else if type.traits.hasFields {
                    try discard(Field(value), named: member)
                }
            }
            position = next
        } while position != 0 && hasTimeForRepair
        return position != 0 ? Self.tableCursorMin + position : type.traits.hasScores ? Self.treeCursorMin : 0
    }

    /// Removes the value page and the expiry of a hash field whose cell is gone.
    private func discard(_ field: Field, named name: Bytes) throws {
        if let page = field.page { try space.setNode(page, to: nil) }
        if field.expiresAt != 0 { try tree.remove(SortableScore(bits: field.expiresAt).entry(name), &space) }
        if field.isExpired(at: time) { expiredCount -= 1 }
    }

    /// Adds the members that only the tree has to the table, and removes the tree's surplus entries of a member.
    private func repairTree(from start: Int) throws -> UInt64 {
        guard type.traits.hasScores else { return 0 }
        var rank = start
        while rank < tree.count {
            let entry = try tree.element(at: rank, space)
            let (score, member) = (entry.prefix(8), entry.dropFirst(8))
            let stored = try table.value(of: member, space)
            let isRepeated = try rank + 1 < tree.count && tree.element(at: rank + 1, space).equals(entry)
            if isRepeated || stored?.equals(score) == false {
                try tree.remove(rank..<rank + 1, &space)
                isChanged = true
            } else {
                if stored == nil {
                    try table.set(member, to: score, space)
                    isChanged = true
                }
                rank += 1
            }
            guard hasTimeForRepair else { return Self.treeCursorMin + UInt64(rank) }
        }
        return 0
    }
}
