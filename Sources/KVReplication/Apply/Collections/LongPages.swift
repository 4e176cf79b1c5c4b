import KVService

/// An upper bound on the pages of each collection of a shard, and so on its elements.
///
/// Only this node's estimates of memory depend on it, so replicas need not agree.
struct LongPages {
    static let countMax = 1_024

    /// The bound for all collections up to an id.
    private var older: (id: UInt64, bytes: Int)
    private var longest: [UInt64: Int] = [:]
    /// Whether a key's own row has had a long element; the root of a tree is stored there.
    var hasLongRoot = false

    /// Starts with a bound for the collections that exist, whose ids are at most `revision`.
    init(bytes: Int = 0, through revision: UInt64 = 0) { older = (revision, bytes) }

    var isEmpty: Bool { older.bytes == 0 && longest.isEmpty && !hasLongRoot }

    func bytes(of id: UInt64) -> Int { max(longest[id] ?? 0, id <= older.id ? older.bytes : 0) }

    mutating func note(bytes: Int, in id: UInt64) {
        guard bytes > WriteScale.elementBytesMin, bytes > self.bytes(of: id) else { return }
        longest[id] = bytes
        guard longest.count > Self.countMax else { return }
        for (id, bytes) in exchange(&longest, with: [:]) { older = (max(older.id, id), max(older.bytes, bytes)) }
    }
}
