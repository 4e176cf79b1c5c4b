import KVBase
import KVService

/// Compares each reading of the cluster's state with the previous one, and describes the differences as events.
///
/// A node reports its own elections and alarms. Every node reports the other changes, because any single reporter
/// could be the node that fails; `Timeline` drops the duplicates.
struct EventFinder {
    private let node: NodeID
    private var terms: [GroupID: Term] = [:]
    /// The alarms of the previous reading.
    private var seenAlarms: Set<String> = []
    private var reportedAlarms: Set<String> = []
    /// Nil until the node has caught up, because the changes that it replays are old.
    private var layout: ClusterFacts.Layout?
    /// The nodes of each group when none of its replicas was arriving or leaving.
    private var settled: [GroupID: Set<NodeID>] = [:]
    private var reachable: Set<NodeID> = []
    private var isCutOff = false

    init(node: NodeID) { self.node = node }

    mutating func events(in facts: ClusterFacts) -> [Timeline.Event] {
        let own = elections(facts.terms) + alarms(facts.alarms)
        guard let old = layout else {
            guard facts.isReady, !facts.layout.members.isEmpty else { return own }
            (layout, reachable) = (facts.layout, facts.reachable)
            settled = facts.layout.groups.mapValues(\.complete)
            return own
        }
        var shared = contacts(facts, before: old.members)
        if facts.layout != old {
            shared += Self.members(old.members, facts.layout.members) + groups(old.groups, facts.layout.groups)
            shared += Self.splits(facts.layout.splits.dropFirst(old.splits.count))
            shared += Self.shards(old.owners, facts.layout.owners)
            layout = facts.layout
        }
        // List causes before their effects: a node fails, and then another node is elected.
        return shared + own
    }

    // MARK: This node

    private mutating func elections(_ new: [GroupID: Term]) -> [Timeline.Event] {
        let won = new.keys.filter { new[$0] != terms[$0] }
        terms = new
        return won.isEmpty ? [] : [.init(.election, "Node \(node) was elected leader of \(named("group", won)).")]
    }

    /// Reports an alarm only if two readings in a row contain it, because every election briefly raises an alarm.
    private mutating func alarms(_ new: [String: String]) -> [Timeline.Event] {
        let raised = seenAlarms.intersection(new.keys).subtracting(reportedAlarms)
        let cleared = reportedAlarms.subtracting(new.keys)
        seenAlarms = Set(new.keys)
        reportedAlarms = reportedAlarms.union(raised).subtracting(cleared)
        let raisings = raised.ordered().map { name in
            let text = new[name] ?? ""
            let sentence = "Node \(node) raised the alarm \(name): \(text)\(text.hasSuffix(".") ? "" : ".")"
            return Timeline.Event(.alarm, sentence, isProblem: true)
        }
        return cleared.ordered().map { Timeline.Event(.alarm, "Node \(node) cleared the alarm \($0).") } + raisings
    }

    // MARK: The cluster

    private mutating func contacts(_ facts: ClusterFacts, before: [NodeID: ClusterFacts.Role]) -> [Timeline.Event] {
        let members = facts.layout.members.filter { $0.value != .awaited && $0.value != .leaving }.keys.ordered()
        let missing = members.filter { !facts.reachable.contains($0) }
        // A node that cannot reach most members may itself be cut off, so it reports only its own loss of contact.
        guard missing.count * 2 <= members.count else {
            defer { isCutOff = true }
            let text = "Node \(node) lost contact with the majority; it cannot reach \(named("node", missing))."
            return isCutOff ? [] : [.init(.node, text, isProblem: true)]
        }
        var events: [Timeline.Event] = isCutOff ? [.init(.node, "Node \(node) reaches the majority again.")] : []
        for id in members where reachable.contains(id) != facts.reachable.contains(id) {
            guard let role = before[id], role != .awaited else { continue }
            let state = facts.reachable.contains(id) ? "reachable" : "unreachable"
            let event = Timeline.Event(.node, "Node \(id) became \(state).", isProblem: reachable.contains(id))
            events.append(event.about("node \(id)", state))
        }
        (reachable, isCutOff) = (facts.reachable, false)
        return events
    }

