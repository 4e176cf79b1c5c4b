package import KVBase

/// The state from which a recovery would continue, once the standby has applied all that it can.
package struct SettledStandby: Sendable, Equatable {
    package struct Replica: Sendable, Equatable {
        package var group: GroupID
        package var node: NodeID
        package var id: ReplicaID
        /// The last entry to keep.
        package var appliedIndex: LogIndex
        package var commitIndex: LogIndex
        /// The time of the last applied command, in milliseconds since 1970.
        package var appliedTime: UInt64
    }

    /// Each group's most advanced standby replica, by ascending group; only that replica holds all causes.
    package var groups: [Replica] = []
    /// The other standby replicas, such as those of group 0.
    package var spares: [Replica] = []
    /// The groups that have no replica in `groups`.
    package var missingGroups: [GroupID] = []
    package var silentNodes: [NodeID] = []
    /// `groups` holds every write that was acknowledged before this time, by the clock of this node.
    package var point: Point?
    /// Why `groups` may hold half of a transaction or of a shard move; nil if the standby is consistent.
    package var inconsistency: String?
    /// False if replicas were still receiving or applying entries; the indexes are then already outdated.
    package var isFinal = false
    /// Whether the replicas are working through entries that they have stored, so that a later cut will be final.
    package var isApplying = false

    /// If the common cut holds entries back: the time of the newest entry of each group.
    package var laterTimes: [GroupID: UInt64] = [:]

    /// The point that each node has stored.
    var ownPoints: [NodeID: RecoveryPoint] = [:]

    package struct Point: Sendable, Equatable {
        package var milliseconds: UInt64
        package var clockNode: NodeID
    }
}

/// The question of where a standby node's logs would be cut; a node of level 13 sends no payload, and ignores it.
enum CutQuestion: UInt8 {
    case describe = 1
    /// Apply the entries after the common cut, and then describe the logs.
    case keepLaterWrites = 2
}

/// A standby node's answer to the question of where its logs would be cut.
struct CutAnswer: Sendable, Equatable {
    var replicas: [SettledStandby.Replica] = []
    /// Whether every replica has applied all that it may, and has announced it.
    var isAtRest = true
    /// The indexes that this node has announced, and those that it knows of the whole standby.
    var announced: [GroupID: LogIndex] = [:]
    var heard: [GroupID: LogIndex] = [:]
    /// The groups in this node's own copy of group 0's state.
    var groups: [GroupID] = []
    var doubt: String?
    var point: RecoveryPoint?
    var horizon: UInt64 = 0
    /// Whether the node has a replica that waits for the horizon.
    var awaitsHorizon = false
    /// The time of the newest entry of each replica.
    var lastTimes: [GroupID: UInt64] = [:]
}

/// Decides from successive rounds of answers when the standby has settled.
///
/// The nodes answer at different moments. Two equal rounds prove that all answers were true at the same time.
struct Settling {
    /// After this many rounds with new commit indexes, the main site is evidently alive.
    static let busyRoundsMax = 10
    /// After this many equal rounds without rest, a replica is stuck or the nodes do not hear each other.
    static let stuckRoundsMax = 100
    /// After this many rounds in which stored entries were applied, the caller should report that and ask again.
    static let applyingRoundsMax = 40

    /// The nodes to ask in the next round.
    private(set) var nodes: [NodeID]
    private var silent: [NodeID] = []
    private var former: [SettledStandby.Replica]?
    private var busyRounds = 0
    private var stuckRounds = 0
    private var applyingRounds = 0

    init(_ nodes: [NodeID]) { self.nodes = nodes.ordered() }

