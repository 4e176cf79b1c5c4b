/// The operations on the cluster's members.
///
/// The leader of group 0 answers a change once it is committed, before it is carried out. Repeating a change is not an
/// error.
package struct MemberOperations: Sendable {
    /// Lists the members as the node sees them, with the progress of their changes.
    package let list = AdminOperation<Void, ClusterMembers>(.get, "members")
    package let add = AdminOperation<NewMemberBody, MemberReceipt>(.post, "members", status: 202) {
        "added node \($0["id"])"
    }
    package let remove = AdminOperation<Void, MemberReceipt>(.delete, "members/{id}", status: 202) {
        "removed node \($0["id"])"
    }
    package let promote = AdminOperation<Void, MemberReceipt>(.post, "members/{id}/promote", status: 202) {
        "promoted node \($0["id"])"
    }
    package let replace = AdminOperation<ReplacementBody, MemberReceipt>(.post, "members/{id}/replace", status: 202) {
        "replaced node \($0["id"]) with node \($0["by"])"
    }
    /// Raises the cluster's feature level to the highest that this release supports.
    package let finishUpgrade = AdminOperation<Void, MemberReceipt>(.post, "upgrade", status: 202) { _ in
        "raised the feature level"
    }
    /// Transfers the node's leadership, and answers when the transfers have finished or timed out.
    package let transferLeadership = AdminOperation<LeadershipBody, [LeadershipTransfer]>(
        .post,
        "leadership",
        wrappedIn: "transfers"
    ) { "moved leadership from node \($0.node)" + ($0.values["to"].map { " to node \($0)" } ?? "") }
    /// Stops the node gracefully after it has answered.
    package let stop = AdminOperation<StopBody, Bool>(.post, "stop", status: 202, wrappedIn: "stopping") {
        "stopped node \($0.node)"
    }
}

package struct NewMemberBody: AdminBody {
    @TextOrNumber package var id: String?
    /// `voter`, which is the default, or `learner`.
    package var role: String?
    package var peer: String?

    package init(id: String, role: String, peer: String) { (self.id, self.role, self.peer) = (id, role, peer) }
}

package struct ReplacementBody: AdminBody {
    @TextOrNumber package var by: String?
    /// Whether the operator confirms that the old node has lost its data.
    package var force: Bool?
    package var peer: String?

    package init(by: String, peer: String, force: Bool) {
        (self.by, self.peer, self.force) = (by, peer, force ? true : nil)
    }
}

package struct LeadershipBody: AdminBody {
    /// Nil for all groups that the node leads.
    @TextOrNumber package var group: String?
    /// Nil for the best candidate.
    @TextOrNumber package var to: String?

    package init(group: String?, to: String?) { (self.group, self.to) = (group, to) }
}

package struct StopBody: AdminBody {
    /// Whether to stop even if the remaining nodes would not form a majority.
    package var force: Bool?

    package init(force: Bool) { self.force = force ? true : nil }
}

package struct MemberReceipt: Codable, Sendable {
    package let accepted: Bool?
    /// False if nothing needed to change; older nodes omit the field.
    package let changed: Bool?

    package init(changed: Bool) { (accepted, self.changed) = (true, changed) }
}
