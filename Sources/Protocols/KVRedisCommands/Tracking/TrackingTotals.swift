import KVTelemetry
import Synchronization

/// Totals and limits for CLIENT TRACKING, across all event loops of a listener.
final class TrackingTotals: Sendable {
    struct Numbers: Sendable {
        var clients = 0
        var prefixes = 0
        var keys = 0
        /// The number of tracked (key, client) pairs.
        var items = 0
        var bytes = 0
        /// The value of `tracking-table-max-keys`; 0 for no limit.
        var keysMax: Int
        let bytesMax: Int

        var isOverLimit: Bool { hasTooManyKeys || bytes > bytesMax }
        var hasTooManyKeys: Bool { keysMax > 0 && keys > keysMax }
    }

    private let numbers: Mutex<Numbers>
    private let gauge: Gauge

    init(_ settings: RESPSettings, _ gauge: Gauge) {
        numbers = Mutex(Numbers(keysMax: settings.trackedKeysMax, bytesMax: settings.trackedBytesMax))
        self.gauge = gauge
    }

    var current: Numbers { numbers.withLock { $0 } }

    /// Updates the totals with `body`, and returns their new values.
    @discardableResult
    func change(_ body: (inout Numbers) -> Void) -> Numbers {
        let (before, after) = numbers.withLock { numbers in
            let before = numbers.keys
            body(&numbers)
            return (before, numbers)
        }
        if after.keys != before { gauge.add(Double(after.keys - before)) }
        return after
    }
}
