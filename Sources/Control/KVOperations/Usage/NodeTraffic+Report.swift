package import KVAdminModel
package import KVBase
import KVService

extension NodeTraffic {
    /// Lists the `count` busiest entries of each kind that have enough samples.
    package func report(
        count: Int,
        shard: (Slot) -> ShardID,
        owner: (ShardID) -> (group: GroupID, leader: NodeID?)?
    ) -> HotKeys {
        func top<Name>(_ rates: [Name: Rate]) -> [(name: Name, load: HotKeys.Load)] {
            Self.ranked(rates.filter { $0.value.samples >= Self.samplesMin }).prefix(count).map { ($0, load($1)) }
        }
        var report = HotKeys(windowMs: windowMilliseconds, samplingInterval: TrafficSampler.interval, load: load(total))
        report.keys = top(keys).map { key, load in
            let name = Database.name(of: key.start)
            return HotKeys.Key(
                name: Array(name),
                length: key.length - name.startIndex,
                database: Database(of: key.start).number,
                slot: Int(key.slot.rawValue),
                shard: "\(shard(key.slot))",
                load: load
            )
        }
        let examples = busiestKeyBySlot
        report.slots = top(slots).map { slot, load in
            let name = Array(Database.name(of: examples[slot]?.key.start ?? []))
            return HotKeys.Slot(slot: Int(slot.rawValue), shard: "\(shard(slot))", name: name, load: load)
        }
        report.shards = top(shards).compactMap { shard, load in
            owner(shard).map {
                HotKeys.Shard(shard: "\(shard)", group: "\($0.group)", leader: $0.leader?.description, load: load)
            }
        }
        report.clients = top(clients).map {
            HotKeys.Client(
                transport: $0.transport.rawValue,
                address: $0.address,
                name: $0.name,
                user: $0.user,
                load: $1
            )
        }
        return report
    }

    private func load(_ rate: Rate) -> HotKeys.Load {
        let share = min(1, Double(rate.operations) / Double(max(1, total.operations)))
        return HotKeys.Load(
            readsPerSecond: (rate.reads &+ 500) / 1_000,
            writesPerSecond: (rate.writes &+ 500) / 1_000,
            share: (share * 10_000).rounded() / 10_000,
            samples: rate.samples
        )
    }
}
