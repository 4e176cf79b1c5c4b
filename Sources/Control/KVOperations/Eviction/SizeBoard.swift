import KVBase
import KVShard

/// Adds up the nodes' size reports at the leader of group 0.
///
/// Sizes are kept by shard, so a shard counts once even while it changes its group or its leader. A missing size makes
/// the total too low, which can delay evictions but never cause one.
struct SizeBoard {
    private struct Place: Hashable {
        let shard: ShardID
        let scope: EvictionScope
    }

    /// A size that was not confirmed for this long no longer counts.
    private static let lifeNanoseconds: UInt64 = 5_000_000_000

    private var generation: UInt64 = 0
    private var sizes: [Place: (size: ScopeSize, at: UInt64, report: UInt64)] = [:]
    private var reportCount: UInt64 = 0
    /// The generation of the rules that each node last reported.
    private var followed: [NodeID: UInt64] = [:]

    /// Records a report, and returns the totals under the rules of the `current` generation.
    ///
    /// `splits` lists the splits whose halves have the same leader, oldest first.
    mutating func note(
        _ report: SizeReport,
        from node: NodeID,
        current: UInt64,
        splits: [ShardSplit] = [],
        at now: UInt64
    ) -> SizeTotals {
        if exchange(&generation, with: current) != current { sizes = [:] }
        followed[node] = report.generation
        reportCount += 1
        for item in report.sizes where report.generation == current {
            sizes[Place(shard: item.shard, scope: item.scope)] = (item.size, now, reportCount)
        }
        var totals = SizeTotals(generation: current)
        sizes = sizes.filter { now < $0.value.at + Self.lifeNanoseconds }
        let covered = covered(by: splits)
        for (place, item) in sizes where !covered.contains(place) {
            totals.sizes[place.scope] = (totals.sizes[place.scope] ?? ScopeSize()) + item.size
        }
        return totals
    }

    /// The upper halves of splits that must not be counted, because the lower half's size may include them.
    ///
    /// A report that names only the lower half may come from a leader that has not applied the split.
    private func covered(by splits: [ShardSplit]) -> Set<Place> {
        var covered: Set<Place> = []
        for scope in splits.isEmpty ? [] : Set(sizes.keys.map(\.scope)) {
            for split in splits {
                let (lower, upper) = (Place(shard: split.shard, scope: scope), Place(shard: split.upper, scope: scope))
                let isApart = sizes[lower].map { $0.report != sizes[upper]?.report } ?? false
                if isApart || covered.contains(lower) { covered.insert(upper) }
            }
        }
        return covered
    }

    /// Whether all these nodes have reported that they follow the rules of `generation`, or later ones.
    func isFollowed(_ generation: UInt64, by nodes: some Sequence<NodeID>) -> Bool {
        nodes.allSatisfy { followed[$0] ?? 0 >= generation }
    }
}
