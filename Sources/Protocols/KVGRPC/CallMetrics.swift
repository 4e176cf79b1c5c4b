package import KVTelemetry
import Synchronization

/// Counts and times a listener's finished calls, by method and status; thread-safe.
package final class CallMetrics: Sendable {
    private struct Key: Hashable {
        var method: Int
        var code: Int
    }

    private let registry: MetricRegistry
    private let transport: String
    private let cache = Mutex<[Key: (total: Counter, seconds: Histogram)]>([:])

    package init(_ registry: MetricRegistry, transport: String) {
        (self.registry, self.transport) = (registry, transport)
    }

    /// `method` is any number that identifies the method; `labels` is called only for a new series.
    package func record(
        method: Int,
        _ code: GRPCStatus.Code,
        nanoseconds: UInt64,
        labels: () -> (name: String, path: String)
    ) {
        guard registry.countsRequests else { return }
        let key = Key(method: method, code: code.rawValue)
        let instruments = cache.withLock { cache in
            if let found = cache[key] { return found }
            let ((name, path), label) = (labels(), Self.label(code))
            let made = (
                total: registry.counter(.requestsTotal, transport, name, path, label),
                seconds: registry.histogram(.requestsSeconds, transport, name, path, label)
            )
            cache[key] = made
            return made
        }
        instruments.total.add()
        instruments.seconds.observe(nanoseconds)
    }

    /// Converts a status code to its gRPC name, such as INVALID_ARGUMENT for `invalidArgument`.
    private static func label(_ code: GRPCStatus.Code) -> String {
        "\(code)".reduce(into: "") { text, character in
            if character.isUppercase { text.append("_") }
            text.append(character.uppercased())
        }
    }
}
