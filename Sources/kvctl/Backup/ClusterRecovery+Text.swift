import KVBackup
import KVClient
import KVPosix

/// Names nodes, as in "node 1" and "nodes 2-5".
func nodesText(_ ids: [String]) -> String {
    let fitsRanges = ids.allSatisfy { UInt32($0) != nil }
    return "node\(ids.count == 1 ? "" : "s") " + (fitsRanges ? PlacementText.ranges(ids) : ids.joined(separator: ","))
}

extension ClusterRecovery {
    /// A longer table would push the lost nodes and the recovery point off the screen.
    private static let listedGroupsMax = 16

    /// Why the plan must not be carried out while these nodes run; nil if it leaves out none of them.
    func refusal(ofLeavingOut running: [String]) -> String? {
        let (lost, strangers) = (lostNodes.filter(running.contains), running.filter { !survivors.contains($0) })
        let advice = "To compare the two sides, use --dry-run with only one side's endpoints"
        guard lost.isEmpty else {
            return "the recovery would give up \(nodesText(lost)), which kvctl can reach: connect them with the other"
                + " nodes, or stop one side. A node that has not finished joining must be stopped. \(advice)"
        }
        guard startsNewCluster, !strangers.isEmpty else { return nil }
        return "the survivors do not know \(nodesText(strangers)), which kvctl can reach, and which may have newer"
            + " data: stop the side that has less. \(advice)"
    }

    /// Names the lost nodes, and the zones without a survivor.
    private var lossText: String {
        guard !lostZones.isEmpty else { return nodesText(lostNodes) }
        return
            "\(nodesText(lostNodes)), including all of zone\(lostZones.count == 1 ? "" : "s") \(lostZones.joined(separator: ", "))"
    }

    /// Whether the standby has entries after its common cut.
    var hasLaterWrites: Bool { groups.contains { $0.laterIndex != nil } }

    /// Lists what the operator is asked to accept.
    func previewText(nowMs: UInt64 = PosixClock().wallMilliseconds) -> String {
        var lines = ["plan \(plan ?? ""): \(detail)", "continues with: \(nodesText(survivors))"]
        if !lostNodes.isEmpty { lines.append("gives up:       \(lossText)") }
        let (whole, lossy) = (groups.filter(\.losesNothing).map(\.id), groups.filter { !$0.losesNothing })
        if !whole.isEmpty { lines.append("loses nothing:  \(Self.groupsText(whole))") }
        if !lostSlots.isEmpty { lines.append("LOSES ALL KEYS of the slots \(lostSlots.joined(separator: ", "))") }
        if let recoveryPointMs {
            let age = Self.ageText(of: recoveryPointMs, nowMs: nowMs)
            lines.append("has every write from before \(backupTimeText(recoveryPointMs)) (\(age))")
        } else if standbyInconsistency != nil {
            lines.append("the standby has NO RECOVERY POINT, so it may lack writes of any age")
        }
        if let standbyInconsistency { lines.append("the standby is NOT CONSISTENT: \(standbyInconsistency)") }
        if !lossy.isEmpty {
            let titles =
                ["GROUP", "SURVIVOR", "LAST INDEX", "LAST WRITE"]
                + (hasLaterWrites ? ["LATER INDEX", "LATER WRITE"] : [])
            let rows = lossy.prefix(Self.listedGroupsMax).map { Array($0.cells.prefix(titles.count)) }
            let table = tableText(titles, rows, right: ["GROUP", "LAST INDEX", "LATER INDEX"])
            lines.append("\nThese groups lose any writes after their survivor's last one:\n" + table.dropLast())
            if lossy.count > rows.count { lines.append("and \(lossy.count - rows.count) more, which '-o json' lists") }
        }
        if hasLaterWrites {
            lines.append(
                "All groups are cut at one time. --keep-later-writes keeps their later writes instead, but a client's"
                    + " write may then remain without its earlier write to another group."
            )
        }
        let recent =
            "\(nodesText(recentlyLost)) left less than a minute ago, and may only be restarting. Waiting loses nothing."
        let cautions = (recentlyLost.isEmpty ? [] : ["N" + recent.dropFirst()]) + warnings
        return (lines + [""] + cautions.map { "warning: \($0)" }).joined(separator: "\n") + "\n"
    }

    /// In an emergency, a time in UTC can hide that the standby is hours behind.
    private static func ageText(of timeMs: UInt64, nowMs: UInt64) -> String {
        guard timeMs <= nowMs else { return "in the future: the standby's clock or this host's is wrong" }
        let seconds = (nowMs - timeMs) / 1_000
        if seconds < 120 { return "\(seconds) s ago" }
        return (seconds < 3_600 ? "" : "\(seconds / 3_600) h ") + "\(seconds / 60 % 60) min ago"
    }

    var successText: String {
        var text = "recovered: cluster \(cluster) accepts writes; 'kvctl placement status' shows the repair\n"
        if !lostNodes.isEmpty {
            text +=
                "Point clients and kvctl at \(nodesText(survivors)), because a request can time out at the lost hosts.\n"
            text +=
                "To bring lost hosts back without their data, run 'kvctl host reset \(lostNodes.joined(separator: " "))'."
            text += " Without a folder from 'kvctl init', use 'kvctl member add'.\n"
        }
        if startsNewCluster {
            text += "If backups were scheduled, they have stopped. Give 'kvctl snapshot schedule' a new destination,"
            text += " and all the options that 'kvctl snapshot status' shows.\n"
        }
        if !lostSlots.isEmpty {
            text +=
                "The slots \(lostSlots.joined(separator: ", ")) are empty. To refill them from the old backups before"
            text += " clients return, run 'kvctl undo OLD_DESTINATION --at end --other-cluster'.\n"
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
            case .blocked where plan != nil: detail + ". To continue without those shards, run 'kvctl cluster recover'"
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

extension ClusterRecovery.Group {
    fileprivate var cells: [String] {
        let node: String = survivor.map { "node \($0)" } ?? "none"
        let time: String = lastTimeMs > 0 ? backupTimeText(lastTimeMs) : "-"
        let later: [String?] = [laterIndex?.description, laterTimeMs.map(backupTimeText)]
        return [id, node, String(lastIndex), time] + later.map { $0 ?? "-" }
    }
}
