import KVBackup
import KVClient

/// Names nodes, as in "node 1" and "nodes 2-5".
func nodesText(_ ids: [String]) -> String {
    let fitsRanges = ids.allSatisfy { UInt32($0) != nil }
    return "node\(ids.count == 1 ? "" : "s") " + (fitsRanges ? PlacementText.ranges(ids) : ids.joined(separator: ","))
}

extension ClusterRecovery {
    /// Names the lost nodes, and the zones without a survivor.
    private var lossText: String {
        guard !lostZones.isEmpty else { return nodesText(lostNodes) }
        return "zone\(lostZones.count == 1 ? "" : "s") \(lostZones.joined(separator: ", ")) (\(nodesText(lostNodes)))"
    }

    /// Lists what the operator is asked to accept.
    var previewText: String {
        var lines = ["plan \(plan ?? ""): \(detail)", "continues with: \(nodesText(survivors))"]
        if !lostNodes.isEmpty { lines.append("gives up:       \(lossText)") }
        let (whole, lossy) = (groups.filter(\.losesNothing).map(\.id), groups.filter { !$0.losesNothing })
        if !whole.isEmpty { lines.append("loses nothing:  \(Self.groupsText(whole))") }
        if let recoveryPointMs { lines.append("has every write from before \(backupTimeText(recoveryPointMs))") }
        if let standbyInconsistency { lines.append("the standby is NOT CONSISTENT: \(standbyInconsistency)") }
        if !lossy.isEmpty {
            let rows = lossy.map { group in
                let time = group.lastTimeMs > 0 ? backupTimeText(group.lastTimeMs) : "-"
                return [group.id, group.survivor.map { "node \($0)" } ?? "none", String(group.lastIndex), time]
            }
            let table = tableText(
                ["GROUP", "SURVIVOR", "LAST INDEX", "LAST WRITE"],
                rows,
                right: ["GROUP", "LAST INDEX"]
            )
            lines.append("\nThese groups lose any writes after their survivor's last one:\n" + table.dropLast())
        }
        return (lines + [""] + warnings.map { "warning: \($0)" }).joined(separator: "\n") + "\n"
    }

    var successText: String {
        var text = "recovered: cluster \(cluster) accepts writes; 'kvctl placement status' shows the repair\n"
        if !lostNodes.isEmpty {
            text += "A lost host can return with an empty data directory, 'kvctl member add' and --join.\n"
        }
        return text
    }

    /// Says in a few lines what a cluster without a majority has lost, and what to do; nil if it has every majority.
    var outageText: String? {
        guard !withoutMajority.isEmpty else { return nil }
        var lines = ["UNHEALTHY: no majority in \(Self.groupsText(withoutMajority))"]
        if !lostNodes.isEmpty { lines.append("lost:      \(lossText)") }
        lines.append("running:   \(nodesText(survivors))")
        if !fenced.isEmpty { lines.append("fenced:    \(nodesText(fenced)), by an unfinished recovery") }
        let next =
            switch stage {
            case .blocked: detail
            case .underWay: "wait for the recovery: \(detail)"
            default: "start the lost nodes. If they are gone for good, run 'kvctl cluster recover'"
            }
        return (lines + ["next:      \(next)"]).joined(separator: "\n") + "\n"
    }

    private static func groupsText(_ ids: [String]) -> String {
        "group\(ids.count == 1 ? "" : "s") \(PlacementText.ranges(ids))"
    }
}
