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
}

package struct RecoveryBody: AdminBody {
    /// The `plan` of a preview, whose losses the caller accepts.
    package var plan: String?
    /// Must be true if that preview has a `standbyInconsistency`.
    package var acceptInconsistent: Bool?

    package init(plan: String?, acceptInconsistent: Bool) {
        (self.plan, self.acceptInconsistent) = (plan, acceptInconsistent ? true : nil)
    }
}
