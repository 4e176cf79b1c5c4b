import KVBase
import KVCollections
import KVNode
import KVReplication
import KVRequests
import KVShard
import KVStorage

/// All keys in the leaders' tablets, with their true sizes.
///
/// It reads the rows directly, so it is independent of the leaders' samples, and does not count as a use of any key.
struct StoredKeys {
    struct Key {
        let database: Database
        let name: String
        let hasExpiry: Bool
        /// The size of the key's row and of its pages.
        var bytes: UInt64
    }

    private(set) var keys: [Key] = []

    /// Returns nil while a shard has no leader.
    init?(_ cluster: SimulatedCluster) throws {
        guard let map = cluster.shardMap else { return nil }
        for shard in (0..<map.shardCount).map({ ShardID(UInt32($0)) }) {
            let group = map.owner(of: shard).group
            let tablets = cluster.leader(of: group)?.node?.hostedReplica(of: group)?.tablets
            guard let hosted = tablets?.first(where: { $0.shard == shard && !$0.isReleased }) else { return nil }
            do { try read(hosted.tablet) } catch {
                throw SimulationViolation("replicas can be read", "shard \(shard): \(error)")
            }
        }
    }

    subscript(databases: DatabaseSet) -> [Key] { keys.filter { databases.contains($0.database) } }

    private mutating func read(_ store: some RowStore) throws {
        // The keys' rows come before all pages.
        var owners: [PageKey: Int] = [:]
        var cursor = try store.makeCursor(at: nil)
        try cursor.seek(to: [TabletRows.userPrefix])
        while cursor.isValid, cursor.key[0] < CollectionFormat.end {
            if cursor.key[0] == TabletRows.userPrefix {
                let (key, row) = (Array(cursor.key.dropFirst()), try StoredValue(cursor.value))
                if row.kind.isSpread {
                    let id = try CollectionFormat.id(ofSpread: row.bytes)
                    owners[PageKey(slot: Slot(key: key), id: id, part: .head)] = keys.count
                }
                let name = String(decoding: Database.name(of: key), as: UTF8.self)
                let bytes = UInt64(key.count + cursor.value.count)
                keys.append(Key(database: Database(of: key), name: name, hasExpiry: row.expiresAt != 0, bytes: bytes))
            } else if let page = PageKey(rowKey: cursor.key), page.part != .head,
                let owner = owners[PageKey(slot: page.slot, id: page.id, part: .head)]
            {
                keys[owner].bytes += UInt64(cursor.key.count + cursor.value.count)
            }
            try cursor.next()
        }
    }
}

extension [StoredKeys.Key] {
    var bytes: UInt64 { reduce(0) { $0 + $1.bytes } }
}
