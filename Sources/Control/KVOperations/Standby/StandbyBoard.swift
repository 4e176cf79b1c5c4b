import KVAdminModel
import KVBase
import KVNodeCore

/// One standby node's judgement of the standby.
struct StandbyReport: Sendable, Equatable {
    /// The node's recovery point, in milliseconds since 1970 by its own clock.
    var point: UInt64?
    /// The age of the point, in milliseconds.
    var lag: UInt64 = 0
    /// Why the point is old or missing; empty if it is recent.
    var hindrance = ""
    /// Why the standby is not consistent; empty if the node knows no reason.
    var inconsistency = ""
    /// How a leader's log differs from the committed entries of a replica on this node; empty if none does.
    var conflict = ""
    /// Whether the main site has replaced such a replica.
    var isReplaced = false
    /// Whether the node may have the standby's only copy of a shard, or of its recovery point.
    var isNeeded = false
    /// The leaving replicas on which the node's point does not depend; nil if it asks for none to stay.
    var releasedReplicas: [GroupID: [ReplicaID]]?
}

/// A standby node's question for the terms and commit indexes of a node's replicas.
struct StandbyPoll: Sendable, Equatable {
    var rosterIndex: LogIndex
    var report: StandbyReport
}

/// Combines the standby nodes' reports into the status and the alarms that every node shows.
struct StandbyBoard {
    /// How a standby node looks from here.
    enum Presence {
        case answering(StandbyReport)
        /// `alone` is the time for which the node has been silent while another one answered, in nanoseconds.
        case silent(alone: UInt64)
    }

    private struct Row {
        var report: StandbyReport?
        /// When the report arrived, or else when the node was first expected.
        var heardAt: UInt64
        var inconsistentSince: UInt64?
        /// When the reports began after the last silence.
        var answeringSince: UInt64 = 0
        /// When the node last connected; its first report follows within a second.
        var connectedAt: UInt64 = 0
        /// See `Presence.silent`.
        var ownSilence: UInt64 = 0

        func isAnswering(at now: UInt64) -> Bool { report != nil && now < heardAt + silenceNanoseconds }
    }

    /// A standby node reports at least once a second.
    static let silenceNanoseconds: UInt64 = 3_000_000_000
    /// A greater lag needs an explanation.
    static let usualLagMillisecondsMax: UInt64 = 3_000
    private static let behindSecondsMin: UInt64 = 30
    private static let inconsistentSecondsMin: UInt64 = 60

    private var rows: [NodeID: Row] = [:]

    /// Sets the standby's nodes.
    mutating func expect(_ nodes: [NodeID], at now: UInt64) {
        rows = rows.filter { nodes.contains($0.key) }
        for node in nodes where rows[node] == nil { rows[node] = Row(heardAt: now) }
    }

    mutating func take(_ report: StandbyReport, from node: NodeID, at now: UInt64) {
        guard var row = rows[node] else { return }
        if !row.isAnswering(at: now) { row.answeringSince = now }
        row.inconsistentSince = report.inconsistency.isEmpty ? nil : row.inconsistentSince ?? now
        (row.report, row.heardAt, row.ownSilence) = (report, now, 0)
        rows[node] = row
        for (id, other) in rows where !other.isAnswering(at: now) {
            let silence = now - max(other.heardAt, other.connectedAt, row.answeringSince)
            rows[id]?.ownSilence = max(other.ownSilence, silence)
        }
    }

    mutating func noteConnection(of node: NodeID, at now: UInt64) {
        rows[node]?.connectedAt = now
        rows[node]?.ownSilence = 0
    }

    func presences(at now: UInt64) -> [NodeID: Presence] {
        rows.mapValues { row in
            guard let report = row.report, row.isAnswering(at: now) else { return .silent(alone: row.ownSilence) }
            return .answering(report)
        }
    }

