import KVClient

enum PlacementText {
    private static let barWidth = 16

    /// The output of `placement status`.
    static func status(_ placement: ClusterPlacement) -> String {
        paragraphs([
            headline(placement), nodes(placement), groups(placement), goals(placement),
            activity(placement.steps, placement.waiting),
            verdict(placement),
        ])
    }

    /// The output of `placement plan` and of dry runs.
    static func plan(_ plan: PlacementPlan, from before: ClusterPlacement?) -> String {
        let rows = plan.steps.enumerated().map { index, step in
            [String(index + 1), step.goal ?? "-", step.bytes > 0 ? sizeText(step.bytes) : "-", step.text]
        }
        let summary = rows.isEmpty ? "no group needs to move\n" : work(plan) + "\n"
        return paragraphs([
            table(["STEP", "GOAL", "SENDS", "ACTION"], rows, right: ["STEP", "SENDS"]),
            rows.isEmpty ? "" : nodes(plan.result, from: before), summary + tolerance(plan) + remarks(plan),
        ])
    }

    /// The size of a plan in a few words.
    static func work(_ plan: PlacementPlan) -> String {
        counted(plan.steps.count, "step") + ", " + (plan.bytes > 0 ? sizeText(plan.bytes) : "no data") + " to send"
    }

    /// Describes how many node failures the cluster can survive, before and after the plan.
    static func tolerance(_ plan: PlacementPlan) -> String {
        let (before, after) = (plan.lossesSurvivedBefore, plan.lossesSurvivedAfter)
        return (after < before ? "warning: " : "")
            + "the cluster survives the loss of \(counted(before, "node")) now, and of \(after) afterwards\n"
    }

    /// The notes of a plan, and the goals that it cannot reach.
    static func remarks(_ plan: PlacementPlan) -> String {
        plan.notes.map { "note: \($0)\n" }.joined() + waits(plan.result.waiting)
    }

    /// Lists the placement driver's reasons for waiting, one per line.
    static func waits(_ waits: [ClusterPlacement.Wait]) -> String {
        waits.map { "\($0.isBlocked ? "BLOCKED" : "waiting"): \($0.text)\n" }.joined()
    }

    /// Formats ascending numbers, collapsing consecutive numbers into ranges, as in `0-3,8,9`.
    static func ranges(_ numbers: [String]) -> String {
        var runs: [[UInt32]] = []
        for number in numbers.compactMap({ UInt32($0) }) {
            if number > 0, runs.last?.last == number - 1 {
                runs[runs.count - 1].append(number)
            } else {
                runs.append([number])
            }
        }
        let parts = runs.flatMap { run in run.count > 2 ? ["\(run[0])-\(run[run.count - 1])"] : run.map { "\($0)" } }
        return parts.isEmpty ? "-" : parts.joined(separator: ",")
    }

    private static func headline(_ placement: ClusterPlacement) -> String {
        let zones = Set(placement.nodes.map(\.zone)).subtracting([""]).count
        let shards = placement.groups.reduce(0) { $0 + $1.shards.count }
        let parts = [
            counted(placement.nodes.count, "node") + (zones > 0 ? " in \(counted(zones, "zone"))" : ""),
            "\(counted(shards, "shard")) in \(counted(placement.groups.count, "group"))",
            "\(sizeText(placement.groups.reduce(0) { $0 + $1.bytes })) of data",
            "target of \(counted(placement.replicas, "replica"))",
        ]
        return parts.dropLast(placement.isEnabled ? 0 : 1).joined(separator: ", ") + "\n"
    }

    private static func nodes(_ placement: ClusterPlacement) -> String {
        let largest = Double(max(1, placement.nodes.map(\.bytes).max() ?? 0))
        let rows = placement.nodes.map { node -> [String] in
            let state =
                !node.isReachable ? "DOWN" : !node.isDraining ? "up" : node.replicas > 0 ? "draining" : "drained"
            let shards = placement.groups.filter { $0.nodes.contains(node.id) }.reduce(0) { $0 + $1.shards.count }
            let disk = node.capacityBytes > 0 ? percentText(Double(node.usedBytes) / Double(node.capacityBytes)) : "?"
            let bar = String(repeating: "#", count: Int((Double(node.bytes) / largest * Double(barWidth)).rounded()))
            return [
                node.id, zone(node), state, String(node.replicas), String(node.leaders), String(shards), disk,
                sizeText(node.bytes), bar,
            ]
        }
        let titles = ["NODE", "ZONE", "STATE", "GROUPS", "LEADS", "SHARDS", "FULL", "DATA", ""]
        return table(titles, rows, right: Set(titles).subtracting(["ZONE", "STATE", ""]))
    }

