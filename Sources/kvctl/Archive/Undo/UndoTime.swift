import ArgumentParser
import KVBackup
import KVInspection

/// A time as an operator writes it.
enum UndoTime: Equatable, Sendable {
    /// In milliseconds since 1970.
    case at(UInt64)
    case ago(milliseconds: UInt64)
    /// The latest time that the backups have.
    case end

    /// The node that gave a time and the node that gives the present may differ by this much.
    private static let clockToleranceMs: UInt64 = 1_000
    private static let units = [
        "sec": "s", "secs": "s", "second": "s", "seconds": "s", "min": "m", "mins": "m", "minute": "m", "minutes": "m",
        "hour": "h", "hours": "h", "day": "d", "days": "d",
    ]

    /// Takes the times of `--until`, also without seconds or with `UTC`, and spans such as `1h30m` or `5 minutes ago`.
    init(parsing given: String) throws {
        let text = given.split(whereSeparator: \.isWhitespace).joined(separator: " ").lowercased()
        let full = text.replacing(#/ ?(?:utc|z)$/#, with: "z")
            .replacing(#/ ?([+-]\d\d):?(\d\d)$/#) { "\($0.1):\($0.2)" }
            .replacing(#/^(\S{10}[t ]\d\d:\d\d)([z+-])/#) { "\($0.1):00\($0.2)" }
        if text == "end" {
            self = .end
        } else if case .time(let milliseconds) = WALReplay.ReplayEnd(full) {
            self = .at(milliseconds)
        } else if let milliseconds = Self.span(text) {
            self = .ago(milliseconds: milliseconds)
        } else {
            throw ValidationError(
                "expected a time with its zone (2026-03-01T12:00:00Z or 2026-03-01T13:00+01:00), a time ago (10m or"
                    + " 1h30m), time:MILLISECONDS since 1970, or end"
            )
        }
    }

    private static func span(_ text: String) -> UInt64? {
        guard let parts = text.wholeMatch(of: #/-?((?:\d{1,9} ?[a-z]+? ?)+?)(?:ago)?/#)?.1 else { return nil }
        var total = Duration.zero
        for part in parts.matches(of: #/(\d+) ?([a-z]+)/#) {
            guard let span = TimeSpan(argument: part.1 + (units[String(part.2)] ?? String(part.2))) else { return nil }
            total += span.duration
        }
        return UInt64(exactly: (total / .milliseconds(1)).rounded())
    }

    var isAbsolute: Bool { if case .at = self { true } else { false } }

    /// A text that is equal for equal times, and that does not change between releases.
    var identity: String {
        switch self {
        case .at(let milliseconds): "at \(milliseconds)"
        case .ago(let milliseconds): "ago \(milliseconds)"
        case .end: "end"
        }
    }

    /// The time in milliseconds since 1970; nil for `end`.
    /// - Throws: if the time is in the future.
    func resolved(nowMs: UInt64) throws -> UInt64? {
        switch self {
        case .end: return nil
        case .ago(let milliseconds): return nowMs - min(nowMs, milliseconds)
        case .at(let timeMs):
            guard timeMs > nowMs + Self.clockToleranceMs else { return timeMs }
            throw CtlFailure.badRequest(
                "\(backupTimeText(timeMs)) is in the future, because the cluster's time is \(backupTimeText(nowMs));"
                    + " check the date and the time zone"
            )
        }
    }
}
