/// Changed pages, in the order of their first change; nil removes a page.
///
/// Most commands change a few pages, for which a dictionary would cost more than the change itself. So a short list is searched
/// directly, and a longer one gets an index with open addressing.
package struct PageChanges: Sequence, Sendable {
    package struct Element: Sendable {
        package let key: PageKey
        package fileprivate(set) var page: [UInt8]?
    }

    private static let unindexedMax = 8

    private var entries: [Element] = []
    /// One more than a position in `entries`, or 0 if vacant; at most a quarter are taken.
    private var slots: [Int32] = []

    /// The size of the changed rows.
    package private(set) var byteCount = 0

    package init() {}

    package var count: Int { entries.count }
    package var isEmpty: Bool { entries.isEmpty }

    package func makeIterator() -> IndexingIterator<[Element]> { entries.makeIterator() }

    /// The outer optional is nil if the page has not changed.
    package subscript(key: PageKey) -> [UInt8]?? { position(of: key).map { entries[$0].page } }

    /// How much `byteCount` would grow with `merge`.
    package func growth(byMerging other: PageChanges) -> Int {
        other.entries.reduce(other.byteCount) { sum, change in
            sum - (position(of: change.key).map { Self.size(of: entries[$0].page) } ?? 0)
        }
    }

    package mutating func merge(_ other: PageChanges) {
        for change in other.entries { set(change.key, to: change.page) }
    }

    package mutating func set(_ key: PageKey, to page: [UInt8]?) {
        byteCount += Self.size(of: page)
        if let position = position(of: key) {
            byteCount -= Self.size(of: exchange(&entries[position].page, with: page))
            return
        }
        if entries.isEmpty { entries.reserveCapacity(Self.unindexedMax) }
        entries.append(Element(key: key, page: page))
        guard count > Self.unindexedMax else { return }
        guard 4 * count > slots.count else {
            slots[slot(for: key)] = Int32(count)
            return
        }
        slots = Array(repeating: 0, count: Swift.max(64, 4 * slots.count))
        for position in entries.indices { slots[slot(for: entries[position].key)] = Int32(position + 1) }
    }

    private static func size(of page: [UInt8]?) -> Int { (page?.count ?? 0) + CollectionFormat.rowOverheadBytes }

    private func position(of key: PageKey) -> Int? {
        guard !slots.isEmpty else { return entries.indices.first { entries[$0].key == key } }
        let found = Int(slots[slot(for: key)])
        return found == 0 ? nil : found - 1
    }

    /// The key's slot, or the vacant one that it would get.
    private func slot(for key: PageKey) -> Int {
        let mixed = ((key.id &* 0xd6e8_feb8_6659_fd93) ^ key.place).multipliedFullWidth(by: 0x9e37_79b9_7f4a_7c15)
        var slot = Int(truncatingIfNeeded: mixed.high ^ (mixed.low >> 32)) & (slots.count - 1)
        while slots[slot] != 0, entries[Int(slots[slot]) - 1].key != key { slot = (slot + 1) & (slots.count - 1) }
        return slot
    }
}
