import KVAccess
import KVBase
import KVRequests
import KVService

/// Reads one page of a SCAN, and finds the position of the next page.
struct ScanPageRun: SessionPart {
    /// Takes the page's rows, and the next position; nil at the end of the scan.
    typealias Completion = @Sendable ([ScanPage.Row], ScanPosition?) -> Void

    let session: RedisSession
    let request: ScanRequest
    let database: Database
    /// The command, which fails if the page cannot be read.
    let sequence: UInt64

    func read(_ known: ScanGaps?, _ completion: @escaping Completion) {
        service.scan(request, in: database) { result in
            guard let page = session.replies.value(of: result, orFail: sequence) else { return }
            guard page.hasMore else { return completion(page.rows, nil) }
            // A page can be empty although more keys follow; the scan then resumes at the same key.
            let reached = page.rows.last.map { $0.key + [0] } ?? request.start
            guard var gaps = known else { return completion(page.rows, ScanPosition(reached, request.slots)) }
            guard let key = gaps.skip(from: reached) else { return completion(page.rows, nil) }
            let first = page.rows.first?.key ?? request.start
            guard let prefix = gaps.prefixToLookUp(afterPageFrom: first, to: key, under: request.prefix) else {
                return completion(page.rows, position(at: key, gaps))
            }
            lookUp(prefix, from: key, gaps) { completion(page.rows, position(at: key, $0)) }
        }
    }

    /// Adds the gap behind the last key with a prefix; if the look-up fails, the scan goes on without that gap.
    private func lookUp(
        _ prefix: [UInt8],
        from key: [UInt8],
        _ known: ScanGaps,
        _ completion: @escaping @Sendable (ScanGaps) -> Void
    ) {
        var last = request
        (last.start, last.prefix, last.limit, last.isReversed) = (key, prefix, 1, true)
        service.scan(last, in: database) { result in
            var gaps = known
            if case .success(let page) = result, !page.rows.isEmpty || !page.hasMore {
                let start = page.rows.first.map { $0.key + [0] } ?? key
                gaps.note(noKeysFrom: start, under: prefix)
            }
            completion(gaps)
        }
    }

    private func position(at key: [UInt8], _ gaps: ScanGaps) -> ScanPosition {
        var position = ScanPosition(key, request.slots)
        position.gaps = gaps
        return position
    }
}