    /// Takes one round of answers; returns nil if another round is needed.
    mutating func take(_ answers: [NodeID: CutAnswer]) -> SettledStandby? {
        silent += nodes.filter { answers[$0] == nil }
        nodes.removeAll { answers[$0] == nil }
        let all = nodes.compactMap { answers[$0] }
        let replicas = all.flatMap(\.replicas)
        guard let before = exchange(&former, with: replicas) else { return nil }
        stuckRounds = before == replicas ? stuckRounds + 1 : 0
        if before.map(\.commitIndex) != replicas.map(\.commitIndex) {
            busyRounds += 1
        } else if before != replicas {
            applyingRounds += 1
        }
        // A node without data has nothing to apply, and the others may not know it yet.
        let hearers = all.filter { !$0.replicas.isEmpty }
        let isHeard = all.allSatisfy { sender in
            sender.announced.allSatisfy { group, index in hearers.allSatisfy { $0.heard[group] ?? 0 >= index } }
        }
        let horizon = all.map(\.horizon).max()
        let hasOneHorizon = hearers.map(\.horizon).allSatisfy { $0 == horizon }
        let isFinal = before == replicas && isHeard && hasOneHorizon && all.allSatisfy(\.isAtRest)
        guard isFinal || isApplying || busyRounds >= Self.busyRoundsMax || stuckRounds >= Self.stuckRoundsMax else {
            return nil
        }
        return result(answers, replicas, isFinal: isFinal)
    }

    private var isApplying: Bool { applyingRounds >= Self.applyingRoundsMax }

    private func result(
        _ answers: [NodeID: CutAnswer],
        _ replicas: [SettledStandby.Replica],
        isFinal: Bool
    ) -> SettledStandby {
        var best: [GroupID: SettledStandby.Replica] = [:]
        for replica in replicas where best[replica.group].map({ $0.appliedIndex < replica.appliedIndex }) != false {
            best[replica.group] = replica
        }
        let groups = best[.controller].flatMap { answers[$0.node]?.groups } ?? [.controller]
        var result = SettledStandby(silentNodes: silent.ordered(), isFinal: isFinal, isApplying: isApplying)
        result.groups = groups.compactMap { best[$0] }
        result.spares = replicas.filter { best[$0.group] != $0 || !groups.contains($0.group) }
        result.ownPoints = answers.compactMapValues(\.point)
        result.missingGroups = groups.filter { best[$0] == nil }
        if answers.values.contains(where: \.awaitsHorizon) {
            for replica in result.groups where replica.commitIndex > replica.appliedIndex {
                result.laterTimes[replica.group] = answers[replica.node]?.lastTimes[replica.group]
            }
        }
        for node in nodes {
            guard let point = answers[node]?.point, point.milliseconds > result.point?.milliseconds ?? 0,
                groups.allSatisfy({ best[$0]?.appliedIndex ?? 0 >= point.indexes[$0] ?? 0 })
            else { continue }
            result.point = SettledStandby.Point(milliseconds: point.milliseconds, clockNode: node)
        }
        let reasons: [String?] = [
            result.silentNodes.first.map { "standby node \($0) does not answer" },
            result.missingGroups.first.map { "group \($0) has no standby replica with data" },
            nodes.lazy.compactMap { answers[$0]?.doubt }.first,
            isFinal ? regression(of: result.groups, answers) : unrest(answers),
        ]
        result.inconsistency = reasons.compactMap { $0 }.first
        return result
    }

    /// Names a replica that lacks entries on which other nodes may have relied; a restart alone loses none of them.
    private func regression(of replicas: [SettledStandby.Replica], _ answers: [NodeID: CutAnswer]) -> String? {
        let known = answers.values.flatMap { [$0.heard, $0.point?.indexes ?? [:]] }
        return replicas.first { replica in known.contains { $0[replica.group] ?? 0 > replica.appliedIndex } }.map {
            "node \($0.node) has lost entries of group \($0.group), as after a start from an older disk image"
        }
    }

    private func unrest(_ answers: [NodeID: CutAnswer]) -> String {
        guard busyRounds < Self.busyRoundsMax else { return "the standby still receives entries from the main site" }
        return nodes.first { answers[$0]?.isAtRest == false }.map { "node \($0) cannot finish applying its entries" }
            ?? "the standby nodes do not reach each other"
    }
}
