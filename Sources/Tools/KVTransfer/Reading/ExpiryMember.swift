import KVClient
import KVJSON

/// Reads the `expiresAt` of a JSON object, for a key or for a field of a hash.
enum ExpiryMember {
    /// The range of timestamps that were probably given in seconds instead of milliseconds.
    ///
    /// Read as seconds, they cover the years 1973 to 5138. Read as milliseconds, they would all be before 1974.
    private static let likelySeconds: Range<UInt64> = 100_000_000..<100_000_000_000

    /// The time in milliseconds since 1970; 0 for never.
    static func read(_ members: [String: JSONMember]) throws(JSONError) -> UInt64 {
        guard let member = try find(in: members) else { return 0 }
        let text = trimmedText(member.bytes[...])
        if text.isEmpty || text == "null" { return 0 }
        func refusal(_ reason: String) -> JSONError {
            JSONError(what: "expiresAt '\(escapedText(Array(text.utf8.prefix(60))))' \(reason)")
        }
        if let number = UInt64(text) ?? Double(text).flatMap({ $0 < 0 ? nil : UInt64(exactly: $0.rounded(.up)) }) {
            guard !likelySeconds.contains(number) else {
                throw refusal("looks like seconds; write milliseconds since 1970, such as \(number)000")
            }
            return number
        }
        var date = DateScanner(rest: Array(text.uppercased().utf8)[...])
        guard let time = date.milliseconds() else {
            throw refusal("is neither milliseconds since 1970 nor a time with its zone, such as 2030-01-31T12:00:00Z")
        }
        // An expiry of 0 means "never", so dates at or before the Unix epoch are stored as 1, which is also in the
        // past.
        return UInt64(max(1, time))
    }

    /// Finds the `expiresAt` member, accepting other spellings such as `ExpiresAt` and `expires_at`.
    private static func find(in members: [String: JSONMember]) throws(JSONError) -> JSONMember? {
        if let member = members["expiresAt"] { return member }
        var found: JSONMember?
        for (name, member) in members where name.utf8.count >= "expiresAt".utf8.count {
            guard foldedName(Array(name.utf8)[...]).filter({ !"_- ".contains($0) }) == "expiresat" else { continue }
            guard found == nil else { throw JSONError(what: "expiresAt is there in two spellings; remove one") }
            found = member
        }
        return found
    }
}

/// Parses an RFC 3339 time, or the variant that databases print: `2030-01-31 12:00:00+01`.
private struct DateScanner {
    var rest: ArraySlice<UInt8>

    /// The time in milliseconds since 1970; nil if the text is not a valid time.
    mutating func milliseconds() -> Int? {
        guard let days = days(), take("T") || take(" "), let hour = number(0...23), take(":"),
            let minute = number(0...59), let second = take(":") ? number(0...60) : 0
        else { return nil }
        var fraction = 0
        if take(".") {
            var unit = 100
            while let digit = number(0...9, digits: 1) { (fraction, unit) = (fraction + digit * unit, unit / 10) }
        }
        guard let zone = zoneMinutes(), rest.isEmpty else { return nil }
        let minutes = (days * 24 + hour) * 60 + minute - zone
        return (minutes * 60 + second) * 1_000 + fraction
    }

    private mutating func days() -> Int? {
        func leapYears(through year: Int) -> Int { year / 4 - year / 100 + year / 400 }
        guard let year = number(1...9_999, digits: 4), take("-"), let month = number(1...12), take("-") else {
            return nil
        }
        let february = 28 + leapYears(through: year) - leapYears(through: year - 1)
        let lengths = [31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
        guard let day = number(1...lengths[month - 1]) else { return nil }
        let newYear = (year - 1_970) * 365 + leapYears(through: year - 1) - leapYears(through: 1_969)
        return lengths.prefix(month - 1).reduce(newYear + day - 1, +)
    }

    private mutating func zoneMinutes() -> Int? {
        _ = take(" ")
        if take("Z") || take("UTC") { return 0 }
        let isBehind = take("-")
        guard isBehind || take("+"), let hours = number(0...23),
            let minutes = take(":") || !rest.isEmpty ? number(0...59) : 0
        else { return nil }
        return (hours * 60 + minutes) * (isBehind ? -1 : 1)
    }

    private mutating func take(_ text: String) -> Bool {
        guard rest.starts(with: text.utf8) else { return false }
        rest = rest.dropFirst(text.utf8.count)
        return true
    }

    private mutating func number(_ range: ClosedRange<Int>, digits count: Int = 2) -> Int? {
        let digits = rest.prefix(count).prefix { (0x30...0x39).contains($0) }
        let number = digits.reduce(0) { $0 * 10 + Int($1 - 0x30) }
        guard digits.count == count, range.contains(number) else { return nil }
        rest = rest.dropFirst(count)
        return number
    }
}
