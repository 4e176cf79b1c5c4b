import KVClient

/// A one-line description of a membership change's progress.
struct MemberProgress: Equatable {
    let line: String

    /// The line without its digits, which stays the same while only counters change.
    var kind: String { line.filter { !$0.isNumber } }

    /// Whether a member may be catching up, so that snapshot transfers are worth querying.
    static func needsSnapshots(_ members: ClusterMembers) -> Bool {
        members.members.contains { member in member.isReachable && (!member.isSteady || member.role == "learner") }
    }

    /// Whether a member is leaving, so that the placement's waits are worth querying.
    static func needsWaits(_ members: ClusterMembers) -> Bool { members.members.contains { $0.state == "leaving" } }

    /// Describes the pending changes, their snapshot transfers, and why the standby keeps a leaving node.
    init(_ members: ClusterMembers, _ snapshots: [NodeStatus.Snapshot], _ waits: [ClusterPlacement.Wait]) {
        let open = members.members.filter { !$0.isSteady }.map { member in
            let delay = waits.first { $0.goal == "standby" && $0.text.firstRange(of: "node \(member.id) ") != nil }
            guard member.state == "leaving", let delay else { return Self.describe(member, snapshots) }
            return delay.text
        }
        let learners = members.members.filter { $0.isSteady && $0.role == "learner" }.map { member in
            guard member.isReachable else { return "learner \(member.id) cannot be reached: start it with --join" }
            let parts = member.replicas.compactMap { replica in
                Self.describe(snapshots.first { $0.node == member.id && $0.group == replica.group }).map {
                    "group \(replica.group): \($0)"
                }
            }
            return "learner \(member.id) is catching up" + (parts.isEmpty ? "" : " (\(parts.joined(separator: "; ")))")
        }
        let shown = open.isEmpty ? learners : open
        line = shown.isEmpty ? "about to begin" : shown.joined(separator: "; ")
    }

    private static func describe(_ member: ClusterMembers.Member, _ snapshots: [NodeStatus.Snapshot]) -> String {
        switch member.state {
        case "awaited": return "waiting for node \(member.id): start it with --join and an empty data directory"
        case "catching_up":
            if !member.isReachable {
                return
                    "node \(member.id) joined but is not connected; if it is down, start it with the same data directory. If the data is"
                    + " lost, start it with --join and an empty directory, then run this command again"
            }
            let parts = member.replicas.filter { $0.role != "voter" }.map { replica in
                let snapshot = snapshots.first { $0.node == member.id && $0.group == replica.group }
                let lag = replica.lag.map { "\($0) behind" }
                let progress = describe(snapshot) ?? lag
                return "group \(replica.group) \(replica.role)" + (progress.map { ", \($0)" } ?? "")
            }
            // A voter that is not yet steady is waiting for the node that it replaces.
            return parts.isEmpty
                ? "node \(member.id) is a voter; the node that it replaces is about to leave"
                : "node \(member.id) is catching up (\(parts.joined(separator: "; ")))"
        default: return "node \(member.id) is \(member.state)"
        }
    }

    private static func describe(_ snapshot: NodeStatus.Snapshot?) -> String? {
        guard let snapshot else { return nil }
        guard snapshot.problem.isEmpty else { return "cannot send a snapshot: \(snapshot.problem)" }
        guard snapshot.totalBytes > 0 else { return "its snapshot is being made" }
        let kept = snapshot.reusedBytes > 0 ? " (\(sizeText(snapshot.reusedBytes)) from an earlier try)" : ""
        return "has \(sizeText(snapshot.arrivedBytes)) of \(sizeText(snapshot.totalBytes)) of its snapshot\(kept), "
            + "\(sizeText(snapshot.bytesPerSecond))/s"
    }
}
