import KVBase
import Synchronization

/// Holds all metrics of a process.
///
/// 1. Code looks up an instrument once, by metric and label values, and keeps it.
/// 2. Values that are cheaper to poll than to track are set at each scrape by `collect` callbacks.
/// 3. `exposition` runs those callbacks and renders every instrument.
///
/// Beyond `instrumentsMax`, new label values get an instrument that is not exposed. `kv_metrics_dropped_total` counts
/// these cases.
package final class MetricRegistry: Sendable {
    private struct State {
        var families: [String: MetricFamily] = [:]
        var collectors: [@Sendable (MetricRegistry) -> Void] = []
        var count = 0
    }

    /// The maximum number of instruments across all metrics.
    package let instrumentsMax: Int
    /// Whether protocol servers count and time requests; if false, their metrics stay at zero.
    package let countsRequests: Bool
    private let state = Mutex(State())
    private let scrape = Mutex(())
    /// Counts the instruments requested beyond `instrumentsMax`.
    let dropped = Counter()

    package init(instrumentsMax: Int = 20_000, countsRequests: Bool = true) {
        self.instrumentsMax = instrumentsMax
        self.countsRequests = countsRequests
    }

    /// Returns the counter with these label values, and creates it on first use.
    /// - Precondition: the metric is a counter, and there is one value for each of its labels.
    package func counter(_ metric: Metric, _ values: String...) -> Counter {
        guard case .counter(let counter) = instrument(metric, values) else {
            preconditionFailure("\(metric.name) is not a counter")
        }
        return counter
    }

    /// Returns the gauge with these label values, and creates it on first use.
    /// - Precondition: the metric is a gauge, and there is one value for each of its labels.
    package func gauge(_ metric: Metric, _ values: String...) -> Gauge {
        guard case .gauge(let gauge) = instrument(metric, values) else {
            preconditionFailure("\(metric.name) is not a gauge")
        }
        return gauge
    }

    /// Returns the histogram with these label values, and creates it on first use.
    /// - Precondition: the metric is a histogram, and there is one value for each of its labels.
    package func histogram(_ metric: Metric, _ values: String...) -> Histogram {
        guard case .histogram(let histogram) = instrument(metric, values) else {
            preconditionFailure("\(metric.name) is not a histogram")
        }
        return histogram
    }

    /// Registers `body` to set polled values at the start of every scrape.
    ///
    /// It may run on any thread, and must not start a scrape.
    package func collect(_ body: @escaping @Sendable (MetricRegistry) -> Void) {
        state.withLock { $0.collectors.append(body) }
    }

    /// Removes all series of a metric, so that obsolete series, such as a removed peer's, are no longer exposed.
    package func removeAll(_ metric: Metric) {
        state.withLock { state in
            state.count -= state.families[metric.name]?.series.count ?? 0
            state.families[metric.name] = nil
        }
    }

    /// Returns the instrument with these label values, and creates it on first use.
    func instrument(_ metric: Metric, _ values: [String]) -> Instrument {
        precondition(
            values.count == metric.labels.count,
            "\(metric.name) has \(metric.labels.count) labels, not \(values.count)"
        )
        return state.withLock { state in
            if let known = state.families[metric.name]?.instrument(values) { return known }
            let made: Instrument =
                switch metric.kind {
                case .counter: .counter(Counter())
                case .gauge: .gauge(Gauge())
                case .histogram(let bounds):
                    .histogram(Histogram(bounds: bounds, scale: metric.unit == .seconds ? 1e9 : 1))
                }
            guard state.count < instrumentsMax else {
                dropped.add()
                return made
            }
            state.count += 1
            state.families[metric.name, default: MetricFamily(metric)].add(made, values)
            return made
        }
    }

    func series(of metric: Metric) -> [MetricFamily.Series] {
        state.withLock { $0.families[metric.name]?.series ?? [] }
    }

    /// Runs the collectors, then returns all families, sorted by name.
    func families() -> [MetricFamily] {
        // Scrapes are serialized, because a collector may temporarily remove instruments. Lock order: `scrape`, then
        // `state`.
        scrape.withLock { _ in
            for collector in state.withLock({ $0.collectors }) { collector(self) }
            return state.withLock { $0.families.values.ordered { $0.metric.name < $1.metric.name } }
        }
    }
}
