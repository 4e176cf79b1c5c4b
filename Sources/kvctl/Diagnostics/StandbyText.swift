import FoundationEssentials
import KVClient

extension NodeStatus {
    /// Whether the node has stopped serving, because other nodes have its cluster's real or newer data.
    var isSuperseded: Bool { alarms.contains { $0.hasPrefix("superseded:") || $0.hasPrefix("founded_again:") } }
}

/// The members' best knowledge of the standby; a node that is cut off from it knows only an old recovery point.
func newestStandby(in statuses: [NodeStatus]) -> NodeStatus.Standby? {
    statuses.filter { !$0.isRemoved && !$0.isSuperseded }.compactMap(\.standby)
        .min { $0.lagMs ?? .max < $1.lagMs ?? .max }
}

/// The standby's line in `kvctl status`; empty if the cluster has no standby.
func standbyText(_ statuses: [NodeStatus]) -> String {
    guard let standby = newestStandby(in: statuses) else { return "" }
    var point = "no recovery point yet"
    if let time = standby.recoveryPointMs, let lag = standby.lagMs {
        let moment = Date(timeIntervalSince1970: Double(time / 1_000)).ISO8601Format()
        point = "has every write before \(moment), \(lag / 1_000).\(lag % 1_000 / 100) s ago"
    }
    if !standby.lagReason.isEmpty, standby.lagReason != standby.inconsistencyReason {
        point += " (\(standby.lagReason))"
    }
    let state = standby.isConsistent ? "consistent" : "NOT CONSISTENT: \(standby.inconsistencyReason)"
    let nodes = "node\(standby.nodes.count == 1 ? "" : "s") \(standby.nodes.joined(separator: ", "))"
    return "\nstandby (\(nodes)): \(point); \(state)\n"
}

/// Warns on standard error of the standby nodes that could not continue the scheduled backups.
func warnOfUnfitStandby(_ client: KVClient) async {
    let prefix = "backup_behind: "
    for status in await client.status(within: .seconds(2)).compactMap(\.value) {
        for alarm in status.alarms where alarm.hasPrefix(prefix + BackupScheduleStatus.unfitStandbyText) {
            write("kvctl: warning: node \(status.node): \(alarm.dropFirst(prefix.count))\n", to: .standardError)
        }
    }
}
