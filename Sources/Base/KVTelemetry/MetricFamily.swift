/// The object that holds the value of one time series.
enum Instrument {
    case counter(Counter)
    case gauge(Gauge)
    case histogram(Histogram)
}

/// A metric with one instrument for each set of label values, and their pre-rendered text.
struct MetricFamily {
    /// An instrument and its labels as they are exposed: `a="1",b="2"`.
    struct Series {
        let instrument: Instrument
        let values: [String]
        let labels: [UInt8]
    }

    let metric: Metric
    /// Sorted by label values.
    private(set) var series: [Series] = []
    private var instruments: [[String]: Instrument] = [:]
    /// The `le="…"` label of each bucket, ending with `+Inf`; empty unless the metric is a histogram.
    let bounds: [[UInt8]]
    let bucketName: [UInt8]
    let sumName: [UInt8]
    let countName: [UInt8]

    init(_ metric: Metric) {
        self.metric = metric
        if case .histogram(let bounds) = metric.kind {
            self.bounds = (bounds + [.infinity]).map { Array("le=\"\($0.exposed)\"".utf8) }
        } else {
            bounds = []
        }
        bucketName = Array("\(metric.name)_bucket".utf8)
        sumName = Array("\(metric.name)_sum".utf8)
        countName = Array("\(metric.name)_count".utf8)
    }

    /// The instrument with these label values, if there is one.
    func instrument(_ values: [String]) -> Instrument? { instruments[values] }

    /// Adds an instrument whose label values are new.
    @export(interface)
    mutating func add(_ instrument: Instrument, _ values: [String]) {
        let labels = zip(metric.labels, values).map { "\($0.rawValue)=\"\(escaped($1, quotes: true))\"" }
        let one = Series(instrument: instrument, values: values, labels: Array(labels.joined(separator: ",").utf8))
        var index = 0
        var end = series.count
        while index < end {
            let middle = (index + end) / 2
            if series[middle].values.lexicographicallyPrecedes(values) { index = middle + 1 } else { end = middle }
        }
        series.insert(one, at: index)
        instruments[values] = instrument
    }
}

/// Escapes a label value, or a help text if `quotes` is false.
func escaped(_ text: String, quotes: Bool) -> String {
    var result = ""
    for scalar in text.unicodeScalars {
        switch scalar {
        case "\\": result += "\\\\"
        case "\n": result += "\\n"
        case "\"" where quotes: result += "\\\""
        default: result.unicodeScalars.append(scalar)
        }
    }
    return result
}