    private static func members(
        _ old: [NodeID: ClusterFacts.Role],
        _ new: [NodeID: ClusterFacts.Role]
    ) -> [Timeline.Event] {
        Set(old.keys).union(new.keys).ordered().filter { old[$0] != new[$0] }.map { id in
            let change =
                switch (old[id], new[id]) {
                case (_, nil): "left the cluster"
                case (_, .awaited?): "was added, and the cluster waits for it to start"
                case (_, .leaving?): "began to leave the cluster"
                case (_, .draining?): "began to drain"
                case (.draining?, _): "stopped draining"
                case (.leaving?, _): "stays in the cluster"
                case (.learner?, .voter?): "became a voter"
                case (_, .learner?): "joined the cluster as a learner"
                case (_, .voter?): "joined the cluster"
                }
            return Timeline.Event(.member, "Node \(id) \(change).").about("node \(id)", new[id]?.rawValue ?? "removed")
        }
    }

    private mutating func groups(
        _ old: [GroupID: ClusterFacts.Holders],
        _ new: [GroupID: ClusterFacts.Holders]
    ) -> [Timeline.Event] {
        var events: [Timeline.Event] = []
        for id in Set(old.keys).union(new.keys).ordered() where old[id] != new[id] {
            func report(_ change: String, _ state: String) {
                events.append(Timeline.Event(.move, "Group \(id) \(change).").about("group \(id)", state))
            }
            guard let holders = new[id] else {
                settled[id] = nil
                report("was removed", "removed")
                continue
            }
            if !holders.arriving.isSubset(of: old[id]?.arriving ?? []) {
                report("is being copied to \(named("node", holders.arriving))", "to \(holders.arriving.ordered())")
            }
            guard holders.arriving.isEmpty, !holders.hasLeavingReplica else { continue }
            let before = settled.updateValue(holders.complete, forKey: id)
            report(Self.change(from: before, to: holders.complete), "on \(holders.complete.ordered())")
        }
        return events
    }

    private static func change(from old: Set<NodeID>?, to new: Set<NodeID>) -> String {
        guard let old else { return "was created on \(named("node", new))" }
        let (left, joined) = (old.subtracting(new), new.subtracting(old))
        return switch (left.isEmpty, joined.isEmpty) {
        case (false, false): "moved from \(named("node", left)) to \(named("node", joined))"
        case (true, false): "gained a replica on \(named("node", joined))"
        case (false, true): "left \(named("node", left))"
        case (true, true): "stays on \(named("node", new))"
        }
    }

    private static func splits(_ new: ArraySlice<ShardSplit>) -> [Timeline.Event] {
        new.suffix(Timeline.eventsPerKindMax).map { split in
            let slots = "slots \(split.cut) to \(split.slots.upperBound - 1)"
            return Timeline.Event(.move, "Shard \(split.shard) was split, and shard \(split.upper) took \(slots).")
                .about("split \(split.upper)", "done")
        }
    }

    private static func shards(_ old: [GroupID], _ new: [GroupID]) -> [Timeline.Event] {
        zip(old, new).enumerated().filter { $1.0 != $1.1 }.suffix(Timeline.eventsPerKindMax).map { shard, owners in
            Timeline.Event(.move, "Shard \(shard) moved from group \(owners.0) to group \(owners.1).")
                .about("shard \(shard)", "\(owners.1)")
        }
    }
}

extension Timeline.Event {
    init(_ kind: TimelineEvent.Kind, _ text: String, isProblem: Bool = false) {
        self.init(event: TimelineEvent(kind, text, isProblem: isProblem))
    }

    fileprivate func about(_ subject: String, _ state: String) -> Self {
        Self(event: event, subject: subject, state: state)
    }
}

/// Names up to eight items, as in "nodes 1, 2 and 4".
private func named<ID: Comparable>(_ noun: String, _ ids: some Sequence<ID>) -> String {
    var names = ids.ordered().map { "\($0)" }
    if names.count > 8 { names = names.prefix(7) + ["\(names.count - 7) more"] }
    guard names.count > 1, let last = names.popLast() else { return "\(noun) \(names.joined())" }
    return "\(noun)s \(names.joined(separator: ", ")) and \(last)"
}
