package import KVBase
package import KVRequests

extension KeyValueService {
    package typealias ScanCompletion = @Sendable (Result<ScanPage, ServiceError>) -> Void

    /// Scans one database.
    ///
    /// Keys in the request and in the result have no database prefix.
    package func scan(_ request: ScanRequest, in database: Database, completion: @escaping ScanCompletion) {
        var stored = request
        stored.start = database.stored(request.start)
        stored.end = request.end.map { database.stored($0) }
        stored.prefix = database.stored(request.prefix)
        scan(stored, within: database.ranges()) { result in
            guard database != .first, case .success(var page) = result else { return completion(result) }
            for index in page.rows.indices { page.rows[index].key.removeFirst(Database.prefixCount) }
            completion(.success(page))
        }
    }

    /// Reads a page of the keys that are in one of the ranges, which must be ascending and disjoint.
    package func scan(_ request: ScanRequest, within ranges: [KeyRange], completion: @escaping ScanCompletion) {
        let asked = KeyRange(start: request.start, end: request.end).intersection(KeyRange(prefix: request.prefix))
        let parts = ranges.compactMap { asked?.intersection($0) }
        RangeScan(service: self, request: request, completion: completion)
            .read(request.isReversed ? parts.reversed()[...] : parts[...], after: [])
    }
}

/// Fills one page from several ranges, one range after the other.
private struct RangeScan: Sendable {
    /// Once a page has reached this size, no rows from further key ranges are added to it.
    private static let pageBytesMax = 4 << 20

    let service: any KeyValueService
    let request: ScanRequest
    let completion: KeyValueService.ScanCompletion

    func read(_ ranges: ArraySlice<KeyRange>, after rows: [ScanPage.Row]) {
        guard let range = ranges.first else { return completion(.success(ScanPage(rows: rows, hasMore: false))) }
        let bytes = rows.reduce(0) { $0 + $1.key.count + $1.value.count }
        // If the page is full, read one more row anyway to determine `hasMore`.
        let isFull = rows.count >= max(1, request.limit) || bytes >= Self.pageBytesMax
        scan(range, limit: isFull ? 1 : request.limit - rows.count, keysOnly: isFull) { page in
            if isFull, !page.rows.isEmpty { return completion(.success(ScanPage(rows: rows, hasMore: true))) }
            let rows = rows + page.rows
            guard !page.hasMore, ranges.count > 1 else {
                var last = page
                last.rows = rows
                return completion(.success(last))
            }
            if page.rows.isEmpty { skipEmpty(ranges.dropFirst(), rows) } else { read(ranges.dropFirst(), after: rows) }
        }
    }

    /// Skips empty ranges by looking up the next existing key.
    ///
    /// Most ranges are empty, because there is one range for every combination of readable prefix and database.
    private func skipEmpty(_ ranges: ArraySlice<KeyRange>, _ rows: [ScanPage.Row]) {
        guard ranges.count > 2, let near = ranges.first, let far = ranges.last else { return read(ranges, after: rows) }
        let (low, high) = request.isReversed ? (far, near) : (near, far)
        scan(KeyRange(start: low.start, end: high.end), limit: 1, keysOnly: true) { page in
            guard let key = page.rows.first?.key else { return read(page.hasMore ? ranges : [], after: rows) }
            let rest = ranges.drop {
                request.isReversed ? key.lexicographicallyPrecedes($0.start) : !$0.ends(after: key)
            }
            read(rest, after: rows)
        }
    }

    private func scan(_ range: KeyRange, limit: Int, keysOnly: Bool, _ next: @escaping @Sendable (ScanPage) -> Void) {
        var part = request
        (part.start, part.end, part.limit) = (range.start, range.end, limit)
        part.keysOnly = request.keysOnly || keysOnly
        service.scan(part) { result in
            if case .success(let page) = result { next(page) } else { completion(result) }
        }
    }
}
