import KVRequests
import KVTelemetry

/// Counters and latency histograms for finished calls.
final class GRPCMetrics: Sendable {
    /// The `operation` label of kv_operations_total.
    enum Operation: String, CaseIterable {
        case get
        case put
        case delete
        case increment
        case append
        case expire
        case batch
        case scan
    }

    private let registry: MetricRegistry
    private let calls: CallMetrics
    private let operations: [Operation: OperationMetrics]
    /// Keyed by the error's reason.
    private let rejects: [String: Counter]

    init(_ registry: MetricRegistry) {
        self.registry = registry
        calls = CallMetrics(registry, transport: "grpc")
        rejects = Dictionary(
            uniqueKeysWithValues: ServiceError.Code.all.map {
                ($0.rawValue.uppercased(), registry.counter(.rejectedTotal, "grpc", $0.rawValue))
            }
        )
        operations = Dictionary(
            uniqueKeysWithValues: Operation.allCases.map {
                ($0, OperationMetrics(registry, transport: "grpc", operation: $0.rawValue))
            }
        )
    }

    /// Counts a call; `failure` is nil if it succeeded.
    func record(_ method: GRPCMethod, _ failure: GRPCFailure?, nanoseconds: UInt64) {
        guard registry.countsRequests else { return }
        let code = failure?.code ?? .ok
        calls.record(method: method.hashValue, code, nanoseconds: nanoseconds) { (method.rawValue, method.path) }
        if let failure { reject(failure) }
    }

    /// Counts an operation, whether it came as a call or inside a pipeline.
    func record(_ operation: Operation, _ outcome: OperationOutcome, nanoseconds: UInt64) {
        guard registry.countsRequests else { return }
        operations[operation]?.record(outcome, nanoseconds: nanoseconds)
    }

    /// Counts an error of the service.
    func reject(_ failure: GRPCFailure) { rejects[failure.reason]?.add() }
}

extension GRPCFailure {
    /// The `outcome` label of kv_operations_total.
    var outcome: OperationOutcome {
        switch reason {
        case "CONDITION_FAILED": .conditionFailed
        case "UNKNOWN_OUTCOME": .unknown
        default: code == .notFound ? .notFound : .failed
        }
    }
}

/// The served methods, with their names for metrics and logs.
enum GRPCMethod: String, CaseIterable {
    case get = "Get"
    case put = "Put"
    case delete = "Delete"
    case increment = "Increment"
    case batch = "Batch"
    case scan = "Scan"
    /// The `Watch` method of kv.v1.KV; not to be confused with `.watch`, which is the health service's method.
    case watchChanges = "WatchChanges"
    case pipeline = "Pipeline"
    case openSession = "OpenSession"
    case keepSession = "KeepSession"
    case endSession = "EndSession"
    case readElements = "ReadElements"
    case replaceElements = "ReplaceElements"
    case addElements = "AddElements"
    case removeElements = "RemoveElements"
    case popElements = "PopElements"
    case incrementElement = "IncrementElement"
    case check = "Check"
    case watch = "Watch"
    case reflection = "ServerReflectionInfo"

    /// The served paths, including reflection's older one, which some tools still use.
    static let byPath = Dictionary(
        uniqueKeysWithValues: allCases.map { ($0.path, $0) }
            + [("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", .reflection)]
    )

    /// The path that clients ask for.
    var path: String {
        switch self {
        case .check, .watch: "/grpc.health.v1.Health/\(rawValue)"
        case .reflection: "/grpc.reflection.v1.ServerReflection/\(rawValue)"
        case .watchChanges: "/kv.v1.KV/Watch"
        default: "/kv.v1.KV/\(rawValue)"
        }
    }

    /// The method's operation; nil unless each call is exactly one operation.
    var operation: GRPCMetrics.Operation? {
        switch self {
        case .get, .readElements: .get
        case .put, .replaceElements, .addElements: .put
        case .delete, .removeElements, .popElements: .delete
        case .increment, .incrementElement: .increment
        case .batch: .batch
        case .scan: .scan
        default: nil
        }
    }

    /// Whether the method needs no login, like `/readyz`.
    var isOpen: Bool { self == .check || self == .watch }

    /// Whether the client sends a stream of messages.
    var isDuplex: Bool { self == .pipeline || self == .reflection }

    /// Whether the method streams, so that a long call does not count as slow.
    var isStream: Bool {
        switch self {
        case .watch, .watchChanges, .pipeline, .scan, .reflection: true
        default: false
        }
    }

    var isWrite: Bool {
        switch self {
        case .put, .delete, .increment, .batch, .pipeline, .openSession, .keepSession, .endSession: true
        case .replaceElements, .addElements, .removeElements, .popElements, .incrementElement: true
        default: false
        }
    }
}
