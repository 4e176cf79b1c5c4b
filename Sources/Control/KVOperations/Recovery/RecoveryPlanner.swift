import KVAdminModel
import KVBase
import KVController
import KVNodeCore
import KVRequests

/// Turns the survivors' surveys into a preview and the action that it stands for, or into the reason for neither.
///
/// See docs/design/recovery.md.
struct RecoveryPlanner {
    enum Action {
        /// Group 0 has a leader, which proposes these commands.
        case propose([ControllerCommand])
        /// The survivors form a new cluster.
        case rebuild(ClusterRebuild)
    }

    struct Verdict {
        var report: ClusterRecovery
        /// Nil unless the report has a plan.
        var action: Action?
    }

    static let rebuildText = "the survivors restart as a new cluster"

    let cluster: ClusterID
    /// The state of group 0 after the coordinator's log.
    let state: ControllerState
    let survivors: Survivors
    /// The nodes that have been absent too briefly to count as lost.
    var mayReturn: Set<NodeID> = []
    /// The nodes that count as lost, but that may still be restarting.
    var recentlyLost: Set<NodeID> = []
    /// Nil if no standby replica survives, or if group 0 has a leader.
    var standby: SettledStandby?

    var verdict: Verdict {
        guard state.cluster != nil else {
            return stop(.blocked, "the cluster has not formed yet: start its founding nodes")
        }
        let lacking = groupsWithoutMajority
        // If the fence cannot be lifted, only a new cluster brings the fenced nodes back.
        if lacking.isEmpty, survivors.unaccountedNodes.isEmpty { return verdictWithMajorities }
        let awaited = mayReturn.subtracting(survivors.nodes).intersection(state.nodes.keys).ordered()
        guard awaited.isEmpty else {
            // During a recovery, naming the nodes that were given up would suggest that they must return.
            let expected = awaited.filter(survivors.expectedNodes.contains)
            let names = listText("node", expected.isEmpty ? awaited : expected)
            return stop(.waiting, "waiting for \(names), which may only be restarting")
        }
        for survey in survivors.surveys {
            // A survivor that has missed a node's removal still connects to that node.
            let others = survey.connected.filter { !survivors.nodes.contains($0) && !hasLeft($0) }
            guard !others.isEmpty else { continue }
            return stop(
                .blocked,
                "node \(survey.node) reaches \(listText("node", others)), but node \(survivors.coordinator?.node ?? survey.node)"
                    + " does not: repair the network between them, or stop the nodes that you want to give up"
            )
        }
        if fenced.isEmpty, state.placement != nil, !lacking.contains(.controller), let verdict = repair(lacking) {
            return verdict
        }
        if let restarted = standby?.silentNodes.first(where: survivors.nodes.contains) {
            return stop(.waiting, "waiting for node \(restarted), which may only be restarting")
        }
        guard !isStandbyApplying else { return stop(.waiting, "waiting for the standby to apply its last entries") }
        do { return preview(try ClusterRebuild(state, survivors, standby: standby)) } catch {
            return stop(.blocked, error.message + adviceOnStandby)
        }
    }

    private func hasLeft(_ node: NodeID) -> Bool { state.nodes[node] == nil && state.removed[node] != nil }

    private var adviceOnStandby: String {
        guard standby.map({ $0.inconsistency == nil }) == true else { return "" }
        return ". The standby is consistent, so you can also stop the main site's nodes, and use it alone"
    }

    private var fenced: [NodeID] { survivors.nodes(where: \.record.isFenced) }

    /// Whether the standby has applied further entries since the survey, which is then not a state of a single moment.
    private var isStandbyApplying: Bool {
        guard let standby, standby.isFinal else { return standby?.isApplying == true }
        return (standby.groups + standby.spares).contains { settled in
            let surveyed = survivors.replicas(of: settled.group).first { $0.id == settled.id }
            return surveyed?.survey.standbyIndex.map { $0 != settled.appliedIndex } == true
        }
    }

    private var areAllIntact: Bool { survivors.surveys.allSatisfy { $0.replicas.values.allSatisfy(\.isIntact) } }

    private var allGroups: [GroupID] { [.controller] + state.dataGroups }

    private var groupsWithoutMajority: [GroupID] {
        allGroups.filter { group in
            let replicas = survivors.replicas(of: group, in: state).map(\.survey.summary)
            let isNew = replicas.allSatisfy { $0.lastIndex == 0 && !$0.configuration.voters.isEmpty }
            guard isNew else { return !SurvivingReplica.haveMajority(replicas) }
            // The nodes are still creating the group.
            let voters = state.voterNodes(of: group)
            return 2 * voters.count(where: survivors.nodes.contains) <= voters.count
        }
    }

