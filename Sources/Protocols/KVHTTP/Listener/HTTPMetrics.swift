import HTTPTypes
import KVRequests
import KVTelemetry
import Synchronization

/// Counters and latency histograms for answered requests, by route, method and status.
final class HTTPMetrics: Sendable {
    private struct Key: Hashable {
        var endpoint: Endpoint
        var method: String
        var code: Int
    }

    private struct Instruments {
        var total: Counter
        var seconds: Histogram
        var duration: Histogram
    }

    private let registry: MetricRegistry
    private let cache = Mutex<[Key: Instruments]>([:])
    private let operations: [String: OperationMetrics]
    /// The counters of rejected requests, keyed by error code.
    private let rejects: [String: Counter]

    init(_ registry: MetricRegistry) {
        self.registry = registry
        rejects = Dictionary(
            uniqueKeysWithValues: ServiceError.Code.all.map {
                ($0.rawValue, registry.counter(.rejectedTotal, "http", $0.rawValue))
            }
        )
        operations = Dictionary(
            uniqueKeysWithValues: ["get", "put", "delete", "increment", "scan", "batch", "collection"].map {
                ($0, OperationMetrics(registry, transport: "http", operation: $0))
            }
        )
    }

    /// Counts an error of the service; HTTP's own errors, such as 405, are counted only by status.
    func reject(_ code: String) { rejects[code]?.add() }

    /// Counts a request.
    ///
    /// Unknown methods share one label, so that clients cannot create new series.
    func record(_ endpoint: Endpoint, _ method: HTTPRequest.Method, _ status: HTTPResponse.Status, nanoseconds: UInt64)
    {
        guard registry.countsRequests else { return }
        let known: [HTTPRequest.Method] = [.get, .head, .put, .post, .delete, .options, .patch]
        let key = Key(endpoint: endpoint, method: known.contains(method) ? method.rawValue : "other", code: status.code)
        let instruments = cache.withLock { cache in
            if let found = cache[key] { return found }
            let code = String(key.code)
            let made = Instruments(
                total: registry.counter(.requestsTotal, "http", key.method, endpoint.label, code),
                seconds: registry.histogram(.requestsSeconds, "http", key.method, endpoint.label, code),
                duration: registry.histogram(.httpRequestDuration, key.method, endpoint.label, code)
            )
            cache[key] = made
            return made
        }
        instruments.total.add()
        instruments.seconds.observe(nanoseconds)
        instruments.duration.observe(nanoseconds)
        guard let operation = operation(endpoint, method) else { return }
        operations[operation]?.record(outcome(status), nanoseconds: nanoseconds)
    }

    private func operation(_ endpoint: Endpoint, _ method: HTTPRequest.Method) -> String? {
        switch (endpoint, method) {
        case (.key, .get), (.key, .head): "get"
        case (.key, .put), (.append, .post): "put"
        case (.key, .delete): "delete"
        case (.increment, .post): "increment"
        case (.scan, .get): "scan"
        case (.batch, .post): "batch"
        case (.collection, _), (.collectionByQuery, .get): "collection"
        default: nil
        }
    }

    private func outcome(_ status: HTTPResponse.Status) -> OperationOutcome {
        switch status.code {
        case 200..<400: .ok
        case 404: .notFound
        case 412: .conditionFailed
        case 504: .unknown
        default: .failed
        }
    }
}
