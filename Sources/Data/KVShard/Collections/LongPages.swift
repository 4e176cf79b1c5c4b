import KVCollections
import KVRequests

/// Estimates the longest page of each collection in a shard, as a bound on the size of its elements.
///
/// It is used only for local memory estimates, so replicas need not agree.
package struct LongPages: Sendable {
    static let countMax = 1_024
    static let hugeCountMax = 65_536
    /// The size above which a page is called *huge*.
    ///
    /// Unlike other pages, a huge page affects the collection's page-size estimate only until the page is deleted. A
    /// permanently high estimate would slow down every pop.
    static let lastingBytesMax = 128 << 10

    /// One page-size estimate that is shared by all older collections, together with the highest collection id it
    /// covers.
    private var older: (id: UInt64, bytes: Int)
    private var longest: [UInt64: Int] = [:]
    private var huge: [UInt64: (pages: Set<PageKey>, bytes: Int)] = [:]
    private var hugeCount = 0
    /// Whether a long element was ever stored in a tree's root, which lives in the key's row instead of a page.
    var hasLongRoot = false

    /// Creates an estimate that assumes a page size of `bytes` for all existing collections.
    ///
    /// A collection counts as existing if its id is at most `revision`.
    package init(bytes: Int = 0, through revision: UInt64 = 0) { older = (revision, min(bytes, Self.lastingBytesMax)) }

    package var isEmpty: Bool { older.bytes == 0 && longest.isEmpty && huge.isEmpty && !hasLongRoot }

    package func bytes(of id: UInt64) -> Int { huge[id]?.bytes ?? lastingBytes(of: id) }

    /// Notes the new size of a page, which is 0 if the page was deleted.
    mutating func note(bytes: Int, of page: PageKey) {
        if bytes > Self.lastingBytesMax { return addHuge(page, bytes: bytes) }
        if hugeCount > 0, huge[page.id]?.pages.remove(page) != nil {
            hugeCount -= 1
            if huge[page.id]?.pages.isEmpty == true { huge[page.id] = nil }
        }
        guard bytes > WriteScale.elementBytesMin, bytes > lastingBytes(of: page.id) else { return }
        longest[page.id] = bytes
        guard longest.count > Self.countMax else { return }
        for (id, bytes) in exchange(&longest, with: [:]) { older = (max(older.id, id), max(older.bytes, bytes)) }
    }

    private func lastingBytes(of id: UInt64) -> Int { max(longest[id] ?? 0, id <= older.id ? older.bytes : 0) }

    private mutating func addHuge(_ page: PageKey, bytes: Int) {
        // Stale entries accumulate, because the removal of a deleted collection's pages is not reported here. When too
        // many huge pages are tracked, replace them all with one shared estimate.
        if hugeCount == Self.hugeCountMax {
            older = (huge.keys.reduce(older.id, max), Self.lastingBytesMax)
            (huge, hugeCount) = ([:], 0)
        }
        if huge[page.id, default: ([], 0)].pages.insert(page).inserted { hugeCount += 1 }
        if bytes > self.bytes(of: page.id) { huge[page.id]?.bytes = bytes }
    }
}
