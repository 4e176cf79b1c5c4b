import KVBase
import KVController
import KVEnvironment
import KVPlacement
import KVReplication
import KVService

/// Reads the parts of this node's state that the timeline records.
///
/// SENDABLE: touched on the home scheduler only.
final class FactReader: @unchecked Sendable {
    private let context: NodeContext
    private let controller: ControllerStateMachine
    private let groups: HostedGroups
    private let cluster: ClusterView
    private let reports: Reports
    private let placementRunner: PlacementRunner
    private let overview: Overview

    /// The layout is large and rarely changes, so it is kept until group 0 applies another entry.
    private var layout: (appliedIndex: LogIndex, value: ClusterFacts.Layout)?

    init(
        _ context: NodeContext,
        _ controller: ControllerStateMachine,
        _ groups: HostedGroups,
        _ cluster: ClusterView,
        _ reports: Reports,
        _ placementRunner: PlacementRunner,
        _ overview: Overview
    ) {
        (self.context, self.controller, self.groups, self.cluster) = (context, controller, groups, cluster)
        (self.reports, self.placementRunner, self.overview) = (reports, placementRunner, overview)
    }

    var members: Set<NodeID> { Set(cluster.members.keys).union([context.settings.node]) }

    var connectedPeers: [NodeID] { cluster.connected.keys.ordered() }

    /// Reads the current state; `now` is in milliseconds since 1970.
    func read(now: UInt64) -> (process: NodeSummary.Process, facts: ClusterFacts, note: NodeNote) {
        let summary = overview.makeSummary()
        if layout?.appliedIndex != controller.appliedIndex {
            layout = (controller.appliedIndex, ClusterFacts.Layout(controller.state, isAwaited: cluster.isAwaited))
        }
        var facts = ClusterFacts(isReady: summary.isReady, layout: layout?.value ?? ClusterFacts.Layout())
        for group in groups.sorted where group.isLeader { facts.terms[group.id] = group.term }
        facts.alarms = Dictionary(summary.alarms.map { ($0.name, $0.text) }) { first, _ in first }
        facts.reachable = Set(cluster.connected.keys).union([context.settings.node])
        var note = NodeNote()
        (note.writtenAt, note.zone, note.dataBytes) = (now, summary.zone, summary.dataBytes)
        if facts.terms[.controller] != nil { note.repair = repair(facts.layout, now: now) }
        return (summary.process, facts, note)
    }

    private func repair(_ layout: ClusterFacts.Layout, now: UInt64) -> NodeNote.Repair {
        var repair = NodeNote.Repair()
        guard let policy = controller.state.placement else { return repair }
        (repair.isEnabled, repair.isPaused) = (true, policy.isPaused)
        repair.holders = layout.members.filter { $0.value == .voter }.keys.ordered()
        repair.obstacles = placementRunner.placing.repairObstacles
        let monotonic = context.clock.monotonicNanoseconds
        let patience = reports.placementSettings.repairAfterNanoseconds
        repair.dueAt = reports.observations(now: monotonic).silentSince.mapValues { since in
            now + (patience - min(patience, monotonic - min(since, monotonic))) / 1_000_000
        }
        return repair
    }
}
