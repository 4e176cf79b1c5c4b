package enum ExpositionFormat: Sendable {
    /// Prometheus text, version 0.0.4.
    case prometheus
    /// OpenMetrics text, version 1.0.0.
    case openMetrics

    /// Chooses the format by the weights of an `Accept` header (RFC 9110, 12.5.1).
    ///
    /// The default is Prometheus text. OpenMetrics wins a tie if the header names it explicitly.
    package init(accept: String) {
        let ranges = accept.lowercased().split(separator: ",").map(MediaRange.init)
        let openMetrics = MediaRange.weight(of: "application/openmetrics-text", in: ranges)
        let plain = MediaRange.weight(of: "text/plain", in: ranges)
        let isPreferred = openMetrics.isNamed ? openMetrics.weight >= plain.weight : openMetrics.weight > plain.weight
        self = isPreferred && openMetrics.weight > 0 ? .openMetrics : .prometheus
    }

    /// The `Content-Type` to answer with.
    package var contentType: String {
        switch self {
        case .prometheus: "text/plain; version=0.0.4; charset=utf-8"
        case .openMetrics: "application/openmetrics-text; version=1.0.0; charset=utf-8"
        }
    }
}

/// One of the types that a client accepts, such as `text/*;q=0.5`.
private struct MediaRange {
    private let type: Substring
    private let weight: Double

    init(_ text: Substring) {
        let parts = text.split(separator: ";").map { $0.drop { $0 == " " || $0 == "\t" } }
        type = (parts.first ?? "").prefix { $0 != " " && $0 != "\t" }
        let quality = parts.dropFirst().first { $0.hasPrefix("q=") }
        weight = quality.map { Double($0.dropFirst(2).prefix { $0 != " " && $0 != "\t" }) ?? 0 } ?? 1
    }

    /// The weight of the most specific media range that matches `type`.
    ///
    /// Among equally specific ranges, the highest weight wins.
    static func weight(of type: String, in ranges: [MediaRange]) -> (weight: Double, isNamed: Bool) {
        let group = "\(type.prefix { $0 != "/" })/*"
        for (name, isNamed) in [(type, true), (group, false), ("*/*", false)] {
            let weights = ranges.filter { $0.type == name }.map(\.weight)
            if let highest = weights.max() { return (highest, isNamed) }
        }
        return (0, false)
    }
}

extension MetricRegistry {
    /// Renders all metrics, sorted by name and label values.
    ///
    /// Names, labels and bounds are rendered when an instrument is created, so a scrape formats only numbers.
    package func exposition(_ format: ExpositionFormat = .prometheus) -> String {
        var text = ExpositionText()
        var families = families()
        if dropped.value > 0 {
            var family = MetricFamily(.droppedTotal)
            family.add(.counter(dropped), [])
            families.append(family)
        }
        let names = Set(families.map(\.metric.name))
        for family in families { family.write(format, beside: names, to: &text) }
        if format == .openMetrics { text.append("# EOF\n") }
        return String(decoding: text.bytes, as: UTF8.self)
    }
}

extension MetricFamily {
    /// Writes the family; `names` holds the names of all families in this scrape.
    func write(_ format: ExpositionFormat, beside names: Set<String>, to text: inout ExpositionText) {
        // In OpenMetrics, a counter's samples end in `_total` but its family does not. A family's name must end with
        // its unit.
        var (name, kind) = (metric.name, metric.kind.name)
        var sample = name
        if format == .openMetrics, metric.kind == .counter {
            let base = name.hasSuffix("_total") ? String(name.dropLast("_total".count)) : name
            if base != name, names.contains(base) {
                // Dropping `_total` would clash with a gauge, such as `kv_connections`. Declaring the type `unknown`
                // lets the counter keep its full name.
                kind = "unknown"
            } else {
                (name, sample) = (base, base + "_total")
            }
        }
        text.append("# HELP \(name) \(escaped(metric.help, quotes: false))\n# TYPE \(name) \(kind)\n")
        if format == .openMetrics, metric.unit != .none, name.hasSuffix("_" + metric.unit.rawValue) {
            text.append("# UNIT \(name) \(metric.unit.rawValue)\n")
        }
        let sampleBytes = Array(sample.utf8)
        for one in series {
            switch one.instrument {
            case .counter(let counter):
                text.append(sampleBytes, one.labels)
                // Time counters store nanoseconds, but are exposed in seconds.
                if metric.unit == .seconds {
                    text.append(Double(counter.value) / 1e9)
                } else {
                    text.append(counter.value)
                }
                text.endLine()
            case .gauge(let gauge):
                text.append(sampleBytes, one.labels)
                text.append(gauge.value)
                text.endLine()
            case .histogram(let histogram):
                write(histogram, one.labels, to: &text)
            }
        }
    }

    private func write(_ histogram: Histogram, _ labels: [UInt8], to text: inout ExpositionText) {
        let (counts, sum) = histogram.read()
        var total: UInt64 = 0
        for (count, bound) in zip(counts, bounds) {
            total += count
            text.append(bucketName, labels, and: bound)
            text.append(total)
            text.endLine()
        }
        text.append(sumName, labels)
        text.append(sum)
        text.endLine()
        text.append(countName, labels)
        text.append(total)
        text.endLine()
    }
}

/// Builds the response text of a scrape.
struct ExpositionText {
    private(set) var bytes: [UInt8] = []

    init() { bytes.reserveCapacity(256 << 10) }

    mutating func append(_ text: String) { bytes.append(contentsOf: text.utf8) }

    /// Appends a sample's name and labels, followed by the space that precedes the value.
    mutating func append(_ name: [UInt8], _ labels: [UInt8], and last: [UInt8] = []) {
        bytes.append(contentsOf: name)
        if !labels.isEmpty || !last.isEmpty {
            bytes.append(UInt8(ascii: "{"))
            bytes.append(contentsOf: labels)
            if !labels.isEmpty && !last.isEmpty { bytes.append(UInt8(ascii: ",")) }
            bytes.append(contentsOf: last)
            bytes.append(UInt8(ascii: "}"))
        }
        bytes.append(UInt8(ascii: " "))
    }

    mutating func append(_ number: UInt64) {
        var rest = number
        let start = bytes.count
        repeat {
            bytes.append(UInt8(ascii: "0") + UInt8(rest % 10))
            rest /= 10
        } while rest > 0
        bytes[start...].reverse()
    }

    mutating func append(_ number: Double) {
        if number >= 0, number < 1e15, number == number.rounded() {
            append(UInt64(number))
        } else {
            append(number.exposed)
        }
    }

    mutating func endLine() { bytes.append(UInt8(ascii: "\n")) }
}

extension Double {
    /// The number in Prometheus syntax.
    var exposed: String {
        if isNaN { return "NaN" }
        if isInfinite { return self < 0 ? "-Inf" : "+Inf" }
        if self == rounded(), abs(self) < 1e15 { return String(Int64(self)) }
        return String(self)
    }
}

extension Metric.Kind {
    fileprivate var name: String {
        switch self {
        case .counter: "counter"
        case .gauge: "gauge"
        case .histogram: "histogram"
        }
    }
}
