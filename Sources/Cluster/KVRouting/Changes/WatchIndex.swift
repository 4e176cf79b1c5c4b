import KVRequests

/// Finds the waiting queries that a change may match, without visiting those that wait for other keys.
///
/// Names and prefixes are indexed by a hash of their first bytes, so the caller checks each candidate's filter.
struct WatchIndex {
    private static let hashedBytesMax = 64
    /// The constants of FNV-1a.
    private static let seed: UInt64 = 0xcbf2_9ce4_8422_2325
    private static let prime: UInt64 = 0x100_0000_01b3

    private var queries: [UInt64: Set<UInt64>] = [:]
    /// The number of indexed names of each length; the array index is the length.
    private var lengthCounts = [Int](repeating: 0, count: hashedBytesMax + 1)

    var isEmpty: Bool { queries.isEmpty }

    mutating func add(_ id: UInt64, _ filter: ChangeFilter) {
        for name in Self.names(of: filter) {
            queries[name.reduce(Self.seed, Self.hash), default: []].insert(id)
            lengthCounts[name.count] += 1
        }
    }

    mutating func remove(_ id: UInt64, _ filter: ChangeFilter) {
        for name in Self.names(of: filter) {
            let hash = name.reduce(Self.seed, Self.hash)
            queries[hash]?.remove(id)
            if queries[hash]?.isEmpty == true { queries[hash] = nil }
            lengthCounts[name.count] -= 1
        }
    }

    /// The ids of the queries whose filter may match `name`, possibly with duplicates.
    func candidates(for name: [UInt8]) -> [UInt64] {
        var (found, hash): ([UInt64], UInt64) = ([], Self.seed)
        for length in 0...min(name.count, Self.hashedBytesMax) {
            if length > 0 { hash = Self.hash(hash, name[length - 1]) }
            if lengthCounts[length] > 0, let ids = queries[hash] { found += ids }
        }
        return found
    }

    private static func names(of filter: ChangeFilter) -> [ArraySlice<UInt8>] {
        (filter.keys + filter.prefixes).map { $0.prefix(hashedBytesMax) }
    }

    private static func hash(_ hash: UInt64, _ byte: UInt8) -> UInt64 { (hash ^ UInt64(byte)) &* prime }
}
