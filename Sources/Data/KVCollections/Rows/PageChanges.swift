/// Changed pages, in the order of their first change; nil removes a page.
///
/// Most commands change a few pages, for which a dictionary would cost more than the change itself. So a short list is
/// searched directly, and a longer one gets an index with open addressing.
package struct PageChanges: Sequence, Sendable {
    package struct Element: Sendable {
        package let key: PageKey
        package fileprivate(set) var page: [UInt8]?
        fileprivate var size: Int
        fileprivate var bookmarks = Bookmarks()

        /// Returns the size of the old page.
        @inline(__always)
        fileprivate mutating func replace(with page: consuming [UInt8]?, size: Int, _ bookmarks: Bookmarks) -> Int {
            self.page = page
            self.bookmarks = bookmarks
            return exchange(&self.size, with: size)
        }
    }

    private static let unindexedMax = 8

    private var entries: [Element] = []
    /// The hash index, at most a quarter full; each slot holds a position in `entries` plus one, or 0 if vacant.
    private var slots: [Int32] = []

    /// The size of the changed rows.
    package private(set) var byteCount = 0

    package init() {}

    package var count: Int { entries.count }
    package var isEmpty: Bool { entries.isEmpty }

    package func makeIterator() -> IndexingIterator<[Element]> { entries.makeIterator() }

    /// Visits the changes in order, prefetching the page that is four changes ahead.
    ///
    /// After a large log entry, the pages are no longer in the CPU cache, and each retain would be a cache miss.
    package func visit(prefetch: (UnsafeRawPointer, _ count: Int) -> Void, _ body: (PageKey, [UInt8]?) -> Void) {
        for position in 0..<count {
            if let (address, count) = memory(at: position + 4) { prefetch(address, count) }
            let change = entries[position]
            body(change.key, change.page)
        }
    }

    /// The address and size of a page's storage, for prefetching.
    ///
    /// SAFETY: an array consists of a single pointer, which is read here as an address and never dereferenced.
    private func memory(at position: Int) -> (address: UnsafeRawPointer, count: Int)? {
        guard position < entries.count, let offset = MemoryLayout<Element>.offset(of: \.page) else { return nil }
        return entries.withUnsafeBytes { bytes in
            let start = position * MemoryLayout<Element>.stride + offset
            return bytes.load(fromByteOffset: start, as: UnsafeRawPointer?.self).map { ($0, entries[position].size) }
        }
    }

    /// Returns a changed page's new contents, `.some(nil)` if the page was removed, or nil if it has not changed.
    package subscript(key: PageKey) -> [UInt8]?? { position(of: key).map { entries[$0].page } }

    func page(at position: Int) -> [UInt8]? { entries[position].page }

    /// Returns how much `byteCount` would grow if the given changes were merged into this set.
    package func growth(byMerging other: PageChanges) -> Int {
        guard !isEmpty else { return other.byteCount }
        return other.entries.reduce(other.byteCount) { sum, change in
            sum - (position(of: change.key).map { entries[$0].size } ?? 0)
        }
    }

    package mutating func merge(_ other: PageChanges) {
        guard !isEmpty else {
            self = other
            return
        }
        for change in other.entries { set(change.key, to: change.page) }
    }

    /// Moves a page out, so that it can be edited in place.
    ///
    /// The caller must set the page again.
    @inline(__always)
    mutating func lend(at position: Int) -> [UInt8]? { entries[position].page.take() }

    func bookmarks(at position: Int) -> Bookmarks { entries[position].bookmarks }

    @inline(__always)
    mutating func set(at position: Int, to page: consuming [UInt8]?, _ bookmarks: Bookmarks = .init()) {
        let size = (page?.count ?? 0) &+ CollectionFormat.rowOverheadBytes
        byteCount &+= size &- entries[position].replace(with: page, size: size, bookmarks)
    }

    package mutating func set(_ key: PageKey, to page: [UInt8]?) {
        if let position = position(of: key) { return set(at: position, to: page) }
        let change = Element(key: key, page: page, size: (page?.count ?? 0) + CollectionFormat.rowOverheadBytes)
        byteCount += change.size
        if entries.isEmpty { entries.reserveCapacity(Self.unindexedMax) }
        entries.append(change)
        guard count > Self.unindexedMax else { return }
        guard 4 * count > slots.count else {
            slots[slot(for: key)] = Int32(count)
            return
        }
        slots = Array(repeating: 0, count: Swift.max(64, 4 * slots.count))
        for position in entries.indices { slots[slot(for: entries[position].key)] = Int32(position + 1) }
    }

    /// A changed page's position, which stays the same when other pages change; nil if the page has not changed.
    ///
    /// It is `mutating` only because a class would otherwise retain both arrays for the call.
    @inline(never)
    mutating func locate(_ key: PageKey) -> Int? { position(of: key) }

    @inline(__always)
    private func position(of key: PageKey) -> Int? {
        guard !slots.isEmpty else { return entries.indices.first { entries[$0].key == key } }
        let found = Int(slots[slot(for: key)])
        return found == 0 ? nil : found - 1
    }

    /// The index slot that holds `key`, or the empty slot in which to insert it.
    @inline(__always)
    private func slot(for key: PageKey) -> Int {
        let mixed = ((key.id &* 0xd6e8_feb8_6659_fd93) ^ key.place).multipliedFullWidth(by: 0x9e37_79b9_7f4a_7c15)
        var slot = Int(truncatingIfNeeded: mixed.high ^ (mixed.low >> 32)) & (slots.count - 1)
        while slots[slot] != 0, entries[Int(slots[slot]) - 1].key != key { slot = (slot + 1) & (slots.count - 1) }
        return slot
    }
}
