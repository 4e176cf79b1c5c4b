import KVBase
import KVRequests

/// A hash table from members to values, in which a lookup reads one page.
///
/// It uses linear hashing: the table grows and shrinks one bucket at a time, so no command rehashes all of it.
///
/// A member's *position* is the low 32 bits of its hash, bit-reversed. Each bucket covers one range of positions, and a
/// split halves that range. Scans go by ascending position, so cursors stay valid when the table is resized.
struct MemberTable {
    /// All cells in the order of insertion, while the collection is packed.
    var packed = Page()
    var seed: UInt64 = 0
    /// The number of buckets; 0 while the collection is packed.
    var bucketCount = 0
    var count = 0
    /// The size of all cells.
    var byteCount = 0

    static let positionEnd: UInt64 = 1 << 32
    /// The maximum number of buckets that a single change splits or merges.
    private static let stepsMax = 2
    /// How many members of its bucket a failed lookup checks; in a damaged table, nearly all are misplaced.
    private static let checkedMembersMax = 3

    // MARK: Members

    /// Where a member is, or would be added; valid until the table changes.
    struct Spot {
        /// The member's bucket; nil while the collection is packed.
        fileprivate let bucket: Workspace.Address?
        fileprivate var page: Page
        fileprivate let cell: Page.Cell?

        var value: Bytes? { cell.map(page.value) }

        /// The value as the score of a sorted set's member.
        @inline(__always)
        func score() throws -> SortableScore? {
            guard let cell else { return nil }
            return try page.bytes.withUnsafeBytes { try SortableScore(CellReader($0).view(cell.value)) }
        }
    }

    func spot(of member: Bytes, _ space: PageSpace) throws -> Spot {
        try member.withUnsafeBytes { try spot(of: $0, space) }
    }

    @inline(__always)
    func spot(of member: BytesView, _ space: PageSpace) throws -> Spot {
        let workspace = space.workspace
        try workspace.spend(member.count + 64)
        guard bucketCount > 0 else {
            try workspace.spend(packed.size)
            return Spot(bucket: nil, page: packed, cell: try packed.find(member))
        }
        let range = bucket(covering: position(of: member))
        let address = workspace.address(of: space.key(.bucket, range.lowerBound))
        let page = Page(try workspace.page(at: address) ?? [])
        let cell = try page.find(member)
        if workspace.checksLookups, cell == nil { try checkMembers(of: page, in: range, space) }
        return Spot(bucket: address, page: page, cell: cell)
    }

    @inline(never)
    private func checkMembers(of page: Page, in range: Range<UInt64>, _ space: PageSpace) throws {
        var checked = 0
        _ = try page.first { _, member, _ in
            if !range.contains(position(of: member)) { try space.workspace.noteDamage() }
            checked += 1
            return checked == Self.checkedMembersMax
        }
    }

    func value(of member: Bytes, _ space: PageSpace) throws -> Bytes? { try spot(of: member, space).value }

    /// Stores a member's value, or removes the member if the value is nil; returns the old value.
    @discardableResult
    mutating func set(_ member: Bytes, to value: Bytes?, _ space: PageSpace) throws -> Bytes? {
        var spot = try spot(of: member, space)
        return try set(member, at: &spot, to: value, space)
    }

    /// Sets the value of a member that the caller has already located.
    ///
    /// Passing the location in `spot` avoids reading the member's bucket again.
    @discardableResult
    mutating func set(_ member: Bytes, at spot: inout Spot, to value: Bytes?, _ space: PageSpace) throws -> Bytes? {
        let old = spot.value
        let isSame = if let old, let value { old.equals(value) } else { old == nil && value == nil }
        guard !isSame else { return old }
        try member.withUnsafeBytes { member in
            guard let value else { return try change(member, at: &spot, to: nil, space) }
            try value.withUnsafeBytes { try change(member, at: &spot, to: $0, space) }
        }
        return old
    }

    /// Sets a member's value, or removes the member if the new value is nil.
    ///
    /// The new value must differ from the current one.
    mutating func change(_ member: BytesView, at spot: inout Spot, to value: BytesView?, _ space: PageSpace) throws {
        if let bucket = spot.bucket { space.workspace.release(bucket) } else { packed = Page() }
        let size = spot.page.size
        let range = spot.cell?.range ?? size..<size
        if let value { spot.page.replace(range, key: member, value: value) } else { spot.page.remove(range) }
        count += (value == nil ? 0 : 1) - (spot.cell == nil ? 0 : 1)
        byteCount += spot.page.size - size
        guard count >= 0, byteCount >= 0 else { throw ServiceError.damagedCollection }
        guard let bucket = spot.bucket else {
            packed = spot.page
            return
        }
        try space.workspace.set(at: bucket, to: spot.page.isEmpty ? nil : spot.page.bytes)
        try resize(space)
    }

