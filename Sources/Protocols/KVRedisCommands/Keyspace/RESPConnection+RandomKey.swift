import KVAccess
import KVBase
import KVRequests
import NIOCore

extension RESPConnection {
    /// Picks a key from a page that starts at a random position between the first key and the last.
    func findRandomKey(_ first: ScanRequest, in database: Database, _ sequence: UInt64) {
        let service = self.service
        let end: @Sendable (Result<ScanPage, ServiceError>) -> Void = { [self] result in
            switch result {
            case .failure(let error): fail(sequence, error)
            case .success(let page):
                let key = page.rows.randomElement()?.key
                finish(sequence) { output, isRESP3 in
                    guard let key else { return output.writeNull(isRESP3: isRESP3) }
                    key.withUnsafeBytes { output.writeBulk($0) }
                }
            }
        }
        service.scan(first, in: database) { result in
            guard case .success(let page) = result, page.hasMore else { return end(result) }
            // Find the last key, then read a page in between. If that page is empty, use the first page.
            var last = first
            (last.limit, last.isReversed) = (1, true)
            service.scan(last, in: database) { found in
                guard case .success(let tail) = found, let low = page.rows.first?.key, let high = tail.rows.first?.key
                else { return end(found) }
                var middle = first
                middle.start = between(low, high)
                service.scan(middle, in: database) { result in
                    if case .success(let rest) = result, rest.rows.isEmpty {
                        end(.success(page))
                    } else {
                        end(result)
                    }
                }
            }
        }
    }
}

/// A random key between two keys, starting with their common prefix.
private func between(_ low: [UInt8], _ high: [UInt8]) -> [UInt8] {
    var start: [UInt8] = []
    var index = 0
    while index < low.count, index < high.count, low[index] == high[index] {
        start.append(low[index])
        index += 1
    }
    let least = index < low.count ? low[index] : 0
    let most = index < high.count ? high[index] : .max
    start.append(UInt8.random(in: least...max(least, most)))
    for _ in 0..<16 { start.append(UInt8.random(in: 0x20...0x7e)) }
    return start
}