    private var verdictWithMajorities: Verdict {
        guard fenced.isEmpty else {
            return stop(
                .blocked,
                "every group has a majority again, but an unfinished recovery has fenced \(listText("node", fenced)):"
                    + " run 'kvctl cluster recover --cancel'"
            )
        }
        let arriving = survivors.nodes(where: \.record.isArriving)
        guard arriving.isEmpty else {
            return stop(.underWay, "waiting for \(listText("node", arriving)) to get the state of the new cluster")
        }
        let idle = allGroups.filter { !survivors.replicas(of: $0).contains(where: \.survey.isServing) }
        guard idle.isEmpty else {
            return stop(
                .electing,
                "a majority of every group is running, and an election is pending in \(listText("group", idle))."
                    + " If it does not end, check the network between the nodes"
            )
        }
        return stop(.serving, "every group has a majority and a leader")
    }

    // MARK: With a leader of group 0

    /// Recovers the groups one by one, as `kvctl group recover` does; nil if one of them needs more than that.
    private func repair(_ lacking: [GroupID]) -> Verdict? {
        var (next, commands, groups) = (state, [ControllerCommand](), [ClusterRecovery.Group]())
        for group in allGroups {
            let replicas = survivors.replicas(of: group).filter { state.groups[group]?[$0.id] != nil }
            var best = replicas.max { $0.survey.end < $1.survey.end }
            if lacking.contains(group) {
                guard let chosen = try? SurvivingReplica.best(of: replicas.map(\.survey.summary), in: group) else {
                    return nil
                }
                best = replicas.first { $0.id == chosen.replica }
                // Group 0 refuses the source of a move until the target has settled; a later call orders it.
                let command = ControllerCommand.groupRecovered(group, survivor: chosen.replica)
                if next.apply(command) == .applied { commands.append(command) }
            }
            groups.append(
                .init(
                    group,
                    survivor: best?.node,
                    lastIndex: best?.survey.end.index ?? 0,
                    lastTimeMs: best?.survey.end.milliseconds ?? 0,
                    losesNothing: !lacking.contains(group)
                )
            )
        }
        guard survivors.controllerLeader != nil else {
            return stop(.electing, "a majority of group 0 is running, and its election is pending")
        }
        for node in lostNodes(besides: survivors.nodes) where next.apply(.nodeRemoved(node)) == .applied {
            commands.append(.nodeRemoved(node))
        }
        guard !commands.isEmpty else {
            return stop(
                .underWay,
                "waiting about 16 seconds, until the lost replicas of \(listText("group", lacking)) can no longer be serving"
            )
        }
        var report = report(.preview, "the groups without a majority continue from one replica each")
        report.groups = groups
        return Verdict(report: completed(report, isConsistent: false), action: .propose(commands))
    }

    // MARK: Under a new cluster id

    private func preview(_ rebuild: ClusterRebuild) -> Verdict {
        var report = report(.preview, Self.rebuildText, staying: rebuild.members.nodes)
        (report.groups, report.startsNewCluster) = (rebuild.groups, true)
        if let loss = rebuild.loss {
            report = report.at(.blocked, loss.refusal + adviceOnStandby)
            report.lostSlots = Self.joined(loss.slots).map { "\($0.lowerBound)-\($0.upperBound - 1)" }
        }
        var isConsistent = false
        if let standby {
            let isCovered = standby.groups.allSatisfy { rebuild.kept[$0.group]?.index ?? .max >= $0.appliedIndex }
            let control = survivors.newestController?.survey
            if control?.standbyIndex != nil, rebuild.kept.values.allSatisfy(\.survivor.isStandbyOrEmpty) {
                report.standbyInconsistency = standby.inconsistency ?? (isCovered ? nil : "a node has not joined fully")
                isConsistent = report.standbyInconsistency == nil
                // The entries after the cut may be of the main site's later history.
                if rebuild.lostHistory == nil { showLaterWrites(of: standby, in: &report) }
            } else if standby.inconsistency == nil {
                report.warnings.append(
                    "Nodes of the main site survive, and their newer writes are kept. To keep only whole transactions"
                        + " instead, stop those nodes, and recover from the standby alone."
                )
            } else if rebuild.members.nodes.allSatisfy(state.isStandby) {
                report.standbyInconsistency = standby.inconsistency
            }
            // A replica that is ahead of the others may have dropped the newest copy of a moving shard, unless its node
            // has kept that copy.
            let hasAllCopies =
                rebuild.mayUseRemains && standby.silentNodes.isEmpty && areAllIntact
                && standby.groups.allSatisfy { rebuild.members.nodes.contains($0.node) }
            if isConsistent || hasAllCopies || (isCovered && rebuild.layout.owners.isEmpty), rebuild.loss == nil {
                report.recoveryPointMs = standby.point?.milliseconds
            }
        }
        if let history = rebuild.lostHistory, history.isMixed(standby) {
            isConsistent = false
            show(history, in: &report)
        }
        return Verdict(report: completed(report, isConsistent: isConsistent), action: .rebuild(rebuild))
    }

