import KVBase
import KVController
import KVEnvironment
import KVNodeCore
import KVPlacement
import KVReplication
import KVService

/// Reads the parts of this node's state that the timeline records.
///
/// SENDABLE: touched on the home scheduler only.
final class FactReader: @unchecked Sendable {
    private let core: NodeCore
    private let reports: Reports
    private let placementRunner: PlacementRunner
    private let overview: Overview

    /// The layout is large and rarely changes, so it is kept until group 0 applies another entry.
    private var layout: (appliedIndex: LogIndex, value: ClusterFacts.Layout)?

    init(_ core: NodeCore, _ reports: Reports, _ placementRunner: PlacementRunner, _ overview: Overview) {
        self.core = core
        self.reports = reports
        self.placementRunner = placementRunner
        self.overview = overview
    }

    var members: Set<NodeID> { Set(core.cluster.members.keys).union([core.settings.node]) }

    var connectedPeers: [NodeID] { core.cluster.connected.keys.ordered() }

    /// Reads the current state; `now` is in milliseconds since 1970.
    func read(now: UInt64) -> (process: NodeSummary.Process, facts: ClusterFacts, note: NodeNote) {
        assert(core.home.isCurrentOrIdle)
        let summary = overview.makeSummary()
        if layout?.appliedIndex != core.controller.appliedIndex {
            layout = (
                core.controller.appliedIndex,
                ClusterFacts.Layout(core.controller.state, isAwaited: core.cluster.isAwaited)
            )
        }
        var facts = ClusterFacts(isReady: summary.isReady, layout: layout?.value ?? ClusterFacts.Layout())
        for group in core.groups.sorted where group.isLeader { facts.terms[group.id] = group.term }
        facts.alarms = Dictionary(summary.alarms.map { ($0.name, $0.text) }) { first, _ in first }
        facts.reachable = Set(core.cluster.connected.keys).union([core.settings.node])
        var note = NodeNote()
        (note.writtenAt, note.zone, note.dataBytes) = (now, summary.zone, summary.dataBytes)
        if facts.terms[.controller] != nil { note.repair = repair(facts.layout, now: now) }
        return (summary.process, facts, note)
    }

    private func repair(_ layout: ClusterFacts.Layout, now: UInt64) -> NodeNote.Repair {
        var repair = NodeNote.Repair()
        guard let policy = core.controller.state.placement else { return repair }
        (repair.isEnabled, repair.isPaused) = (true, policy.isPaused)
        repair.holders = layout.members.filter { $0.value == .voter }.keys.ordered()
        repair.obstacles = placementRunner.placing.repairObstacles
        let monotonic = core.clock.monotonicNanoseconds
        let patience = reports.placementSettings.repairAfterNanoseconds
        repair.dueAt = reports.observations(now: monotonic).silentSince.mapValues { since in
            now + (patience - min(patience, monotonic - min(since, monotonic))) / 1_000_000
        }
        return repair
    }
}
