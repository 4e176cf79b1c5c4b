import FoundationEssentials
import KVClient

/// The standby's line in `kvctl status`; empty if the cluster has no standby.
func standbyText(_ statuses: [NodeStatus]) -> String {
    // A node that is cut off from the standby knows only an old recovery point.
    let known = statuses.filter { !$0.isRemoved }.compactMap(\.standby)
    guard let standby = known.min(by: { $0.lagMs ?? .max < $1.lagMs ?? .max }) else { return "" }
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
