import KVEtcd
import KVGRPC
import KVTelemetry

/// The metrics of finished calls and of the keyspace.
struct EtcdMetrics: Sendable {
    private let registry: MetricRegistry
    private let calls: CallMetrics

    init(_ registry: MetricRegistry) {
        (self.registry, calls) = (registry, CallMetrics(registry, transport: "etcd"))
        // A counter that starts at zero lets an alert see the first failure.
        for outcome in ["sent", "failed"] { registry.counter(.etcdSnapshotsTotal, outcome).add(0) }
        registry.counter(.etcdSnapshotBytesTotal).add(0)
    }

    func countSnapshot(isWhole: Bool) { registry.counter(.etcdSnapshotsTotal, isWhole ? "sent" : "failed").add() }

    func countSnapshot(bytes: Int) { registry.counter(.etcdSnapshotBytesTotal).add(UInt64(bytes)) }

    func record(_ method: EtcdMethod, _ code: GRPCStatus.Code, nanoseconds: UInt64) {
        calls.record(method: method.number, code, nanoseconds: nanoseconds) { (method.name, method.path) }
    }

    func update(_ status: EtcdStatus) {
        let state = status.state
        let values: [(Metric, Int64)] = [
            (.etcdRevision, state.revision), (.etcdCompactedRevision, max(0, state.compacted)),
            (.etcdKeys, state.keyCount), (.etcdLiveBytes, state.liveBytes), (.etcdStoredBytes, state.storedBytes),
            (.etcdLeases, state.leaseCount), (.etcdWatches, Int64(status.watchCount)),
            (.etcdLaggingWatches, Int64(status.laggardCount)),
        ]
        for (metric, value) in values { registry.gauge(metric).set(Double(value)) }
    }
}
