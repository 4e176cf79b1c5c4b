import Glibc

/// The three ways in which S3 writes a time, converted from and to seconds since 1970.
package enum S3Time {
    static var now: Int { time(nil) }

    /// Formats a time like `20130524T000000Z`.
    static func stamp(_ seconds: Int) -> String {
        var (seconds, parts) = (seconds, tm())
        gmtime_r(&seconds, &parts)
        let pairs = [parts.tm_mon + 1, parts.tm_mday, parts.tm_hour, parts.tm_min, parts.tm_sec].map {
            ($0 < 10 ? "0" : "") + String($0)
        }
        return "\(parts.tm_year + 1900)\(pairs[..<2].joined())T\(pairs[2...].joined())Z"
    }

    /// Reads a time like `2013-05-24T00:00:00.000Z`.
    package static func seconds(iso text: String) -> Int? {
        guard text.hasSuffix("Z") else { return nil }
        return seconds(text.prefix(19).split { "-T:".contains($0) }.map { UInt16($0) })
    }

    /// Reads a time like `Fri, 24 May 2013 00:00:00 GMT`.
    package static func seconds(http text: String) -> Int? {
        let words = text.split { " :".contains($0) }
        let months = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split(separator: " ")
        guard words.count == 8, let month = months.firstIndex(of: words[2]) else { return nil }
        return seconds([UInt16(words[3]), UInt16(month + 1), UInt16(words[1])] + words[4...6].map { UInt16($0) })
    }

    private static func seconds(_ fields: [UInt16?]) -> Int? {
        let numbers = fields.compactMap { $0.map(Int32.init) }
        guard fields.count == 6, numbers.count == 6, (1970...9999).contains(numbers[0]) else { return nil }
        var parts = tm()
        (parts.tm_year, parts.tm_mon, parts.tm_mday) = (numbers[0] - 1900, numbers[1] - 1, numbers[2])
        (parts.tm_hour, parts.tm_min, parts.tm_sec) = (numbers[3], numbers[4], numbers[5])
        return timegm(&parts)
    }
}