    private static func nodes(_ after: ClusterPlacement, from before: ClusterPlacement?) -> String {
        let rows = after.nodes.map { node in
            let old = before?.nodes.first { $0.id == node.id } ?? node
            func change(_ cell: (ClusterPlacement.Node) -> String) -> String {
                cell(old) == cell(node) ? cell(node) : "\(cell(old)) -> \(cell(node))"
            }
            return [
                node.id, zone(node), change { String($0.replicas) }, change { String($0.leaders) },
                change { sizeText($0.bytes) },
            ]
        }
        return table(["NODE", "ZONE", "GROUPS", "LEADS", "DATA"], rows, right: ["NODE", "GROUPS", "LEADS", "DATA"])
    }

    private static func zone(_ node: ClusterPlacement.Node) -> String {
        ZoneText.name(node.zone) + (node.isStandby ? " (standby)" : "")
    }

    private static func groups(_ placement: ClusterPlacement) -> String {
        let down = Set(placement.nodes.filter { !$0.isReachable }.map(\.id))
        let rows = placement.groups.map { group -> [String] in
            let notes =
                group.standbyNodes.map { "standby on node \($0)" }
                + group.nodes.filter(down.contains).map { "node \($0) is down" } + (group.isPinned ? ["pinned"] : [])
            return [
                group.id, group.leader ?? "?",
                group.nodes.filter { !group.standbyNodes.contains($0) }.joined(separator: " "), sizeText(group.bytes),
                ranges(group.shards), notes.joined(separator: ", "),
            ]
        }
        return table(["GROUP", "LEADER", "NODES", "DATA", "SHARDS", ""], rows, right: ["GROUP", "LEADER", "DATA"])
    }

    private static func goals(_ placement: ClusterPlacement) -> String {
        table(
            ["GOAL", "MET", "STATE"],
            placement.goals.map { [$0.goal, $0.isMet ? "yes" : "NO", $0.text] },
            right: []
        )
    }

    /// Lists the steps that are running, and why others wait.
    static func activity(_ running: [ClusterPlacement.Step], _ waiting: [ClusterPlacement.Wait]) -> String {
        let steps = running.map { step in
            let sent = " (\(sizeText(min(step.arrivedBytes, step.bytes))) of \(sizeText(step.bytes)) sent)"
            return "running: \(step.text)\(step.bytes > 0 ? sent : "")\n"
        }
        return steps.joined() + waits(waiting)
    }

    private static func verdict(_ placement: ClusterPlacement) -> String {
        guard placement.isEnabled else {
            return "placement is off, so every node holds every group; see 'kvctl placement on --dry-run'\n"
        }
        guard placement.driver != nil else {
            return "UNKNOWN: no leader of group 0 answers, so this view may be outdated; see 'kvctl status'\n"
        }
        if placement.isPaused { return "PAUSED: nothing is repaired or balanced until 'kvctl placement resume'\n" }
        guard placement.isAtRest else { return "working: 'kvctl placement status --wait' follows the progress\n" }
        let down = placement.nodes.filter { !$0.isReachable }.map {
            "node \($0.id) is down: start it, or run 'kvctl member remove \($0.id)' if it is gone for good\n"
        }
        return restText(placement) + (placement.nodes.count > placement.replicas ? down.joined() : "")
    }

    private static func restText(_ placement: ClusterPlacement) -> String {
        let unmet = placement.goals.filter { !$0.isMet }.map(\.goal)
        return unmet.isEmpty
            ? "at rest: all goals are met\n" : "at rest, with unmet goals: \(unmet.joined(separator: ", "))\n"
    }

    private static func table(_ titles: [String], _ rows: [[String]], right: Set<String>) -> String {
        rows.isEmpty ? "" : tableText(titles, rows, right: right)
    }

    private static func paragraphs(_ parts: [String]) -> String { parts.filter { !$0.isEmpty }.joined(separator: "\n") }
}
