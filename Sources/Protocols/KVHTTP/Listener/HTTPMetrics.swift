import HTTPTypes
import KVRequests
import KVTelemetry
import Synchronization

/// The route patterns that label metrics, so that keys never become labels.
enum Endpoint: String, CaseIterable {
    case key = "/v1/kv/{key}"
    case increment = "/v1/kv/{key}/increment"
    case scan = "/v1/kv"
    case collection = "/v1/collections/{key}"
    case collectionByQuery = "/v1/collections"
    case batch = "/v1/batch"
    case session = "/v1/session"
    case overview = "/v1/overview"
    case traffic = "/v1/traffic"
    case events = "/v1/events"
    case browse = "/v1/browse"
    case browsedKeyspaces = "/v1/browse/keyspaces"
    case browsedValue = "/v1/browse/value"
    case login = "/v1/login"
    case commands = "/v1/commands"
    case console = "/console/{file}"
    case changes = "/v1/changes"
    case changePage = "/v1/changes/page"
    case retention = "/admin/v1/changes"
    case openapi = "/openapi.json"
    case query = "/query"
    case status = "/status"
    case digest = "/admin/v1/digest"
    case members = "/admin/v1/members"
    case member = "/admin/v1/members/{id}"
    case shards = "/admin/v1/shards"
    case shardMoves = "/admin/v1/shards/moves"
    case shardSplits = "/admin/v1/shards/splits"
    case groups = "/admin/v1/groups"
    case groupRecovery = "/admin/v1/groups/recovery"
    case leadership = "/admin/v1/leadership"
    case placement = "/admin/v1/placement"
    case placementPlan = "/admin/v1/placement/plan"
    case stop = "/admin/v1/stop"
    case snapshots = "/admin/v1/snapshots"
    case snapshot = "/admin/v1/snapshots/{id}"
    case log = "/admin/v1/log"
    case backups = "/admin/v1/backups"
    case backupSchedule = "/admin/v1/backups/schedule"
    case clusterState = "/admin/v1/cluster-state"
    case etcd = "/admin/v1/etcd"
    case etcdImport = "/admin/v1/etcd/import"
    case livez = "/livez"
    case readyz = "/readyz"
    case healthz = "/healthz"
    case metrics = "/metrics"
    case logLevel = "/admin/v1/log-level"
    case slowRequests = "/admin/v1/slow-requests"
    case hot = "/admin/v1/hot"
    case big = "/admin/v1/big"
    case config = "/admin/v1/config"
    case compact = "/admin/v1/compact"
    case users = "/admin/v1/users"
    case user = "/admin/v1/users/{name}"
    case authentication = "/admin/v1/auth"
    case unknown
}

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
                total: registry.counter(.requestsTotal, "http", key.method, endpoint.rawValue, code),
                seconds: registry.histogram(.requestsSeconds, "http", key.method, endpoint.rawValue, code),
                duration: registry.histogram(.httpRequestDuration, key.method, endpoint.rawValue, code)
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
        case (.key, .put): "put"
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
