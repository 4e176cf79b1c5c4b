package import KVBase
package import KVRequests

/// A coordinator's order to a survivor.
package enum RecoveryOrder: Sendable, Equatable {
    /// Stop taking part in the old cluster, and refuse the orders of lower ballots.
    case fence(ballot: UInt64, survivors: [NodeID])
    /// Store the plan.
    case prepare(RecoveryPlan)
    /// Carry out the plan, which every survivor has stored.
    case commit(ballot: UInt64)
    /// Forget the plan, and take part in the old cluster again.
    case lift(ballot: UInt64)
}

/// How far a node has got in the recovery of its cluster; the file `RECOVERY` holds it unless it is empty.
///
///     empty ─▶ fenced ─▶ prepared ─▶ committed ─▶ arriving ─▶ empty
///       ▲─────────┴─────────┘ lifted
///
/// A node arrives from its restart in the recovered cluster until it has that cluster's state of group 0. A further
/// recovery can fence it meanwhile.
package struct RecoveryRecord: Sendable, Equatable {
    /// The cluster to which the node belonged when it wrote the record.
    package var cluster: ClusterID
    /// The highest ballot that has fenced the node; 0 without a fence.
    package var ballot: UInt64 = 0
    /// The nodes that take part in the recovery, and that may be restarting if they do not answer.
    package var survivors: [NodeID] = []
    package var plan: RecoveryPlan?
    /// Whether the node must carry out `plan`.
    package var isCommitted = false
    /// While the node arrives, the index that it must apply in group 0; otherwise 0.
    package var awaitedIndex: LogIndex = 0

    package init(cluster: ClusterID) { self.cluster = cluster }

    package var isFenced: Bool { ballot > 0 }
    package var isArriving: Bool { awaitedIndex > 0 }
    package var isEmpty: Bool { !isFenced && !isArriving }

    /// The record of a node that starts as a member of `current`.
    ///
    /// The cluster id changes last, so it shows whether the plan was carried out, or an offline recovery overtook it.
    package func resumed(in current: ClusterID) -> RecoveryRecord {
        guard current != cluster else { return self }
        var next = RecoveryRecord(cluster: current)
        if let plan, plan.cluster == current {
            (next.survivors, next.awaitedIndex) = (plan.survivors, plan.lastCommandIndex)
        }
        return next
    }

    /// Returns the record after an order; a repeated order changes nothing.
    ///
    /// - Throws: `conflict` if the node is past the point of no return, or has promised to obey another ballot.
    package func obeying(_ order: RecoveryOrder) throws(ServiceError) -> RecoveryRecord {
        if isCommitted {
            if let plan, order == .commit(ballot: plan.ballot) { return self }
            throw ServiceError(.conflict, "it is already carrying out a recovery")
        }
        var next = self
        switch order {
        // A fence keeps the plan, because another node may have committed that plan.
        case .fence(let new, let nodes) where new >= ballot: (next.ballot, next.survivors) = (new, nodes)
        case .prepare(let new) where isFenced && new.ballot == ballot: next.plan = new
        case .commit(ballot) where plan?.ballot == ballot: next.isCommitted = true
        case .lift(ballot): (next.ballot, next.plan, next.survivors) = (0, nil, isArriving ? survivors : [])
        default: throw ServiceError(.conflict, "another run of the command has taken over")
        }
        return next
    }
}
