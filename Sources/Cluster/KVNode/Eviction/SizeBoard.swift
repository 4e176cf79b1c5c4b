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
    private var sizes: [Place: (size: ScopeSize, at: UInt64)] = [:]
    /// The generation of the rules that each node last reported.
    private var followed: [NodeID: UInt64] = [:]

    /// Records a report, and returns the totals under the rules of the `current` generation.
    mutating func note(_ report: SizeReport, from node: NodeID, current: UInt64, at now: UInt64) -> SizeTotals {
        if exchange(&generation, with: current) != current { sizes = [:] }
        followed[node] = report.generation
        for item in report.sizes where report.generation == current {
            sizes[Place(shard: item.shard, scope: item.scope)] = (item.size, now)
        }
        var totals = SizeTotals(generation: current)
        for (place, item) in sizes where now < item.at + Self.lifeNanoseconds {
            totals.sizes[place.scope] = (totals.sizes[place.scope] ?? ScopeSize()) + item.size
        }
        return totals
    }

    /// Whether all these nodes have reported that they follow the rules of `generation`, or later ones.
    func isFollowed(_ generation: UInt64, by nodes: some Sequence<NodeID>) -> Bool {
        nodes.allSatisfy { followed[$0] ?? 0 >= generation }
    }
}
