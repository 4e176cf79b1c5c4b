/// A histogram with fixed buckets and a single owner, for modules that do not depend on KVTelemetry.
///
/// An observation costs a search among about twenty bounds and two additions; nothing is allocated after `init`.
package struct Distribution: Sendable, Equatable {
    /// The upper bounds, ascending, inclusive.
    package let bounds: [UInt64]
    /// The number of observations in each bucket, not cumulative.
    ///
    /// The last bucket has no upper bound.
    package private(set) var counts: [UInt64]
    /// The sum of all observations.
    package private(set) var sum: UInt64 = 0

    package init(bounds: [UInt64]) {
        self.bounds = bounds
        counts = [UInt64](repeating: 0, count: bounds.count + 1)
    }

    /// An empty distribution with buckets suited to latencies in nanoseconds.
    package static var latency: Distribution { Distribution(bounds: latencyBounds) }
    /// An empty distribution with buckets suited to batch sizes.
    package static var count: Distribution { Distribution(bounds: countBounds) }

    /// Upper bounds for times, in nanoseconds: 50 µs … 10 s.
    package static let latencyBounds: [UInt64] = [
        50_000, 100_000, 200_000, 350_000, 500_000, 750_000, 1_000_000, 1_500_000, 2_500_000, 5_000_000, 10_000_000,
        25_000_000, 50_000_000, 100_000_000, 250_000_000, 500_000_000, 1_000_000_000, 2_500_000_000, 5_000_000_000,
        10_000_000_000,
    ]
    /// Upper bounds for counts: 1 … 4,096.
    package static let countBounds: [UInt64] = (0...12).map { 1 << $0 }

    /// Records `value` the given number of times.
    package mutating func observe(_ value: UInt64, times: UInt64 = 1) {
        var bucket = 0
        while bucket < bounds.count, bounds[bucket] < value { bucket += 1 }
        counts[bucket] &+= times
        sum &+= value &* times
    }

    package var total: UInt64 { counts.reduce(0, &+) }
}
