import ArgumentParser

/// A duration argument with a unit, such as `5s`.
struct TimeSpan: ExpressibleByArgument, CustomStringConvertible {
    let duration: Duration

    init(_ duration: Duration) {
        self.duration = duration
    }

    init?(argument: String) {
        let units: [(String, Int64)] = [("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)]
        for (unit, milliseconds) in units where argument.hasSuffix(unit) {
            guard let number = Int64(argument.dropLast(unit.count)), number > 0 else { continue }
            let (total, overflow) = number.multipliedReportingOverflow(by: milliseconds)
            guard !overflow else { return nil }
            duration = .milliseconds(total)
            return
        }
        return nil
    }

    /// Adds the expected form to a usage error about a duration, for which ArgumentParser gives no cause.
    static func explaining(_ message: String) -> String {
        message.replacing(#/is invalid for '--[a-z-]+ <(?:duration|30s\|5m\|1h)>'(?=\n|$)/#) {
            "\($0.output): expected a whole number above 0 with one of the units ms, s, m, h and d"
        }
    }

    var description: String { "\(duration)" }
    var defaultValueDescription: String {
        let milliseconds = duration / .milliseconds(1)
        return milliseconds >= 1000 ? "\(Int(milliseconds / 1000))s" : "\(Int(milliseconds))ms"
    }
}
