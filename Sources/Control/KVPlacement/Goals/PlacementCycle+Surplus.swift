import KVBase
import KVRequests

// Removes replicas from groups that have too many. All groups are considered together, so that the result is balanced
// and no data has to move afterwards.

extension PlacementCycle {
    mutating func dropSurplus() {
        let surplus = groups.indices.filter { index in
            groups[index].voters.count > situation.replicas && !groups[index].voters.contains { hosts[$0].isStandby }
        }
        guard !surplus.isEmpty else { return }
        let subject = "the surplus replicas of \(Words.list("group", surplus.map { groups[$0].id })) stay until"
        switch division {
        case .underWay: return wait(.replicas, "\(subject) the groups are divided")
        case .awaitsAgreement:
            return block(.replicas, "\(subject) you run 'kvctl placement divide' or set placement.divide to never")
        case .done where awaitsSmallerGroups: return wait(.replicas, "\(subject) the shards are split")
        case .done: break
        }
        for (index, kept) in replicasToKeep(of: surplus) {
            let group = groups[index]
            guard group.isHealthy, !group.isBusy else {
                wait(.replicas, "group \(group.id) keeps its surplus replicas until all replicas have caught up")
                continue
            }
            for host in group.voters where !kept.contains(host) {
                drop(index, from: host, .replicas, "it needs only \(situation.replicas) replicas")
            }
        }
    }

    private func replicasToKeep(of surplus: [Int]) -> [(group: Int, hosts: [Int])] {
        var assignment = Assignment(loads: hosts.map(\.load))
        for index in surplus {
            for host in groups[index].voters { assignment.loads[host] -= groups[index].weight }
        }
        let order = surplus.ordered { groups[$0].weight > groups[$1].weight }
        // If the node count is a multiple of the replication factor, choosing by load alone puts the groups on the same
        // few disjoint sets of nodes. No leadership transfer could then shift load between those sets, so prefer nodes
        // that have few groups in common.
        let mixesSets = layout.holders.count.isMultiple(of: situation.replicas)
        var sharedGroups = hosts.map { _ in hosts.map { _ in 0 } }
        for group in order.map({ groups[$0] }) {
            var kept: [Int] = []
            func rank(_ host: Int) -> (Int, Int, Double, Int, Int) {
                (
                    layout.crowd(at: host, among: kept, without: nil),
                    layout.hasPreferred(among: kept + [host]) ? 0 : 1, assignment.loads[host],
                    kept.reduce(0) { $0 + sharedGroups[host][$1] }, host == group.leader ? 0 : 1
                )
            }
            while kept.count < situation.replicas,
                let best = group.voters.filter({ !kept.contains($0) }).min(by: { rank($0) < rank($1) })
            {
                kept.append(best)
                assignment.loads[best] += group.weight
            }
            for host in kept where mixesSets {
                for other in kept { sharedGroups[host][other] += 1 }
            }
            assignment.items.append(Assignment.Item(weight: group.weight, chosen: kept, candidates: group.voters))
        }
        assignment.level {
            layout.zoneGain($0, from: $1, to: $2) >= 0 && !layout.leavesPreferredZones($0, from: $1, to: $2)
        }
        return zip(order, assignment.items).map { ($0, $1.chosen) }
    }
}
