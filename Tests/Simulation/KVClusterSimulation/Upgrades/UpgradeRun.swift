import KVBase
import KVNode
import KVSimulation

/// A cluster below the floor of the feature levels, which is upgraded node by node under load.
///
/// The seed chooses the level, the order, and whether the former release supports the floor. The last node is down
/// before it is upgraded. The level must not rise while a node runs that does not support it, and must rise without
/// the node that is down.
struct UpgradeRun {
    private let plain: ScriptedCluster
    private let level: UInt32
    /// The highest level of the former release.
    private let supported: UInt32
    private let order: [NodeID]

    init(seed: UInt64, _ given: SimulationOptions) throws {
        plain = try ScriptedCluster.plain(seed: seed, isStarted: false) { options in
            (options.nodes, options.bugs, options.logsEvents) = (max(3, given.nodes), given.bugs, given.logsEvents)
        }
        let random = SeededRandomness(seed: seed)
        level = [1, 3, 7, 12, 13][random.below(5)]
        supported = seed.isMultiple(of: 2) ? level : FeatureLevel.floor
        let first = random.below(plain.founders.count)
        order = Array(plain.founders[first...] + plain.founders[..<first])
    }

    func run() throws -> SimulationTotals {
        for id in order {
            plain.configure(id) { $0.imitateRelease(supporting: supported, founding: level) }
            plain.start(id)
        }
        try plain.run(for: .seconds(3))
        try plain.requireReady()
        plain.startClients()
        let last = order[order.count - 1]
        if supported == FeatureLevel.floor { plain.kill([last]) }
        for id in order.dropLast() {
            plain.upgrade([id])
            try plain.run(for: .seconds(3))
            guard supported == FeatureLevel.floor || plain.state.featureLevel == level else {
                throw SimulationViolation("the level stays while an outdated node runs", "node \(last) is left behind")
            }
        }
        if plain.running.contains(last) { plain.kill([last]) }
        try plain.wait("the level rises without node \(last)", seconds: 10) {
            plain.runningNodes.allSatisfy { $0.clusterFeatureLevel == FeatureLevel.floor && $0.isReady }
        }
        plain.upgrade([last])
        try plain.run(for: .seconds(3))
        try plain.requireReady()
        var totals = try plain.stopClients()
        totals.runs = 1
        return totals
    }
}
