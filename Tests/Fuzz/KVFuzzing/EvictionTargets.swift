import KVBase
import KVController
import KVOperations
import KVShard

/// Fuzzes the decoders of eviction: the stored rules, and the calls between nodes.
enum EvictionTargets {
    static let all = [FuzzTarget(name: "eviction", seeds: seeds, run: read)]

    /// Every decoder gets every input.
    private static func read(_ bytes: UnsafeRawBufferPointer) {
        let payload = Array(bytes)
        if let report = try? SizeReport(decoding: payload) {
            require((try? SizeReport(decoding: report.encoded)) == report, "a report changes when it is sent")
            let total = report.sizes.reduce(ScopeSize()) { $0 + $1.size }
            let (own, rule) = (report.sizes.first?.size ?? ScopeSize(), EvictionRule(.allKeysLRU, bytesMax: 1_000))
            let excess = EvictionQuota(own: own, total: total, rule).excessBytes(own: own, rule)
            require(excess <= own.evictableBytes, "a group must evict more than it has")
        }
        if let totals = try? SizeTotals(decoding: payload) {
            require((try? SizeTotals(decoding: totals.encoded)) == totals, "totals change when they are sent")
        }
        if let order = try? RulesOrder(decoding: payload) {
            require((try? RulesOrder(decoding: order.encoded)) == order, "an order changes when it is sent")
            require(!order.rules.measuredDatabases.contains(.system), "a rule covers the system database")
        }
        var state = ControllerState()
        consume(try? state.takeEviction(bytes))
        consume(try? state.takeRecords(bytes))
    }

    private static func seeds() -> [[UInt8]] {
        var rules = EvictionRules()
        rules[.general] = EvictionRule(.volatileTTL, bytesMax: 1 << 30)
        rules[EvictionScope(.first)] = EvictionRule(.noEviction, bytesMax: 0)
        let size = ScopeSize(bytes: 5_000, evictableBytes: 300)
        var totals = SizeTotals(generation: 7)
        totals.sizes[.general] = size
        let order = RulesOrder(base: 7, rules: rules).encoded
        let report = SizeReport(generation: 7, sizes: [ShardSize(ShardID(3), .general, size)])
        return [order, [1] + order, totals.encoded, report.encoded]
    }
}
