import KVBase
import KVRequests
import KVService

/// Reads one page of the keys that a user may read.
///
/// Grants and prefix patterns such as `app:*` translate into key ranges. For other patterns, the rows must also be
/// filtered, and the scan continues until it finds a readable row. Clients resume after a page's last key, so a page
/// must end in a key that the user may see.
struct ReadableScan: Sendable {
    /// The minimum number of rows per follow-up scan, so that a small page size does not slow down skipping unreadable
    /// keys.
    private static let stepRowsMin = 1_000

    let service: any KeyValueService
    let principal: Principal
    let request: ScanRequest
    let completion: KeyValueService.ScanCompletion

    func start() {
        let ranges = principal.readableRanges
        guard principal.permit?.readsWholePrefixes == false else {
            return service.scan(request, within: ranges, completion: completion)
        }
        read(request, within: ranges)
    }

    private func read(_ step: ScanRequest, within ranges: [KeyRange]) {
        service.scan(step, within: ranges) { result in
            guard case .success(var page) = result, let last = page.rows.last?.key else { return completion(result) }
            page.rows.removeAll { row in !row.key.withUnsafeBytes { principal.mayDo(.read, with: $0) } }
            guard page.rows.isEmpty, page.hasMore else {
                let limit = max(1, request.limit)
                if page.rows.count > limit { (page.rows, page.hasMore) = (Array(page.rows.prefix(limit)), true) }
                return completion(.success(page))
            }
            page.charge?.end()
            var next = step
            next.limit = max(step.limit, Self.stepRowsMin)
            if step.isReversed { next.end = last } else { next.start = last + [0] }
            read(next, within: ranges)
        }
    }
}
