import KVBase

/// Tracks unanswered requests; a node must answer every request that reaches it, unless the node dies.
struct OwedAnswers {
    private var owed: [UInt64: (host: SimulatedCluster.Host, life: Int)] = [:]
    private var answered: Set<UInt64> = []

    mutating func sent(_ tag: UInt64, to host: SimulatedCluster.Host) {
        owed[tag] = (host, host.life)
    }

    /// Records a reply, and returns whether it is the first for its request.
    mutating func came(_ tag: UInt64) -> Bool {
        owed[tag] = nil
        return answered.insert(tag).inserted
    }

    /// The nodes that owe a reply and have not crashed since the request.
    var debtors: [NodeID] {
        owed.values.filter { $0.host.life == $0.life && $0.host.node != nil }.map(\.host.id).sorted()
    }
}