    /// Nil if the cluster has no standby.
    func status(at now: UInt64) -> NodeStatus.Standby? {
        guard !rows.isEmpty else { return nil }
        let all = rows.ordered { $0.key < $1.key }
        var status = NodeStatus.Standby(nodes: all.map(\.key))
        let silent = all.first { !$0.value.isAnswering(at: now) }
        let silence = silent.map { "standby node \($0.key) does not answer" }
        let reports = all.compactMap { node, row in row.report.map { (node: node, report: $0, heardAt: row.heardAt) } }
        // Each node's point holds for the whole standby, so the newest one counts. But while a node with a conflict was
        // away, the others may have followed the main site past the writes that it had lost.
        let conflicting = reports.filter {
            !$0.report.conflict.isEmpty && ($0.report.point != nil || $0.report.isReplaced)
        }
        let newest =
            conflicting.min { $0.report.point ?? 0 < $1.report.point ?? 0 }
            ?? reports.max { $0.report.point ?? 0 < $1.report.point ?? 0 }
        if let newest, let point = newest.report.point {
            (status.recoveryPointMs, status.clockNode) = (point, newest.node.description)
            status.lagMs = newest.report.lag.addingClamped((now - newest.heardAt) / 1_000_000)
        }
        if status.lagMs ?? .max > Self.usualLagMillisecondsMax {
            status.lagReason = silence ?? newest?.report.hindrance ?? ""
        }
        if let conflict { status.lagReason = conflict }
        status.inconsistencyReason = silence ?? reports.map(\.report.inconsistency).first { !$0.isEmpty } ?? ""
        status.isConsistent = status.inconsistencyReason.isEmpty
        return status
    }

    private var conflict: String? { rows.values.compactMap(\.report?.conflict).filter { !$0.isEmpty }.min() }

    func alarms(at now: UInt64) -> [(alarm: NodeAlarm, text: String)] {
        guard let status = status(at: now) else { return [] }
        if let conflict {
            let text =
                "the main site has lost acknowledged writes, as after a start from older disk images: \(conflict). The"
                + " standby keeps these writes, and has stopped following. To continue with them, stop the main site, and"
                + " run 'kvctl cluster recover'. To give them up, replace the standby's nodes: 'kvctl member replace'"
            return [(.clusterDiverged, text)]
        }
        func seconds(since time: UInt64) -> UInt64 { (now - time) / 1_000_000_000 }
        let all = rows.ordered { $0.key < $1.key }
        if let (node, row) = all.first(where: { seconds(since: $0.value.heardAt) >= Self.behindSecondsMin }) {
            let text =
                "standby node \(node) has not answered for \(seconds(since: row.heardAt)) s, and a recovery needs every"
                + " standby node: start or reconnect it. If its host is lost, run 'kvctl member remove \(node)'"
            return [(.standbyBehind, text)]
        }
        var found: [(alarm: NodeAlarm, text: String)] = []
        if let lag = status.lagMs.map({ $0 / 1_000 }), lag >= Self.behindSecondsMin {
            let text =
                "the standby may lack the writes of the last \(lag) s\(Self.because(status.lagReason))."
                + " Check the link between the sites, and the standby nodes' alarms"
            found.append((.standbyBehind, text))
        }
        if let since = all.compactMap(\.value.inconsistentSince).min(),
            seconds(since: since) >= Self.inconsistentSecondsMin
        {
            let delay = status.lagReason == status.inconsistencyReason ? "" : status.lagReason
            let text =
                "the standby has not been consistent for \(seconds(since: since)) s, so a recovery from it could keep"
                + " half of a transaction: \(status.inconsistencyReason). It must catch up with the main site"
                + (delay.isEmpty ? "" : ", but \(delay)") + "; 'kvctl status' shows its lag"
            found.append((.standbyInconsistent, text))
        }
        return found
    }

    private static func because(_ reason: String) -> String { reason.isEmpty ? "" : ", because \(reason)" }
}

extension UInt64 {
    fileprivate func addingClamped(_ other: UInt64) -> UInt64 { self + Swift.min(other, .max - self) }
}
