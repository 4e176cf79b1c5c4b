package enum EtcdInvariant: String, Sendable {
    case linearizable = "etcd calls are linearizable"
    case nextRevision = "each change takes the next revision"
    case pastReads = "a read in the past sees that revision"
    case exactEvents = "a watch gets exactly its events"
    case progress = "progress follows its events"
    case leases = "leases end on time"
    case rows = "collection leaves exactly the needed rows"
    case neverBack = "a node's answers never go back"
    case snapshots = "a snapshot file is one revision, or an error"

    func require(_ holds: Bool, _ details: @autoclosure () -> String) throws(SimulationViolation) {
        if !holds { throw SimulationViolation(rawValue, details()) }
    }
}

/// Coverage counters for the `etcd` workload; every event must occur in a large batch of seeds.
enum EtcdCount: String, CaseIterable, Sendable {
    case write = "etcd writes checked"
    case read = "etcd reads checked"
    case unknown = "etcd calls with an unknown outcome"
    case event = "etcd events checked"
    case fragment = "fragments of etcd events"
    case progress = "etcd progress reports"
    case resumed = "etcd watches resumed"
    case compacted = "etcd watches cancelled by a compaction"
    case expired = "etcd leases expired"
    case collected = "etcd collections"
}