    /// Visits the members of one bucket from `position` on, and stops early if `body` returns false.
    ///
    /// Returns the position at which to continue, or 0 after the last bucket. A packed table is always visited whole.
    func scan(from position: UInt64, _ space: PageSpace, _ body: (Bytes, Bytes) throws -> Bool) throws -> UInt64 {
        let position = bucketCount == 0 ? 0 : position
        guard position < Self.positionEnd else { return 0 }
        let page = try page(covering: position, space)
        let range = bucket(covering: position)
        let members = try page.cells().map { (position: self.position(of: page.key(of: $0)), cell: $0) }
            .sorted { ($0.position, $0.cell.start) < ($1.position, $1.cell.start) }
        for (index, member) in members.enumerated() where bucketCount > 0 {
            let isRepeated =
                index > 0 && members[index - 1].position == member.position
                && page.key(of: members[index - 1].cell).equals(page.key(of: member.cell))
            if isRepeated || !range.contains(member.position) { try space.workspace.noteDamage() }
        }
        var stoppedAt = UInt64.max
        for (position, cell) in members.drop(while: { $0.position < position }) {
            // After `body` asks to stop, still visit the remaining members with the same position. A cursor is just a
            // position, so the scan could not resume between those members.
            guard position <= stoppedAt else { return position }
            if try !body(page.key(of: cell), page.value(of: cell)) { stoppedAt = position }
        }
        return range.upperBound % Self.positionEnd
    }

    /// Tries once to pick a random member, using rejection sampling.
    ///
    /// It picks a random index in a random bucket, and returns nil if there is no such cell. The index range is the
    /// same for all buckets, so every member is equally likely.
    func draw(_ draws: inout Draws, _ space: PageSpace) throws -> (member: Bytes, value: Bytes)? {
        var (page, places, number) = (packed, count, UInt64(0))
        if bucketCount > 0 {
            number = Self.position(ofIndex: draws.below(bucketCount))
            page = try space.bucket(number)
            places = 3 * (count / bucketCount) + 10
        } else {
            try space.workspace.spend(page.size)
        }
        guard let cell = try page.cell(index: draws.below(places)) else { return nil }
        let member = page.key(of: cell)
        if !bucket(covering: number).contains(position(of: member)) { try space.workspace.noteDamage() }
        return (member, page.value(of: cell))
    }

    // MARK: Buckets

    /// The numbers of a spread table's buckets, ascending.
    var bucketNumbers: some Sequence<UInt64> {
        sequence(first: 0) { [self] number in
            let next = bucket(covering: number).upperBound
            return next < Self.positionEnd ? next : nil
        }
    }

    func position(of member: Bytes) -> UInt64 { member.withUnsafeBytes { position(of: $0) } }

    private func position(of member: UnsafeRawBufferPointer) -> UInt64 {
        guard bucketCount > 0 else { return 0 }
        return Self.position(ofIndex: Int(SipHash.hash(member, seed: seed) & 0xffff_ffff))
    }

    /// Converts a bucket index to a position by reversing its 32 bits.
    ///
    /// The function is its own inverse.
    private static func position(ofIndex index: Int) -> UInt64 {
        var bits = UInt32(truncatingIfNeeded: index).byteSwapped
        bits = (bits & 0x0f0f_0f0f) << 4 | (bits >> 4) & 0x0f0f_0f0f
        bits = (bits & 0x3333_3333) << 2 | (bits >> 2) & 0x3333_3333
        return UInt64((bits & 0x5555_5555) << 1 | (bits >> 1) & 0x5555_5555)
    }

    /// The largest power of two that does not exceed `bucketCount`.
    ///
    /// This is the number of buckets at the start of the current round of splits. The first `bucketCount - round`
    /// buckets have already been split in this round.
    private var round: Int { 1 << (Int.bitWidth - 1 - bucketCount.leadingZeroBitCount) }

    func bucket(covering position: UInt64) -> Range<UInt64> {
        guard bucketCount > 0 else { return 0..<Self.positionEnd }
        let index = Int(Self.position(ofIndex: Int(position))) & (round - 1)
        let width = Self.positionEnd / UInt64(index < bucketCount - round ? 2 * round : round)
        let start = position & ~(width - 1)
        return start..<start + width
    }

    private func page(covering position: UInt64, _ space: PageSpace) throws -> Page {
        guard bucketCount == 0 else { return try space.bucket(bucket(covering: position).lowerBound) }
        try space.workspace.spend(packed.size)
        return packed
    }

    private mutating func resize(_ space: PageSpace) throws {
        let (members, bytes) = (CollectionFormat.bucketMembersMax, CollectionFormat.bucketBytesMax)
        for _ in 0..<Self.stepsMax {
            let isCrowded = count > members * bucketCount || byteCount > bytes * bucketCount
            let isSparse = count < members / 4 * bucketCount && byteCount < bytes / 4 * bucketCount
            if isCrowded, bucketCount < min(count, 1 << 31) {
                try split(space)
            } else if bucketCount > 1, isSparse || bucketCount > 2 * count {
                try merge(space)
            } else {
                return
            }
        }
    }

    /// The start positions of the two buckets that the next split will produce.
    private var nextHalves: (lower: UInt64, upper: UInt64) {
        (Self.position(ofIndex: bucketCount - round), Self.position(ofIndex: bucketCount))
    }

    private mutating func split(_ space: PageSpace) throws {
        let halves = nextHalves
        let page = try space.bucket(halves.lower)
        let (lower, upper) = try page.partition { position(of: $0) < halves.upper }
        bucketCount += 1
        guard !upper.isEmpty else { return }
        try space.setBucket(halves.lower, to: lower)
        try space.setBucket(halves.upper, to: upper)
    }

    private mutating func merge(_ space: PageSpace) throws {
        bucketCount -= 1
        let halves = nextHalves
        let upper = try space.bucket(halves.upper)
        guard !upper.isEmpty else { return }
        var lower = try space.bucket(halves.lower)
        lower.append(cells: upper.bytes[...])
        try space.setBucket(halves.lower, to: lower)
        try space.setBucket(halves.upper, to: Page())
    }
}
