/// Identifies a backup or a round of log shipping.
///
/// Each term of group 0 has one director, so stamps are unique. A newer director's stamps are greater, even if its
/// clock is behind.
package struct Stamp: Hashable, Comparable, Codable, Sendable, CustomStringConvertible {
    let term: UInt64
    /// When the work began, in milliseconds since 1970.
    let timeMs: UInt64

    /// The stamp of work that begins now, which is greater than `previous` even if the clock has stepped back.
    init(term: UInt64, nowMs: UInt64, after previous: Stamp? = nil) {
        self.term = term
        timeMs = max(nowMs, previous.flatMap { $0.term == term ? $0.timeMs &+ 1 : nil } ?? 0)
    }

    init?(term: Substring, timeMs: Substring) {
        guard let term = UInt64(term), let timeMs = UInt64(timeMs) else { return nil }
        self.init(term: term, nowMs: timeMs)
    }

    /// Text that sorts like the stamps.
    package var description: String {
        Self.padded(term, ArchiveFormat.termDigits) + "-" + Self.padded(timeMs, ArchiveFormat.timeDigits)
    }

    /// The common start of the names of this round's objects.
    var roundPrefix: String {
        "\(ArchiveFormat.logPrefix)\(description.dropLast(ArchiveFormat.folderTimeDigits))/\(self)"
    }

    package static func < (a: Stamp, b: Stamp) -> Bool { (a.term, a.timeMs) < (b.term, b.timeMs) }

    private static func padded(_ number: UInt64, _ digits: Int) -> String {
        let text = String(number)
        return String(repeating: "0", count: max(0, digits - text.count)) + text
    }
}
