package import KVBase
import KVRequests

/// The groups through which a shard passes after a backup, as far as the saved logs show them.
///
/// A stay in a group ends with *freeze*. The next stay begins with the *adopt* that has the same epoch. Steps that
/// a tablet would ignore because of their epoch are ignored here too (docs/design/core.md, "Moving shards").
///
/// If the logs split a shard, each half has a route of its own from the captured tablet. Both routes are the same up to
/// the split.
package struct ShardRoute {
    /// The part of one group's log that applies to the shard.
    package struct Stay {
        package let group: UInt32
        /// The *adopt* that began the stay; nil for the group in which the shard was captured.
        package let arrival: LoggedOrder?
        /// The index of the capture or of the arrival.
        package let start: LogIndex
        /// The last index before the group drops or replaces its copy.
        package private(set) var end = LogIndex.max
        /// The *freeze* that no *resume* follows.
        ///
        /// A locked shard ignores *freeze*, and its leader then logs the step again. So this is the last *freeze* of
        /// its epoch.
        package private(set) var freeze: LoggedOrder?
        /// The first *split* of each epoch, in log order.
        private(set) var splits: [LoggedOrder] = []
        fileprivate let firstEpoch: Epoch
        /// The epoch at the end of the stay.
        private(set) var epoch: Epoch
        /// For each epoch in which the shard served requests, the indexes at which it certainly did.
        private var service: [Epoch: ClosedRange<LogIndex>]

        /// `orders` are the shard's, with each group's in log order.
        fileprivate init(
            _ group: UInt32,
            from start: LogIndex,
            _ epoch: Epoch,
            _ arrival: LoggedOrder?,
            _ orders: [LoggedOrder]
        ) {
            (self.group, self.start, self.epoch, self.arrival) = (group, start, epoch, arrival)
            (firstEpoch, service) = (epoch, [epoch: start...LogIndex.max])
            for order in orders where order.group == group && order.index > start && end == .max { obey(order) }
        }

        private mutating func obey(_ order: LoggedOrder) {
            switch order.step {
            case .freeze where freeze == nil ? order.epoch > epoch : order.epoch == epoch:
                enter(order)
                freeze = order
            case .resume(let since) where order.epoch > epoch && epoch >= since:
                enter(order)
                (freeze, service[epoch]) = (nil, order.index...LogIndex.max)
            case .split(_, let isRepeat) where order.epoch > epoch && (freeze == nil || isRepeat):
                enter(order)
                (freeze, service[epoch]) = (nil, order.index...LogIndex.max)
                splits.append(order)
            case .release where freeze != nil && order.epoch == epoch, .adopt where order.epoch > epoch:
                end = order.index - 1
            default: break
            }
        }

        private mutating func enter(_ order: LoggedOrder) {
            service[epoch] = service[epoch].map { $0.lowerBound...order.index }
            epoch = order.epoch
        }

        /// Whether no other group can have had the shard when this entry was committed.
        func owns(at index: LogIndex) -> Bool { index > start && index <= freeze?.index ?? end }

        /// Whether a command with this epoch certainly takes effect at this index.
        func serves(_ epoch: Epoch, at index: LogIndex) -> Bool { service[epoch]?.contains(index) == true }
    }

    /// The shard at the end of the route.
    package let shard: UInt32
    /// The captured tablet that has the shard's slots.
    package let tablet: BackupManifest.Tablet
    /// The splits after which the route follows the upper half, oldest first.
    package let births: [ShardSplit]
    /// Never empty.
    package let stays: [Stay]
    /// The earliest saved step which proves that the shard continued elsewhere after its last stay.
    let sequel: LoggedOrder?

    /// The routes of all shards, in the order of their numbers, which may have gaps.
    package static func all(of manifest: BackupManifest, _ orders: [LoggedOrder]) -> [ShardRoute] {
        let byShard = Dictionary(grouping: orders, by: \.shard)
        var open = manifest.groups.flatMap { group in
            group.tablets.map { tablet in
                let orders = byShard[tablet.shard] ?? []
                let first = Stay(group.group, from: group.index, Epoch(tablet.epoch), nil, orders)
                return ShardRoute(tablet, births: [], stays: [first], orders)
            }
        }
        var routes: [UInt32: ShardRoute] = [:]
        while let route = open.popLast() {
            guard routes[route.shard] == nil else { continue }
            routes[route.shard] = route
            open += route.upperHalves(byShard)
        }
        return routes.values.ordered { $0.shard < $1.shard }
    }

    /// The routes of the shards that are split off this one.
    private func upperHalves(_ byShard: [UInt32: [LoggedOrder]]) -> [ShardRoute] {
        stays.enumerated().flatMap { number, stay in
            stay.splits.compactMap { order -> ShardRoute? in
                guard order.shard == shard, let split = order.split else { return nil }
                let own = byShard[split.upper.rawValue] ?? []
                let shared = stay.splits.filter { $0.index <= order.index }
                let first = Stay(stay.group, from: stay.start, stay.firstEpoch, stay.arrival, shared + own)
                return ShardRoute(tablet, births: births + [split], stays: stays[..<number] + [first], own)
            }
        }
    }

    /// Continues the `known` stays with the shard's `orders`.
    private init(_ tablet: BackupManifest.Tablet, births: [ShardSplit], stays known: [Stay], _ orders: [LoggedOrder]) {
        (shard, self.births) = (births.last?.upper.rawValue ?? tablet.shard, births)
        var (stays, last) = (known, known[known.count - 1])
        while let freeze = last.freeze,
            let arrival = orders.first(where: { $0.source == freeze.group && $0.epoch == freeze.epoch })
        {
            last = Stay(arrival.group, from: arrival.index, arrival.epoch, arrival, orders)
            stays.append(last)
        }
        (self.tablet, self.stays) = (tablet, stays)
        sequel = orders.filter { order in
            order.epoch > last.epoch
                || (order.group == last.group && order.index > last.end && order.epoch == last.epoch)
        }.min { $0.timeMs < $1.timeMs }
    }

    var last: Stay { stays[stays.count - 1] }

    /// Whether the logs through these indexes freeze the shard for good.
    func leaves(within cut: [UInt32: LogIndex]) -> Bool {
        stays[0].freeze.map { $0.index <= cut[$0.group] ?? 0 } == true
    }

    /// The stays that the shard begins if the logs are cut at these indexes.
    package func stays(within cut: [UInt32: LogIndex]) -> [Stay] {
        let moves = zip(stays, stays.dropFirst()).prefix { from, to in
            from.freeze?.index ?? .max <= cut[from.group] ?? 0 && to.start <= cut[to.group] ?? 0
        }
        return Array(stays[...moves.count])
    }

    /// The splits that the shard passes if the logs are cut at these indexes.
    func splits(within cut: [UInt32: LogIndex]) -> [ShardSplit] {
        stays(within: cut).flatMap(\.splits).filter { $0.index <= cut[$0.group] ?? 0 }.compactMap(\.split)
    }

    /// Whether the shard was captured, or is split off within the logs through these indexes.
    package func exists(within cut: [UInt32: LogIndex]) -> Bool {
        shard == tablet.shard || splits(within: cut).contains { $0.upper.rawValue == shard }
    }

    /// The slots after the last split through these indexes; nil if there is no such split.
    package func slots(within cut: [UInt32: LogIndex]) -> Range<Int>? {
        splits(within: cut).last.map { births.contains($0) ? $0.upperSlots : $0.lowerSlots }
    }

    /// A file of the captured tablet, relative to the backup's folder.
    package func path(of name: String) -> String { BackupManifest.path(stays[0].group, tablet.shard, name) }

    /// The size of the captured tablet.
    package var bytes: UInt64 { tablet.files.reduce(0) { $0 + $1.size } }
}
