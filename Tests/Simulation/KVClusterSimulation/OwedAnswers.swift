import KVBase

/// What a client asked and the nodes that owe it an answer: each request that reaches a node has one, whatever happens, unless the node dies.
struct OwedAnswers {
    private var owed: [UInt64: (host: SimulatedCluster.Host, life: Int)] = [:]
    private var answered: Set<UInt64> = []

    mutating func sent(_ tag: UInt64, to host: SimulatedCluster.Host) {
        owed[tag] = (host, host.life)
    }

    /// An answer came; returns whether it is the first.
    mutating func came(_ tag: UInt64) -> Bool {
        owed[tag] = nil
        return answered.insert(tag).inserted
    }

    /// The nodes that have lived on since they were asked, and have not answered.
    var debtors: [NodeID] {
        owed.values.filter { $0.host.life == $0.life && $0.host.node != nil }.map(\.host.id).sorted()
    }
}
