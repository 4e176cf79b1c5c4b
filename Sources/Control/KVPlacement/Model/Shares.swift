import KVBase

/// Computes each node's fair share of the data, and how small groups must be to achieve those shares.
enum Shares {
    /// How far a node's load may be from its share, as a fraction of the share.
    static let tolerance = 0.1
    /// The tolerance for comparisons with shares, which are computed by bisection and so are inexact.
    static let slack = 1e-6
    private static let leadersFactorMax = 1.25

    /// Returns one fraction from 0 to 1 per zone: the share of all groups that a node in that zone should host.
    ///
    /// The fractions are as equal as the zones allow. With three replicas in three zones, each zone holds one complete
    /// copy of the data, so each node of a larger zone holds less.
    static func parts(zoneSizes sizes: [Int], replicas: Int) -> [Double] {
        guard sizes.reduce(0, +) > replicas else { return sizes.map { _ in 1 } }
        // Find the base number of replicas that a group has in each zone. A zone gets this number or one more, but
        // never more replicas than it has nodes.
        var level = 0
        while sizes.reduce(0, { $0 + min($1, level + 1) }) <= replicas { level += 1 }
        func copies(_ size: Int, at part: Double) -> Double {
            min(max(part * Double(size), Double(min(size, level))), Double(min(size, level + 1)))
        }
        var (low, high) = (0.0, 1.0)
        for _ in 0..<48 {
            let middle = (low + high) / 2
            if sizes.reduce(0, { $0 + copies($1, at: middle) }) < Double(replicas) {
                low = middle
            } else {
                high = middle
            }
        }
        return sizes.map { copies($0, at: high) / Double(max($0, 1)) }
    }

    /// Like `parts(zoneSizes:replicas:)`, but the preferred zones together hold at least one complete copy.
    static func parts(zoneSizes sizes: [Int], replicas: Int, isPreferred: [Bool]) -> [Double] {
        var parts = parts(zoneSizes: sizes, replicas: replicas)
        let (preferred, others) = (sizes.indices.filter { isPreferred[$0] }, sizes.indices.filter { !isPreferred[$0] })
        guard !preferred.isEmpty, preferred.reduce(0, { $0 + parts[$1] * Double(sizes[$1]) }) < 1 - slack else {
            return parts
        }
        for (zones, copies) in [(preferred, 1), (others, replicas - 1)] {
            let own = Self.parts(zoneSizes: zones.map { sizes[$0] }, replicas: copies)
            for (zone, part) in zip(zones, own) { parts[zone] = part }
        }
        return parts
    }

    /// Returns the greatest shard width, a power of two up to 1, with which equal shards can balance the cluster.
    ///
    /// A node holds a whole number of shards, so its share is rounded up or down. Both results must be within
    /// `tolerance`. Also, rounding must not force any node to lead over 25 % more shards than the mean.
    static func shardWidthMax(shares: [Double], total: Double) -> Double {
        func isNear(_ count: Double, within part: Double) -> Bool {
            max((count - slack).rounded(.up) - count, count - (count + slack).rounded(.down)) <= count * part + slack
        }
        func fits(_ width: Double) -> Bool {
            let led = total / width / Double(shares.count)
            return led >= 1 && led.rounded(.up) <= led * leadersFactorMax + slack
                && shares.allSatisfy { isNear($0 / width, within: tolerance) }
        }
        var width = 1.0
        while !fits(width), total / width < Double(ShardRanges.countMax) { width /= 2 }
        return width
    }

    /// Returns the maximum weight that a group may have if the cluster is to be balanced.
    ///
    /// Groups must be small enough that every node can lead one, and can get within `tolerance` of its target load. The
    /// result is a power of two, so that groups divide evenly when the cluster grows again.
    ///
    /// The `shares` array holds each node's target load, and `total` is the weight of all shards. If `isUniform` is
    /// true, every shard has density 1. Larger groups are then allowed if they add up to each target load exactly.
    static func groupWeightMax(shares: [Double], total: Double, isUniform: Bool) -> Double {
        func fits(_ weight: Double) -> Bool {
            weight * Double(shares.count) <= total
                && shares.allSatisfy { share in
                    let groups = share / weight
                    let isExact = isUniform && abs(groups - groups.rounded()) < slack
                    return isExact || weight <= share * tolerance
                }
        }
        var weight = 1.0
        while weight < total, fits(weight * 2) { weight *= 2 }
        return weight
    }
}
