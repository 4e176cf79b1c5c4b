import KVBase
import KVShard
import KVStorage
import Testing

@Test func `an applier knows of an etcd keyspace in a shard that it opens or takes over`() {
    func machine(_ number: UInt32, holdsEtcd: Bool) -> ShardStateMachine<MemoryRowStore> {
        let store = MemoryRowStore()
        if holdsEtcd { store.change { $0.mark.flags = .holdsEtcd } }
        return ShardStateMachine(shard: ShardID(number), store: store, epoch: Epoch(1))
    }
    #expect(EntryApplier([machine(0, holdsEtcd: false), machine(1, holdsEtcd: true)]).mayHoldEtcd)
    let applier = EntryApplier([machine(0, holdsEtcd: false)])
    #expect(!applier.mayHoldEtcd)
    applier.take(machine(1, holdsEtcd: true))
    #expect(applier.mayHoldEtcd)
}
