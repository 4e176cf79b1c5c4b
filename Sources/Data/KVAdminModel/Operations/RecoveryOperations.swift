/// The operations that recover a cluster after a lost majority; any surviving node serves them without a leader.
package struct RecoveryOperations: Sendable {
    /// Shows what a recovery would lose, or how far it has got.
    package let preview = AdminOperation<Void, ClusterRecovery>(.get, "recovery")
    /// Starts or resumes the recovery, if it still has the plan that the caller has seen.
    package let accept = AdminOperation<RecoveryBody, ClusterRecovery>(.post, "recovery", status: 202) { _ in
        "accepted the loss of data, to recover the cluster"
    }
    /// Lets the fenced nodes take part in the old cluster again.
    package let cancel = AdminOperation<Void, ClusterRecovery>(.delete, "recovery") { _ in
        "cancelled the recovery of the cluster"
    }
    /// Lets the receiving node serve a cluster that was founded again; answers whether the node had stopped serving.
    package let resume = AdminOperation<Void, Resumption>(.post, "recovery/resumption") { _ in
        "accepted the second founding of the cluster"
    }
}

package struct RecoveryBody: AdminBody {
    /// The `plan` of a preview, whose losses the caller accepts.
    package var plan: String?
    /// Must be true if that preview has a `standbyInconsistency`.
    package var acceptInconsistent: Bool?
    /// Must be true if that preview has `lostSlots`.
    package var acceptLostSlots: Bool?
    /// Whether each group of a standby keeps its entries after the common cut.
    package var keepLaterWrites: Bool?

    package init(plan: String?, acceptInconsistent: Bool, acceptLostSlots: Bool = false, keepLaterWrites: Bool = false)
    {
        (self.plan, self.acceptInconsistent) = (plan, acceptInconsistent ? true : nil)
        (self.acceptLostSlots, self.keepLaterWrites) = (acceptLostSlots ? true : nil, keepLaterWrites ? true : nil)
    }
}

package struct Resumption: Sendable, Equatable, Codable {
    package var changed: Bool

    package init(changed: Bool) { self.changed = changed }
}
