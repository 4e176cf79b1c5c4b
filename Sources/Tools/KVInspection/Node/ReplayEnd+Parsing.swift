import Glibc

extension WALReplay.ReplayEnd {
    /// Parses an index (`1234`), milliseconds since 1970 (`time:1772366400000`) or an RFC 3339 time.
    ///
    /// A time looks like `2026-03-01T12:00:00Z` or `2026-03-01T13:00:00+01:00`, and may have fractional seconds.
    package init?(_ text: String) {
        if let index = UInt64(text) {
            self = .index(index)
        } else if text.hasPrefix("time:"), let time = UInt64(text.dropFirst(5)) {
            self = .time(time)
        } else if let time = Self.milliseconds(text) {
            self = .time(time)
        } else {
            return nil
        }
    }

    /// Parses an RFC 3339 timestamp, and returns milliseconds since 1970.
    private static func milliseconds(_ text: String) -> UInt64? {
        let pattern = #/(\d{4})-(\d\d)-(\d\d)[Tt ](\d\d):(\d\d):(\d\d)(?:\.(\d{1,9}))?([Zz]|[+-]\d\d:\d\d)/#
        guard let match = text.wholeMatch(of: pattern), let offset = offsetMinutes(match.output.8),
            let year = Int32(match.output.1), let month = Int32(match.output.2), let day = Int32(match.output.3),
            let hour = Int64(match.output.4), let minute = Int64(match.output.5), let second = Int64(match.output.6),
            hour < 24, minute < 60, second <= 60, year >= 1970
        else { return nil }
        var date = tm()
        (date.tm_year, date.tm_mon, date.tm_mday) = (year - 1_900, month - 1, day)
        let midnight = Int64(timegm(&date))
        // `timegm` moves a day that does not exist, such as February 30, into another month.
        guard date.tm_mon == month - 1 else { return nil }
        let fraction = String((match.output.7.map(String.init) ?? "0").prefix(3))
        let padded = Int64(fraction + String(repeating: "0", count: 3 - fraction.count)) ?? 0
        let total = (midnight + (hour * 60 + minute - offset) * 60 + second) * 1000 + padded
        return UInt64(exactly: total)
    }

    /// The minutes by which a zone such as `Z` or `-03:30` is ahead of UTC.
    private static func offsetMinutes(_ zone: Substring) -> Int64? {
        if zone.count == 1 { return 0 }
        guard let hours = Int64(zone.dropFirst().prefix(2)), let minutes = Int64(zone.suffix(2)), hours < 24,
            minutes < 60
        else { return nil }
        return (zone.first == "-" ? -1 : 1) * (hours * 60 + minutes)
    }
}
