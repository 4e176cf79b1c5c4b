import KVBase
import KVController
import KVNodeCore

/// The surveys of all nodes that the coordinator of a recovery reaches, in the order of their ids.
struct Survivors {
    let surveys: [NodeSurvey]
    /// Nil unless a standby replica has writes that the main site has lost.
    let lostHistory: LostHistory?

    init(_ surveys: [NodeSurvey]) {
        self.surveys = surveys.ordered { $0.node < $1.node }
        lostHistory = LostHistory(self.surveys)
    }

    var nodes: [NodeID] { surveys.map(\.node) }

    func nodes(where matches: (NodeSurvey) -> Bool) -> [NodeID] { surveys.filter(matches).map(\.node) }

    func replicas(of group: GroupID) -> [LocatedReplica] {
        surveys.compactMap { survey in survey.replicas[group].map { LocatedReplica(node: survey.node, survey: $0) } }
    }

    /// A group's replicas, without those that are about to be deleted.
    func replicas(of group: GroupID, in state: ControllerState) -> [LocatedReplica] {
        replicas(of: group).filter { group == .controller || !state.isGone($0.id, of: group) }
    }

    /// The intact replica with a group's newest log.
    ///
    /// A replica of the lost history comes first, however far the others have followed since.
    func newestReplica(of group: GroupID) -> LocatedReplica? {
        let intact = replicas(of: group).filter(\.survey.isIntact)
        let lost = lostHistory?.newest(of: group, among: intact) ?? []
        return (lost.isEmpty ? intact : lost).max { $0.survey.end < $1.survey.end }
    }

    /// Only this replica's node knows enough to plan a new cluster.
    var newestController: LocatedReplica? { newestReplica(of: .controller) }

    var controllerLeader: LocatedReplica? {
        replicas(of: .controller).filter { $0.survey.summary.condition == .leading }
            .max { $0.survey.term < $1.survey.term }
    }

    /// A further sentence for a refusal; empty unless a replica of these groups, or of group 0, has stopped.
    func adviceOnStopped(_ groups: [GroupID]) -> String {
        let stopped = nodes { survey in
            (groups + [.controller]).contains { survey.replicas[$0]?.summary.condition == .stopped }
        }
        guard !stopped.isEmpty else { return "" }
        return ". First restart \(listText("node", stopped)), which may make a stopped replica usable, and try again"
    }

    /// The replica of group 0 on the node that coordinates.
    var coordinator: LocatedReplica? { controllerLeader ?? newestController }

    /// The nodes that take part in a running recovery, whether they answer or not.
    var expectedNodes: Set<NodeID> { Set(surveys.flatMap(\.record.survivors)) }

    /// The plan that was stored last.
    var latestPlan: RecoveryPlan? { surveys.compactMap(\.record.plan).max { $0.ballot < $1.ballot } }

    /// The nodes that do not answer, and that may be carrying out a plan.
    var unaccountedNodes: [NodeID] {
        Set(surveys.flatMap { $0.record.plan?.survivors ?? [] }).subtracting(nodes).ordered()
    }

    /// Returns a ballot above all that the nodes have seen; the random half keeps two coordinators apart.
    func nextBallot(random: UInt64) -> UInt64 {
        ((surveys.map(\.record.ballot).max() ?? 0) >> 32 + 1) << 32 | random & 0xffff_ffff
    }

    /// Returns the id of the cluster that `survivors` will form.
    ///
    /// A missing node may have carried out an earlier plan. The new cluster then descends from that plan's cluster, so
    /// that the node stops serving when the two meet.
    func successor(
        of cluster: ClusterID,
        for survivors: [NodeID],
        random: UInt64,
        sharedUntilMs: UInt64? = nil
    ) -> ClusterID {
        guard let plan = latestPlan else { return cluster.successor(random: random, sharedUntilMs: sharedUntilMs) }
        guard !plan.survivors.allSatisfy(survivors.contains) else { return plan.cluster }
        return plan.cluster.successor(random: random, sharedUntilMs: sharedUntilMs)
    }
}

/// Names up to eight items, as in "nodes 1, 2".
func listText(_ noun: String, _ items: [some CustomStringConvertible]) -> String {
    let rest = items.count > 8 ? " and \(items.count - 8) more" : ""
    return "\(noun)\(items.count == 1 ? "" : "s") " + items.prefix(8).map(\.description).joined(separator: ", ") + rest
}
