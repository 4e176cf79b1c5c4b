import KVBase
import KVRequests

// Operations that all types share.

extension StoredCollection {
    /// After this many failed attempts to pick a random member, `draw` scans the whole collection instead.
    private static let attemptsMax = 1_000

    /// Adds an element to a collection of any type; a list appends it.
    @export(interface)
    func add(_ element: Element) throws {
        switch type {
        case .hash: try setField(element.member, to: element.value, expiresAt: element.expiresAt)
        case .list: try insert(element.member, at: count)
        case .set: try addMember(element.member)
        case .sortedSet: try element.member.withUnsafeBytes { try updateScore(of: $0) { _ in element.score } }
        case .stream:
            try element.member.withUnsafeBytes { try tree.insert($0, &space) }
            try changed()
        case .string: throw ServiceError.wrongType
        }
    }

    /// Visits all elements, in order for lists and sorted sets.
    ///
    /// A hash's values are read only if `withValues`.
    func visitAll(withValues: Bool = true, _ body: (Element) throws -> Void) throws {
        guard !isRanked else {
            return try visit(0..<count) {
                try body($0)
                return true
            }
        }
        var (position, remaining) = (UInt64(0), count)
        repeat {
            position = try scan(from: position, withValues: withValues) { element in
                remaining -= 1
                try body(element)
            }
        } while position != 0
        if remaining != 0 { try space.workspace.noteDamage() }
    }

    /// Loads all elements into an array.
    func elements(withValues: Bool = true) throws -> [Element] {
        var elements: [Element] = []
        try visitAll(withValues: withValues) { element in
            try space.workspace.hold(element.member.count + element.value.count)
            elements.append(element)
        }
        return elements
    }

    /// Visits a range of a list, a sorted set or a stream while `body` returns true.
    func visit(_ ranks: Range<Int>, isReversed: Bool = false, _ body: (Element) throws -> Bool) throws {
        try tree.visit(ranks, isReversed: isReversed, space) { try body(element(inTree: $0)) }
    }

    /// Visits the next few members of a hash, set or sorted set; returns the next position, or 0 at the end.
    ///
    /// A packed collection is visited in one call, in the order that Redis uses for small collections.
    func scan(from position: UInt64, withValues: Bool = true, _ body: (Element) throws -> Void) throws -> UInt64 {
        if !space.isSpread, isRanked {
            try visitAll(body)
            return 0
        }
        if let numbers = try packedNumbers() {
            for number in numbers.sorted() { try body(Element(member: Bytes(text: String(number)))) }
            return 0
        }
        // Count bytes and stop early: a single bucket with long values could be too large for one reply.
        var bytes = 0
        return try table.scan(from: position, space) { member, stored in
            guard let element = try element(member, stored, withValue: withValues) else { return true }
            try body(element)
            bytes += member.count + element.value.count
            return bytes < CollectionPage.bytesMax
        }
    }

    /// Returns the members of a packed set as integers, or nil if any member is not an integer.
    ///
    /// Redis calls a set of integers an `intset`.
    func packedNumbers() throws -> [Int64]? {
        guard type == .set, !space.isSpread else { return nil }
        var numbers: [Int64] = []
        let other = try table.packed.first { _, member, _ in
            guard let number = decimal(member) else { return true }
            numbers.append(number)
            return false
        }
        return other == nil ? numbers : nil
    }

    /// A random element of a collection that is not empty.
    func draw(_ draws: inout Draws, withValue: Bool = true) throws -> Element {
        try space.workspace.spend(CollectionFormat.accessWorkBytes)
        guard !isRanked else { return try element(inTree: tree.element(at: draws.below(count), space)) }
        for _ in 0..<Self.attemptsMax {
            guard let (member, stored) = try table.draw(&draws, space) else { continue }
            if let element = try element(member, stored, withValue: withValue) { return element }
        }
        // Random probing found no live element, so nearly all of the hash's fields must have expired. Fall back to
        // reservoir sampling.
        var (found, seen): (Element?, Int) = (nil, 0)
        try visitAll(withValues: withValue) { element in
            seen += 1
            if draws.below(seen) == 0 { found = element }
        }
        guard let found else { throw ServiceError.damagedCollection }
        return found
    }

