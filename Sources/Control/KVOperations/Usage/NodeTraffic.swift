package import KVBase
package import KVService

/// The busiest keys, slots, shards and clients, from the samples of one node or of several.
package struct NodeTraffic: Sendable, Equatable {
    package struct Rate: Sendable, Equatable {
        /// Operations per 1,000 seconds.
        package var reads: UInt64 = 0
        package var writes: UInt64 = 0
        package var samples: UInt64 = 0

        var operations: UInt64 { reads &+ writes }

        static func + (a: Rate, b: Rate) -> Rate {
            Rate(reads: a.reads &+ b.reads, writes: a.writes &+ b.writes, samples: a.samples &+ b.samples)
        }

        static func += (a: inout Rate, b: Rate) { a = a + b }
    }

    /// A node sends at most this many entries of each list.
    ///
    /// This is more than a client may ask for, because a key can be among the cluster's busiest without being among any
    /// one node's busiest.
    static let entriesMax = 256
    /// The minimum number of samples for an entry to be reported; a key with fewer samples may be no busier than any
    /// other.
    static let samplesMin: UInt64 = 4

    package var windowMilliseconds = UInt64.max
    package var total = Rate()
    package var keys: [SampleLog.Key: Rate] = [:]
    package var slots: [Slot: Rate] = [:]
    package var shards: [ShardID: Rate] = [:]
    package var clients: [ClientLabel: Rate] = [:]

    package init() {}

    /// Counts the samples of the last `seconds`; `now` is in nanoseconds, on the same clock as the samples in `log`.
    package init(_ log: SampleLog, seconds: Int, now: UInt64, shard: (Slot) -> ShardID) {
        let since = max(log.completeSince, now - min(now, UInt64(seconds) * 1_000_000_000))
        windowMilliseconds = max(1, (now - min(now, since)) / 1_000_000)
        let unit = UInt64(TrafficSampler.interval) * 1_000_000 / windowMilliseconds
        log.forEach(since: since) { sample, key in
            let amount = unit * UInt64(sample.weight)
            let rate = Rate(reads: sample.isWrite ? 0 : amount, writes: sample.isWrite ? amount : 0, samples: 1)
            total += rate
            clients[sample.client, default: Rate()] += rate
            if let key { keys[key, default: Rate()] += rate }
        }
        for (key, rate) in keys { slots[key.slot, default: Rate()] += rate }
        for (slot, rate) in slots { shards[shard(slot), default: Rate()] += rate }
        clients = Self.busiest(Self.poolingConnections(clients))
        slots = Self.busiest(slots)
        // Every slot keeps its busiest key, which shows the slot's hash tag.
        let examples = busiestKeyBySlot.values.filter { slots[$0.key.slot] != nil }
        keys = Self.busiest(keys).merging(examples.map { ($0.key, $0.value) }) { one, _ in one }
    }

    package mutating func add(_ other: NodeTraffic) {
        windowMilliseconds = min(windowMilliseconds, other.windowMilliseconds)
        total += other.total
        keys.merge(other.keys, uniquingKeysWith: +)
        slots.merge(other.slots, uniquingKeysWith: +)
        shards.merge(other.shards, uniquingKeysWith: +)
        clients.merge(other.clients, uniquingKeysWith: +)
    }

    var busiestKeyBySlot: [Slot: (key: SampleLog.Key, value: Rate)] {
        Dictionary(keys.map { ($0.key.slot, $0) }) { $0.value.operations >= $1.value.operations ? $0 : $1 }
    }

    /// The entries in descending order of their rates.
    static func ranked<Name>(_ rates: [Name: Rate]) -> [(key: Name, value: Rate)] {
        rates.ordered { $0.value.operations > $1.value.operations }
    }

    private static func busiest<Name>(_ rates: [Name: Rate]) -> [Name: Rate] {
        Dictionary(uniqueKeysWithValues: ranked(rates).prefix(entriesMax).map { ($0.key, $0.value) })
    }

    /// Merges the connections of one host that have the same name and user into one client, named `host:*`.
    ///
    /// A program with a connection pool, or with a connection for each request, would otherwise look like many quiet
    /// clients. A connection is listed separately if it has over a quarter of its pool's operations, and at least twice
    /// the mean of the pool's other connections.
    private static func poolingConnections(_ connections: [ClientLabel: Rate]) -> [ClientLabel: Rate] {
        func pool(of client: ClientLabel) -> ClientLabel {
            var pool = client
            if let colon = client.address.lastIndex(of: ":") { pool.address = client.address[...colon] + "*" }
            return pool
        }
        let pools = Dictionary(
            connections.map { (pool(of: $0.key), (count: UInt64(1), operations: $0.value.operations)) }
        ) {
            ($0.count + $1.count, $0.operations + $1.operations)
        }
        let named = connections.map { client, rate in
            let pool = pool(of: client)
            let (count, all) = pools[pool] ?? (1, rate.operations)
            let isTwiceAsBusy = rate.operations * (count - 1) >= 2 * (all - rate.operations)
            return (rate.samples >= samplesMin && rate.operations > all / 4 && isTwiceAsBusy ? client : pool, rate)
        }
        return Dictionary(named, uniquingKeysWith: +)
    }
}
