import KVBase
import KVClient
import KVRedisFormat

/// The masters of a Redis source, and the slots that each one owns.
struct SourceLayout: Equatable {
    struct Master: Hashable {
        let id: String
        let endpoint: Endpoint
    }

    /// The masters that own slots, or to which keys are migrating.
    private(set) var masters: [Master] = []
    /// For each slot, the index of its owner in `masters`; -1 if it has none.
    private var owners = [Int](repeating: -1, count: Slot.count)
    /// Each master's configuration epoch, which reveals a slot that has moved away and back.
    private var epochs: [UInt64] = []
    /// Whether all masters name the same owner for every slot.
    private(set) var isAgreed = true
    /// For each slot whose keys are being migrated one by one, the id of the master that receives them.
    private var migrations: [Int: String] = [:]

    /// One server that has all keys.
    init(single endpoint: Endpoint) {
        masters = [Master(id: "", endpoint: endpoint)]
        owners = [Int](repeating: 0, count: Slot.count)
    }

    /// Combines one node's view of a Redis Cluster with the views of the masters in it.
    ///
    /// Only a master itself knows where it is migrating keys to. The receiver may not own any slot yet.
    init(_ view: RedisClusterLayout, ownViews: [RedisClusterLayout], endpoint: (RedisClusterLayout.Node) -> Endpoint) {
        for own in ownViews { migrations.merge(own.myself.migrations) { first, _ in first } }
        let receivers = Set(migrations.values)
        let nodes = view.nodes.filter { $0.isMaster && (!$0.slots.isEmpty || receivers.contains($0.id)) }
        for node in nodes.ordered(by: { $0.id < $1.id }) {
            for slots in node.slots {
                owners.replaceSubrange(slots, with: repeatElement(masters.count, count: slots.count))
            }
            masters.append(Master(id: node.id, endpoint: endpoint(node)))
            epochs.append((ownViews.first { $0.myself.id == node.id }?.myself ?? node).epoch)
        }
        func claims(_ view: RedisClusterLayout) -> [String: [ClosedRange<Int>]] {
            Dictionary(view.nodes.filter { !$0.slots.isEmpty }.map { ($0.id, $0.slots) }) { first, _ in first }
        }
        isAgreed =
            ownViews.allSatisfy { claims($0) == claims(view) } && receivers.isSubset(of: masters.map(\.id))
    }

    /// Whether each key is on its slot's owner, and stays there as far as anybody knows.
    var isAtRest: Bool { isAgreed && migrations.isEmpty }

    func owner(ofSlot slot: Int) -> Master? { owners[slot] < 0 ? nil : masters[owners[slot]] }

    func owner(of key: [UInt8]) -> Master? { owner(ofSlot: Int(Slot(key: key).rawValue)) }

    /// The slots of which a master can have keys: those that it owns, and those that it is receiving.
    func slots(of master: Master) -> [Int] {
        let index = masters.firstIndex(of: master)
        return owners.indices.filter { owners[$0] == index || migrations[$0] == master.id }
    }

    /// The slots that have moved since `earlier` to a master that already existed then.
    ///
    /// Slots of new masters are left out, because a new master is copied whole anyway.
    func slotsMoved(since earlier: SourceLayout) -> [Int] {
        guard owners != earlier.owners || masters != earlier.masters else { return [] }
        let earlierIndices = masters.map { earlier.masters.firstIndex(of: $0) }
        return owners.indices.filter { slot in
            guard owners[slot] >= 0, let index = earlierIndices[owners[slot]] else { return false }
            return index != earlier.owners[slot]
        }
    }
}