    /// Returns the requested number of distinct random elements.
    ///
    /// That number must be less than the size of the collection.
    func sample(_ wanted: Int, _ draws: inout Draws, withValues: Bool = true) throws -> [Element] {
        if wanted * 3 > count {
            var all = try elements(withValues: withValues)
            let wanted = min(wanted, all.count)
            for index in 0..<wanted { all.swapAt(index, index + draws.below(all.count - index)) }
            return Array(all.prefix(wanted))
        }
        var (drawn, seen, repeats): ([Element], Set<HashedBytes>, Int) = ([], [], 0)
        while drawn.count < wanted {
            let element = try draw(&draws, withValue: withValues)
            guard seen.insert(HashedBytes(element.member)).inserted else {
                // Two thirds of the elements are never drawn, so this many repeats mean that the count is wrong.
                repeats += 1
                if repeats == Self.attemptsMax { try space.workspace.noteDamage() }
                continue
            }
            repeats = 0
            try space.workspace.hold(element.member.count + element.value.count)
            drawn.append(element)
        }
        return drawn
    }

    /// Removes a range of a list, a sorted set or a stream.
    func remove(_ ranks: Range<Int>) throws {
        guard !ranks.isEmpty else { return }
        isChanged = true
        // If the range covers almost the whole collection, it is usually cheaper to rebuild the collection from the
        // other elements.
        let isNearlyAll = ranks.count > max(1_024, 16 * (count - ranks.count))
        if ranks.count > 1_024, space.workspace.trimsInPlace, !type.traits.hasScores,
            try !isNearlyAll || isCheaperToDrop(ranks)
        {
            return try tree.drop(ranks, &space)
        }
        guard !isNearlyAll else { return try keep(allBut: ranks) }
        if type.traits.hasScores, space.isSpread {
            try tree.visit(ranks, space) { entry in
                try table.set(entry.dropFirst(8), to: nil, space)
                return true
            }
        }
        try tree.remove(ranks, &space)
    }

    /// Whether deleting the pages of a range writes fewer bytes than copying the other elements.
    private func isCheaperToDrop(_ ranks: Range<Int>) throws -> Bool {
        let bytesMax = Limit.entryPageBytes.value / 4 * 3
        var keptBytes = 0
        for kept in [0..<ranks.lowerBound, ranks.upperBound..<count] {
            try tree.visitViews(kept, isReversed: false, space) { element in
                keptBytes += element.count
                return keptBytes < bytesMax
            }
        }
        let pagesMax = min(keptBytes, bytesMax) / CollectionFormat.rowOverheadBytes
        return try tree.pageCount(upTo: pagesMax, space) < pagesMax
    }

    private func keep(allBut ranks: Range<Int>) throws {
        let (oldTree, oldSpace) = (tree, space)
        removeAll()
        for kept in [0..<ranks.lowerBound, ranks.upperBound..<oldTree.count] {
            try oldTree.visit(kept, oldSpace) { entry in
                try add(element(inTree: entry))
                return true
            }
        }
    }

    private func element(inTree entry: Bytes) throws -> Element {
        guard type.traits.hasScores else { return Element(member: entry) }
        return Element(member: entry.dropFirst(8), score: try SortableScore(entry).score)
    }

    /// Decodes a cell of the member table; nil if it is an expired hash field.
    private func element(_ member: Bytes, _ stored: Bytes, withValue: Bool) throws -> Element? {
        if type.traits.hasScores { return Element(member: member, score: try SortableScore(stored).score) }
        guard type.traits.hasFields else { return Element(member: member) }
        let field = try Field(stored)
        guard !field.isExpired(at: time) else { return nil }
        return Element(member: member, value: withValue ? try value(of: field) : [], expiresAt: field.expiresAt)
    }
}

// MARK: Lists

extension StoredCollection {
    func insert(_ element: Bytes, at index: Int) throws { try element.withUnsafeBytes { try insert($0, at: index) } }

    func insert(_ element: BytesView, at index: Int) throws {
        try tree.insert(element, at: index, &space)
        try changed()
    }

    func replace(at index: Int, with element: BytesView) throws {
        try tree.replace(at: index, with: element, &space)
        try changed()
    }
}

// MARK: Sets

extension StoredCollection {
    /// Adds a member to a set, and returns true if the member was not already present.
    @discardableResult
    func addMember(_ member: Bytes) throws -> Bool {
        guard try table.set(member, to: [], space) == nil else { return false }
        try changed()
        return true
    }

    /// Removes a hash field or a member of a set or sorted set, and returns true if it existed.
    @discardableResult
    func remove(_ member: Bytes) throws -> Bool {
        switch type {
        case .hash:
            var spot = try table.spot(of: member, space)
            guard try field(at: spot) != nil else { return false }
            try store(member, at: &spot, field: nil)
        case .sortedSet:
            let score =
                try space.isSpread
                ? table.set(member, to: nil, space).map { try SortableScore($0) }
                : self.score(of: member).map { SortableScore($0) }
            guard let score else { return false }
            try tree.remove(score.entry(member), &space)
        default: guard try table.set(member, to: nil, space) != nil else { return false }
        }
        isChanged = true
        return true
    }
}
