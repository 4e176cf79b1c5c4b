import Glibc

/// Formats UTC times in the syntax that `--until` accepts.
enum UTCTime {
    /// Milliseconds since 1970 as `2026-03-01T12:00:00.000Z`.
    static func text(_ milliseconds: UInt64) -> String {
        var (seconds, parts) = (time_t(milliseconds / 1_000), tm())
        // It cannot fail, because even the largest value has a year that fits into 32 bits.
        gmtime_r(&seconds, &parts)
        let date = "\(padded(parts.tm_year + 1_900, 4))-\(padded(parts.tm_mon + 1, 2))-\(padded(parts.tm_mday, 2))"
        let time = [parts.tm_hour, parts.tm_min, parts.tm_sec].map { padded($0, 2) }.joined(separator: ":")
        return "\(date)T\(time).\(padded(Int32(milliseconds % 1_000), 3))Z"
    }

    private static func padded(_ number: Int32, _ count: Int) -> String {
        let digits = "\(number)"
        return String(repeating: "0", count: max(0, count - digits.count)) + digits
    }
}
