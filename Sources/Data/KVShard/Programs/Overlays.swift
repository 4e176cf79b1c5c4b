import KVBase

/// The overlays of a trial, by shard; every command looks one up, so they are not hashed.
struct Overlays<Store: RowStore> {
    /// The overlays, in the order of their first use.
    private(set) var all: [ShardStateMachine<Store>] = []
    /// Each shard's position in `all`, indexed by the shard's number.
    private var positions: [Int16?] = []

    subscript(shard: ShardID) -> ShardStateMachine<Store>? {
        let number = Int(shard.rawValue)
        return number < positions.count ? positions[number].map { all[Int($0)] } : nil
    }

    mutating func add(_ overlay: ShardStateMachine<Store>) {
        let number = Int(overlay.shard.rawValue)
        if number >= positions.count { positions += repeatElement(nil, count: number + Limits.shardCountDefault) }
        positions[number] = Int16(all.count)
        all.append(overlay)
    }

    mutating func remove(_ shard: ShardID) -> ShardStateMachine<Store>? {
        guard let removed = self[shard] else { return nil }
        for overlay in exchange(&self, with: Overlays()).all where overlay.shard != shard { add(overlay) }
        return removed
    }
}
