import KVBase

extension StoredCollection {
    /// Reads every page, and throws if a page is inconsistent with the key's row.
    ///
    /// The context's time must be earlier than every field's expiry.
    func verify() throws {
        func require(_ holds: Bool, _ what: String) throws { if !holds { throw DecodingError.inconsistent(what) } }
        if space.isSpread { try require(space.workspace.page(space.key(.head)) == Array(key), "a wrong head") }
        var (entries, previous): (Int, Bytes?) = (0, nil)
        try tree.visit(0..<Int.max / 2, space) { entry in
            try require(tree.element(at: entries, space) == entry, "wrong counts in its tree")
            if tree.isOrdered {
                try require(previous.map { $0.compared(to: entry) < 0 } ?? true, "entries out of order")
                try require(tree.rank(of: entry, space) == entries, "wrong separators")
            }
            if type.traits.hasFields || type.traits.hasScores {
                let name = entry.dropFirst(8)
                let stored =
                    type.traits.hasFields
                    ? try field(name)?.expiresAt : try score(of: name).map { SortableScore($0).bits }
                try require(stored == SortableScore(entry).bits, "an entry that its member contradicts")
            }
            (entries, previous) = (entries + 1, entry)
            return true
        }
        try require(entries == tree.count, "\(entries) entries instead of \(tree.count)")
        if type.traits.hasStreamItems { return try StoredStream(self).verify() }
        guard !type.traits.isPositional, space.isSpread || !isRanked else { return }
        var (members, ordered, position): (Int, Int, UInt64) = (0, 0, 0)
        repeat {
            position = try scan(from: position) { element in
                try require(table.value(of: element.member, space) != nil, "a member in the wrong bucket")
                members += 1
                if element.expiresAt != 0 || isRanked { ordered += 1 }
            }
        } while position != 0
        try require(members == table.count, "\(members) members instead of \(table.count)")
        try require(!space.isSpread || ordered == entries, "members that its order lacks")
    }
}
