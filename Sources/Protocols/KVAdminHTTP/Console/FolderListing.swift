import KVRequests

/// Builds one page of the keys under a prefix, and combines the keys that share a longer prefix into a folder.
///
/// It skips the rest of a large folder, so a page costs about the same however many keys the folders hold. The caller
/// passes the result of each `request` to `take`, until `request` is nil.
struct FolderListing {
    enum Entry: Equatable {
        case key(ScanPage.Row)
        /// The name ends with the delimiter. If `isExact` is false, the folder may hold more keys than `count`.
        case folder(name: [UInt8], count: Int, isExact: Bool)
    }

    /// A folder's keys are counted up to this number.
    static let countedMax = 100
    /// The limits on the scans and rows for one page.
    ///
    /// If the requested type is rare, a page can reach these limits and be empty although more keys follow.
    static let scansMax = 128
    static let rowsMax = 20_000
    private static let rowsPerFilteredScan = 1_000

    let prefix: [UInt8]
    /// If this is empty, there are no folders.
    let delimiter: [UInt8]
    /// If this is set, only keys of this type are listed and counted.
    let type: ValueType?
    let limit: Int

    private(set) var entries: [Entry] = []
    /// The first key that has not been examined or skipped; nil after the last key.
    private(set) var next: [UInt8]?
    private(set) var examinedCount = 0
    private var scanCount = 0
    private var isFull = false

    init(prefix: [UInt8], delimiter: [UInt8], type: ValueType?, start: [UInt8], limit: Int) {
        (self.prefix, self.delimiter, self.type, self.limit, next) = (prefix, delimiter, type, limit, start)
    }

    /// The next scan; nil if the page is finished.
    var request: ScanRequest? {
        guard let next, !isFull, !hasSpentBudget else { return nil }
        let rows = type == nil ? max(limit, Self.countedMax) + 1 : Self.rowsPerFilteredScan
        return ScanRequest(start: next, prefix: prefix, limit: rows, keysOnly: true)
    }

    private var hasSpentBudget: Bool { scanCount >= Self.scansMax || examinedCount >= Self.rowsMax }

    mutating func take(_ page: ScanPage) {
        scanCount += 1
        for row in page.rows where !isFull && next.map(row.key.lexicographicallyPrecedes) == false { take(row) }
        guard !isFull else { return }
        if !page.hasMore {
            next = nil
        } else if hasSpentBudget, case .folder(let name, let count, true)? = entries.last,
            next?.starts(with: name) == true
        {
            // Skip the rest of the folder, or the next page would list it again.
            skip(name, count: count)
        }
    }

    private mutating func take(_ row: ScanPage.Row) {
        if row.type == type ?? row.type {
            let folder = folder(of: row.key)
            if case .folder(let name, let count, _)? = entries.last, name == folder {
                guard count < Self.countedMax else { return skip(name, count: count) }
                entries[entries.count - 1] = .folder(name: name, count: count + 1, isExact: true)
            } else {
                isFull = entries.count == limit
                guard !isFull else { return }
                entries.append(folder.map { .folder(name: $0, count: 1, isExact: true) } ?? .key(row))
            }
        }
        examinedCount += 1
        next = row.key + [0]
    }

    /// Skips the rest of the last entry, which is a folder.
    private mutating func skip(_ name: [UInt8], count: Int) {
        entries[entries.count - 1] = .folder(name: name, count: count, isExact: false)
        next = KeyRange(prefix: name).end
    }

    /// The key up to and including the first delimiter after the prefix.
    private func folder(of key: [UInt8]) -> [UInt8]? {
        guard !delimiter.isEmpty else { return nil }
        let start = key.indices.dropFirst(prefix.count).first { key[$0...].starts(with: delimiter) }
        return start.map { Array(key[..<($0 + delimiter.count)]) }
    }
}