    private func show(_ history: LostHistory, in report: inout ClusterRecovery) {
        let names = listText("node", history.nodes)
        if report.recoveryPointMs != nil { report.recoveryPointMs = standby.flatMap(history.point) }
        report.standbyInconsistency = "some replicas have followed the main site after it lost writes"
        report.warnings.append(
            "The main site has lost writes that are on \(names). They are kept, and its later writes to the same shards"
                + " are dropped. To keep the later writes instead, stop \(names)."
        )
    }

    private func showLaterWrites(of standby: SettledStandby, in report: inout ClusterRecovery) {
        for replica in standby.groups {
            guard let time = standby.laterTimes[replica.group],
                let line = report.groups.firstIndex(where: { $0.id == replica.group.description })
            else { continue }
            (report.groups[line].laterIndex, report.groups[line].laterTimeMs) = (replica.commitIndex, time)
        }
    }

    /// Sorts ranges, and joins the adjacent ones.
    private static func joined(_ ranges: [Range<Int>]) -> [Range<Int>] {
        ranges.ordered { $0.lowerBound < $1.lowerBound }.reduce(into: []) { all, next in
            all.append(all.last?.upperBound == next.lowerBound ? all.removeLast().lowerBound..<next.upperBound : next)
        }
    }

    // MARK: Reports

    /// Includes the running nodes that joined after the chosen log of group 0 ends.
    private func lostNodes(besides staying: [NodeID]) -> [NodeID] {
        Set(state.nodes.keys).union(survivors.nodes).subtracting(staying).ordered()
    }

    private func stop(_ stage: ClusterRecovery.Stage, _ detail: String) -> Verdict {
        Verdict(report: report(stage, detail))
    }

    private func report(_ stage: ClusterRecovery.Stage, _ detail: String, staying: [NodeID]? = nil) -> ClusterRecovery {
        let staying = staying ?? survivors.nodes
        let zones = Set(state.nodes.values.map(\.zone)).subtracting(staying.compactMap { state.nodes[$0]?.zone })
        var report = ClusterRecovery(stage, detail, in: cluster)
        report.withoutMajority = groupsWithoutMajority.map(\.description)
        report.survivors = staying.map(\.description)
        report.lostNodes = lostNodes(besides: staying).map(\.description)
        report.recentlyLost = lostNodes(besides: staying).filter(recentlyLost.contains).map(\.description)
        report.lostZones = zones.subtracting([""]).ordered()
        report.fenced = fenced.map(\.description)
        return report
    }

    /// Adds the warnings, and the digest of all that the operator must accept.
    private func completed(_ draft: ClusterRecovery, isConsistent: Bool) -> ClusterRecovery {
        var report = draft
        let losses = report.groups.filter { !$0.losesNothing }
        // A standby with one data group may still lack entries of the groups that the cluster had until recently.
        let hasSeveralGroups = report.groups.count > 2 || report.standbyInconsistency != nil
        if !isConsistent, hasSeveralGroups, losses.contains(where: { $0.id != GroupID.controller.description }) {
            report.warnings.append(
                "A transaction across groups may remain in part, also on the keys of healthy groups. A shard that has"
                    + " just moved may lose its latest writes."
            )
        }
        if report.startsNewCluster {
            report.warnings += [
                "Lost nodes that are only cut off can take writes until they meet the new cluster, and those writes are"
                    + " lost. Stop them if you can.",
                "The new cluster cannot continue the old backups. Afterwards, run 'kvctl snapshot schedule DESTINATION'"
                    + " with a new destination, and with the old options, such as --key-file.",
            ]
        } else {
            report.warnings.append("Older backups cannot be extended. Unless backups are scheduled, take a new one.")
        }
        if state.placement?.isPaused == true {
            report.warnings.append("Placement is paused, so groups get no new replicas until 'kvctl placement resume'.")
        }
        var bytes = [UInt8](fields: cluster, report.lostNodes, report.warnings, report.standbyInconsistency != nil)
        if !report.lostSlots.isEmpty { bytes.append(fields: report.lostSlots) }
        for group in losses { bytes.append(fields: group.id, group.lastIndex, group.lastTimeMs) }
        report.plan = String(String(UInt64(CRC32C.checksum(bytes)) | 1 << 32, radix: 16).dropFirst())
        return report
    }
}
