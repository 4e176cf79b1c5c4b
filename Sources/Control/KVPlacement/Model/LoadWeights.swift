import KVBase

/// The groups' loads at the time when a node was last found overloaded.
///
/// Leaders are balanced by these fixed weights, so a leader does not move back when the measurements fluctuate or the
/// load ends.
struct LoadWeights: Sendable {
    /// A node is overloaded above this multiple of the mean load.
    static let overload = 1.2
    /// Below this cost per second, a node's load is too small to matter, and too noisy to compare.
    private static let busyCost = 500.0
    /// The smallest change in a node's load that outdates the weights, as a fraction of the mean load.
    private static let changeMin = 0.05

    /// Each group's fraction of the cluster's load; empty if leaders are balanced by slot count.
    private(set) var parts: [GroupID: Double] = [:]

    /// Replaces the weights if a node was overloaded for a minute, and the current weights do not predict the measured
    /// loads.
    mutating func review(_ loads: GroupLoads, _ layout: Layout, plantedBugs: PlantedBugs) {
        // A new group has taken an unknown part of another group's load, so the weights are no longer valid.
        if layout.groups.contains(where: { parts[$0.id] == nil && !$0.shards.isEmpty }) { parts = [:] }
        let isChasing = plantedBugs.contains(.chasesLoad)
        let periods = loads.periods.suffix(isChasing ? 1 : GroupLoads.periodsMax)
        // A single group always has all the load, which says nothing about hot keys.
        guard layout.groups.count > 1, loads.periods.count == GroupLoads.periodsMax else { return }
        let nodeCount = Double(layout.leaderHostCount)
        var measured: [GroupID: Double] = [:]
        // For each host, its load in each period as a multiple of the mean.
        var series = layout.hosts.map { _ in [Double]() }
        for period in periods {
            guard let sums = Self.sums(of: period, layout), sums.max() ?? 0 >= Self.busyCost else { return }
            let total = sums.reduce(0, +)
            for host in sums.indices { series[host].append(sums[host] / total * nodeCount) }
            for group in layout.groups where !group.shards.isEmpty {
                measured[group.id, default: 0] += (period[group.id] ?? 0) / total / Double(periods.count)
            }
        }
        let isOverloaded = series.contains { Self.mean($0) > max(Self.overload, 1 + Self.changeMin + Self.spread($0)) }
        // One node's samples may be close together by chance, so estimate the noise from the node with the widest
        // spread.
        let noise = series.map(Self.spread).max() ?? 0
        let isNews = Self.sums(of: parts, layout).map { expected in
            zip(series, expected).contains { abs(Self.mean($0) - $1 * nodeCount) > Self.changeMin + noise }
        }
        if isChasing || (isOverloaded && isNews != false) { parts = measured }
    }

    /// For each host, the sum of `figures` over the groups that it leads; nil if such a group is missing from
    /// `figures`.
    private static func sums(of figures: [GroupID: Double], _ layout: Layout) -> [Double]? {
        var sums = layout.hosts.map { _ in 0.0 }
        for group in layout.groups where !group.shards.isEmpty {
            guard let leader = group.leader else { continue }
            guard let figure = figures[group.id] else { return nil }
            sums[leader] += figure
        }
        return sums
    }

    private static func mean(_ samples: [Double]) -> Double { samples.reduce(0, +) / Double(samples.count) }

    private static func spread(_ samples: [Double]) -> Double { (samples.max() ?? 0) - (samples.min() ?? 0) }
}
