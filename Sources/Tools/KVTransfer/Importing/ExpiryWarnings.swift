import KVClient

/// Counts imported records whose expiry time looks as if it were in the wrong unit.
///
/// Such records only cause a warning, because a valid export can contain them too.
struct ExpiryWarnings {
    private struct Tally {
        var count = 0
        var firstLine: UInt64 = 0

        mutating func add(line: UInt64) {
            if count == 0 { firstLine = line }
            count += 1
        }

        func text(_ finding: String) -> String? {
            guard count > 0 else { return nil }
            let lines = "line \(firstLine)" + (count > 1 ? " and \(count - 1) more" : "")
            return "\(lines): expiresAt \(finding); its unit is milliseconds since 1970"
        }
    }

    private static let year10000: UInt64 = 253_402_300_800_000

    private var past = Tally()
    private var distant = Tally()

    /// `now` is in milliseconds since 1970.
    mutating func check(_ records: [Record], now: UInt64) {
        func hasPassed(_ time: UInt64) -> Bool { time != 0 && time <= now }
        for record in records {
            let hasPastField = record.collection?.elements.contains { hasPassed($0.expiresAt) } ?? false
            if hasPastField || hasPassed(record.expiresAt) { past.add(line: record.line) }
            if record.expiresAt >= Self.year10000 { distant.add(line: record.line) }
        }
    }

    /// The warnings; nil if there are none.
    var texts: [String]? {
        let texts = [
            past.text("has passed, so the key or field is not stored"), distant.text("is after the year 9999"),
        ]
        return past.count + distant.count > 0 ? texts.compactMap(\.self) : nil
    }
}
