import KVBase
import KVController
import KVService

// Keeps a voter of each data group in the preferred zones, and the leaders of all groups there.

extension PlacementCycle {
    /// How long a preferred node must have been up before it gets leaders, so that a crash loop does not move them.
    private static let steadyNanoseconds: UInt64 = 10_000_000_000

    mutating func keepVotersInPreferredZones() {
        guard layout.holders.contains(where: { hosts[$0].isPreferred }) else { return }
        for (index, group) in groups.enumerated()
        where group.voters.count == situation.replicas && !group.isPinned && !layout.hasPreferred(among: group.voters) {
            func rank(_ host: Int) -> (Int, Double) {
                (layout.crowd(at: host, among: group.voters, without: host), hosts[host].load)
            }
            let roomy = layout.spareHosts(for: index).filter {
                hosts[$0].isPreferred && hosts[$0].hasRoom(for: group.bytes, upTo: Layout.fillMax)
            }
            guard let target = roomy.min(by: { rank($0) < rank($1) }),
                let source = group.voters.max(by: { rank($0) < rank($1) })
            else {
                remarks[.zones] = "some groups have no voter in a preferred zone, because no node there can take one"
                continue
            }
            let reason = "group \(group.id) has no voter in a preferred zone"
            if group.isHealthy || group.isBusy {
                send(index, from: source, to: target, .zones, reason)
            } else {
                wait(.zones, "\(reason); it moves when all its replicas have caught up")
            }
        }
    }

    /// Whether a host is in a preferred zone, and has been fit to lead for a while.
    func isReadyForLeaders(_ host: Int) -> Bool {
        let node = hosts[host].id
        return hosts[host].isPreferred && mayLead(hosts[host])
            && situation.observations.nodes[node]?.hasSteppedAway != true
            && memory.lastDown[node].map { situation.now - $0 >= Self.steadyNanoseconds } != false
    }

    mutating func returnLeadersToPreferredZones() {
        guard !state.zoneRoles.preferred.isEmpty else { return }
        memory.lastDown = memory.lastDown.filter { situation.now - $0.value < Self.steadyNanoseconds }
        for host in hosts where host.isPreferred && !host.isUp { memory.lastDown[host.id] = situation.now }
        let chosenByHand = situation.groupsLedByChoice
        var loads = hosts.map { _ in 0.0 }
        for group in groups {
            if let leader = group.leader { loads[leader] += leaderWeight(of: group) }
        }
        for group in groups where !chosenByHand.contains(group.id) && !group.isBusy {
            guard let target = returnLeader(of: group.id, among: group.fit, loads) else { continue }
            loads[target] += leaderWeight(of: group)
        }
        // A new leader of group 0 starts with a new driver, so let this one finish its commands first.
        guard !chosenByHand.contains(.controller), decision.commands.isEmpty,
            let report = situation.observations.groups[.controller]
        else { return }
        let fit = (state.groups[.controller] ?? [:]).filter { $1.isVoter && !$1.isLeaving && report.isFit($0) }
        _ = returnLeader(of: .controller, among: fit.values.compactMap { layout.hostIndexes[$0.node] }.ordered(), loads)
    }

    /// Moves a leader that is outside the preferred zones to one of the `fit` voters; returns the host that gets it.
    private mutating func returnLeader(of group: GroupID, among fit: [Int], _ loads: [Double]) -> Int? {
        guard let report = situation.observations.groups[group], let leader = layout.hostIndexes[report.leader],
            !hosts[leader].isPreferred
        else { return nil }
        if let next = memory.handovers[group]?.target {
            wait(.leaders, "node \(next) is taking over group \(group)")
            return layout.hostIndexes[next]
        }
        func rank(_ host: Int) -> (UInt64, Double) {
            (memory.delay(of: .lead(group, hosts[host].id), now: situation.now) ?? 0, loads[host])
        }
        guard let target = fit.filter(isReadyForLeaders).min(by: { rank($0) < rank($1) }) else {
            let voters = state.voterNodes(of: group).compactMap { layout.hostIndexes[$0] }
            if let host = voters.first(where: { hosts[$0].isPreferred && hosts[$0].isUp && mayLead(hosts[$0]) }) {
                wait(.leaders, "node \(hosts[host].id) gets leaders when it has been healthy for a while")
            } else {
                remarks[.leaders] = "some leaders are outside the preferred zones, because no voter there can lead"
            }
            return nil
        }
        // A new leader would have to restart the snapshot, which the group's majority may be waiting for.
        guard !report.replicas.contains(where: { $0.needsSnapshot && !$0.isSilent && $0.role == .voter }) else {
            wait(.leaders, "group \(group) keeps its leader until a replica has received its snapshot")
            return nil
        }
        let reason = "zone \(hosts[target].zoneName) is preferred"
        return handOver(group, from: report.leader, to: hosts[target].id, .leaders, reason) ? target : nil
    }
}
