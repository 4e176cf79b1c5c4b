package import KVBase
package import KVController
package import KVReplication
package import KVRequests

/// A `ShardMap` behind one reference, for the lookups of each request.
///
/// Reading the map itself from a variable of a class would retain each of its arrays.
package final class SlotDirectory {
    package let map: ShardMap
    package let shardCount: Int

    init(_ map: ShardMap) { (self.map, shardCount) = (map, map.shardCount) }

    /// Addresses a request to its shard, and returns it with the group that owns the shard.
    @inline(__always)
    package func address(_ bytes: UnsafeRawBufferPointer, _ item: RequestBatch.Item) -> (RoutedRequest, GroupID) {
        let (shard, group, epoch) = locate(item.slot)
        return (RoutedRequest(bytes: bytes, item: item, shard: shard, epoch: epoch), group)
    }

    /// If this were inlined, the caller would copy the map.
    @inline(never)
    package func locate(_ slot: Slot) -> (shard: ShardID, group: GroupID, epoch: Epoch) { map.locate(slot) }
}
