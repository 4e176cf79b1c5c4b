import KVBase

/// A score or a time, encoded as eight bytes that sort in numeric order.
struct SortableScore {
    let bits: UInt64

    init(bits: UInt64) { self.bits = bits }

    /// Encodes a score.
    ///
    /// Negative zero is encoded as positive zero, because the two must compare equal.
    init(_ score: Double) {
        let pattern = score == 0 ? 0 : score.bitPattern
        bits = pattern >> 63 == 0 ? pattern | 1 << 63 : ~pattern
    }

    /// Reads the first eight bytes.
    init(_ bytes: Bytes) throws { self = try bytes.withUnsafeBytes { try SortableScore($0) } }

    @inline(__always)
    init(_ bytes: BytesView) throws {
        var reader = CellReader(bytes)
        bits = try reader.readWord().byteSwapped
    }

    var score: Double { Double(bitPattern: bits >> 63 == 1 ? bits & ~(1 << 63) : ~bits) }
    /// The next higher encoded score, for use as an exclusive upper bound.
    var next: SortableScore { SortableScore(bits: bits == .max ? bits : bits + 1) }

    /// Builds the tree element for `member`: this score followed by the member's bytes.
    func entry(_ member: Bytes = []) -> Bytes {
        member.withUnsafeBytes { member in CellWriter.make(count: 8 + member.count) { write(member, to: &$0) }[...] }
    }

    /// Like `entry`, but lends the element to `use`, so that a short one needs no allocation.
    @inline(__always)
    func withEntry(_ member: BytesView, _ use: (BytesView) throws -> Void) rethrows {
        try CellWriter.lend(count: 8 + member.count, { write(member, to: &$0) }, to: use)
    }

    @inline(__always)
    private func write(_ member: BytesView, to writer: inout CellWriter) {
        writer.write(littleEndian: bits.byteSwapped)
        writer.write(member)
    }
}

extension StoredCollection {
    /// The score of a member; members of a plain set have the score 1.
    func score(of member: Bytes) throws -> Double? {
        if !type.traits.hasScores { return try table.value(of: member, space).map { _ in 1 } }
        if space.isSpread { return try table.spot(of: member, space).score()?.score }
        return try member.withUnsafeBytes(packedScore)
    }

    private func packedScore(of member: BytesView) throws -> Double? {
        try space.workspace.spend(tree.root.size)
        return try tree.root.find(member, skipped: 8).map { try SortableScore(tree.root.key(of: $0)).score }
    }

    /// Adds a member or changes its score.
    ///
    /// `decide` receives the current score, and returns the new score or nil for no change.
    @inline(__always)
    func updateScore(of member: BytesView, _ decide: (_ old: Double?) throws -> Double?) throws {
        guard space.isSpread else {
            let old = try packedScore(of: member)
            guard let score = try decide(old), score != old else { return }
            return try move(member, from: old, to: score)
        }
        var spot = try table.spot(of: member, space)
        let old = try spot.score()?.score
        guard let score = try decide(old), score != old else { return }
        try withUnsafeBytes(of: SortableScore(score).bits.bigEndian) {
            try table.change(member, at: &spot, to: $0, space)
        }
        try move(member, from: old, to: score)
    }

    /// Gives a member its new place in the tree; `old` is nil for a new member.
    private func move(_ member: BytesView, from old: Double?, to score: Double) throws {
        try SortableScore(score).withEntry(member) { entry in
            guard let old else { return try tree.insert(entry, &space) }
            try SortableScore(old).withEntry(member) { try tree.replace($0, with: entry, &space) }
        }
        try changed()
    }

    /// The rank of the first member that is greater than or equal to `member`.
    ///
    /// The members must be in lexicographic order, as they are when all scores are equal.
    func rank(ofFirstMemberNotBelow member: Bytes) throws -> Int {
        let (first, last) = (try tree.element(at: 0, space), try tree.element(at: count - 1, space))
        if first.prefix(8) == last.prefix(8) { return try rank(of: SortableScore(first), member) }
        var candidates = 0..<count
        while !candidates.isEmpty {
            let middle = candidates.lowerBound + candidates.count / 2
            let isBelow = try tree.element(at: middle, space).dropFirst(8).compared(to: member) < 0
            candidates = isBelow ? middle + 1..<candidates.upperBound : candidates.lowerBound..<middle
        }
        return candidates.lowerBound
    }

    /// The number of members that sort before the pair (`score`, `member`).
    func rank(of score: SortableScore, _ member: Bytes = []) throws -> Int {
        try tree.rank(of: score.entry(member), space)
    }
}
