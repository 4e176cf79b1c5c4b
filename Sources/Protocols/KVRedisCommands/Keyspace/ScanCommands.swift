import KVAccess
import KVBase
import KVRequests

/// The handlers of SCAN, KEYS and RANDOMKEY, which read pages of keys from all shards.
struct ScanCommands: CommandHandlers {
    let session: RedisSession

    /// Picks a key from a page that starts at a random position between the first key and the last.
    private func findRandomKey(_ first: ScanRequest, in database: Database, _ sequence: UInt64) {
        let service = self.service
        let end: @Sendable (Result<ScanPage, ServiceError>) -> Void = { result in
            guard let page = session.replies.value(of: result, orFail: sequence) else { return }
            let key = page.rows.randomElement()?.key
            finish(sequence) { output, isRESP3 in
                guard let key else { return output.writeNull(isRESP3: isRESP3) }
                key.withUnsafeBytes { output.writeBulk($0) }
            }
        }
        service.scan(first, in: database) { result in
            guard case .success(let page) = result, page.hasMore else { return end(result) }
            // Find the last key, then read a page that starts between the first and last keys. If that page is empty,
            // use the first page.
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

    /// SCAN cursor [MATCH pattern] [COUNT n] [TYPE type].
    func scan(_ arguments: Arguments) throws(RESPError) {
        guard let cursor = scanCursor(arguments[1]) else { throw .own("ERR invalid cursor") }
        let options = try ScanOptions(arguments)
        let sequence = expectCustom()
        let scan = { @Sendable [consistency, database] (position: ScanPosition) in
            let request = ScanRequest(
                start: position.key,
                prefix: options.pattern?.prefix ?? [],
                limit: options.limit,
                keysOnly: true,
                consistency: consistency,
                slots: position.slots
            )
            let gaps = position.gaps ?? ScanGaps()
            ScanPageRun(session: session, request: request, database: database, sequence: sequence).read(gaps) {
                rows,
                next in
                answer(rows.filter { options.accepts($0) }, next: next, after: cursor, sequence)
            }
        }
        guard cursor != 0 else { return shared.findScanScope(of: info) { scan(ScanPosition([], $0)) } }
        service.scanPosition(cursor) { found in
            if let position = session.replies.value(of: found, orFail: sequence) { scan(ScanPosition(position)) }
        }
    }

    /// Answers SCAN with a page's keys and the next cursor.
    private func answer(_ rows: [ScanPage.Row], next: ScanPosition?, after cursor: UInt64, _ sequence: UInt64) {
        let next = next.map { service.keepScanPosition($0.bytes, after: cursor) } ?? 0
        finish(sequence) { output, _ in
            output.writeArrayHead(2)
            output.writeBulk(String(next))
            output.writeArrayHead(rows.count)
            for row in rows { row.key.withUnsafeBytes { output.writeBulk($0) } }
        }
    }

    /// KEYS pattern; fails if more than `keysMax` keys match.
    func keys(_ arguments: Arguments) throws(RESPError) {
        let pattern = try GlobPattern(argument: Array(arguments[1]))
        let sequence = expectCustom()
        shared.findScope { [consistency, database] slots in
            let request = ScanRequest(
                prefix: pattern.prefix,
                limit: 10_000,
                keysOnly: true,
                consistency: consistency,
                slots: slots
            )
            keysReader(pattern, in: database, sequence).read(request)
        }
    }

    private func keysReader(_ pattern: GlobPattern, in database: Database, _ sequence: UInt64) -> PageReader {
        let settings = shared.settings
        var keys: [[UInt8]] = []
        var bytes = 0
        return PageReader(session, sequence, in: database) { page in
            for row in page.rows where pattern.matches(row.key) {
                keys.append(row.key)
                bytes += row.key.count
            }
            guard keys.count <= settings.keysMax, bytes <= settings.outputBytesMax / 2 else {
                finish(sequence, .failed) { output, _ in
                    output.writeError("ERR KEYS matched more than \(settings.keysMax) keys or too many bytes: use SCAN")
                }
                return false
            }
            if page.hasMore { return true }
            finish(sequence) { [keys] output, _ in output.writeBulks(keys) }
            return false
        }
    }

    func randomKey(_ arguments: Arguments) throws(RESPError) {
        let sequence = expectCustom()
        shared.findScope { [consistency, database] slots in
            findRandomKey(
                ScanRequest(limit: 100, keysOnly: true, consistency: consistency, slots: slots),
                in: database,
                sequence
            )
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
