/// A fixed sequence of steps in an etcd keyspace; the seed only varies the timing.
///
/// The method of `EtcdStage` with the scenario's name describes it.
package enum EtcdScenario: String, CaseIterable, Sendable {
    case transactions, watches, collection, leases, failover, travel, recovery, retention
    case recoveryWhileFrozen = "recovery-while-frozen"
    case recoveryBeforeAdoption = "recovery-before-adoption"
    case recoveryBeforeUse = "recovery-before-use"
    case laggingReplica = "lagging-replica"
    case stalledClients = "stalled-clients"
    case stalledNode = "stalled-node"
    case snapshots

    func run(seed: UInt64, _ options: SimulationOptions) throws -> SimulationTotals {
        let stage = try EtcdStage(self, seed: seed, options)
        switch self {
        case .transactions: try stage.transactions()
        case .watches: try stage.watches()
        case .collection: try stage.collection()
        case .leases: try stage.leases()
        case .failover: try stage.failover()
        case .travel: try stage.travel()
        case .recovery: try stage.recovery()
        case .recoveryWhileFrozen: try stage.recoveryWhileFrozen()
        case .recoveryBeforeAdoption: try stage.recoveryBeforeAdoption()
        case .recoveryBeforeUse: try stage.recoveryBeforeUse()
        case .retention: try stage.retention()
        case .laggingReplica: try stage.laggingReplica()
        case .stalledClients: try stage.stalledClients()
        case .stalledNode: try stage.stalledNode()
        case .snapshots: try stage.snapshots()
        }
        var totals = SimulationTotals()
        (totals.runs, totals.etcd) = (1, stage.ledger.counts)
        return totals
    }
}
