import KVBase
import KVRequests

// Plans the steps for two goals: `zones` spreads replicas over zones, and `disks` moves replicas off full disks. Both
// goals may move pinned groups.

extension PlacementCycle {
    /// Spreads each group's replicas as evenly as possible over the zones.
    mutating func spreadOverZones() {
        for (index, group) in groups.enumerated() where group.voters.count <= situation.replicas {
            let crowds = group.voters.map { layout.crowd(at: $0, among: group.voters, without: $0) }
            guard let crowd = crowds.max(), crowd > 0 else { continue }
            let crowded = zip(group.voters, crowds).filter { $1 == crowd }.map(\.0)
            guard let source = crowded.max(by: { hosts[$0].load < hosts[$1].load }) else { continue }
            let better = layout.spareHosts(for: index).filter {
                layout.zoneGain(group.voters, from: source, to: $0) > 0
            }
            guard !better.isEmpty else {
                remarks[.zones] = "replicas share a zone only because no other zone has a free node"
                continue
            }
            let reason = "group \(group.id) has \(crowd + 1) replicas in zone \(hosts[source].zoneName)"
            guard let target = layout.bestTarget(for: index, from: source, upTo: Layout.fillMax),
                better.contains(target)
            else {
                let text = "\(reason), but the other zones have no room (\(hosts[better[0]].fillText))."
                block(.zones, text + " The number of replicas wins over zones: add a node or free up space")
                continue
            }
            if group.isHealthy || group.isBusy {
                send(index, from: source, to: target, .zones, reason)
            } else {
                wait(.zones, "\(reason); it moves when all its replicas have caught up")
            }
        }
    }

    /// Moves replicas off nearly full nodes, unless that would worsen their spread over zones.
    mutating func relieveFullDisks() {
        for source in layout.holders where hosts[source].isFilled(above: Layout.urgentFillMax) {
            var isHeldByZones = false
            for index in hosts[source].groups.ordered(by: { groups[$0].bytes > groups[$1].bytes })
            where groups[index].bytes > 0 && hosts[source].isFilled(above: Layout.urgentFillMax) {
                if groups[index].voters.count > situation.replicas {
                    drop(index, from: source, .disks, hosts[source].fillText)
                } else if let target = layout.bestTarget(for: index, from: source, upTo: Layout.fillMax) {
                    if layout.zoneGain(groups[index].voters, from: source, to: target) >= 0 {
                        send(index, from: source, to: target, .disks, hosts[source].fillText)
                    } else {
                        isHeldByZones = true
                    }
                }
            }
            guard hosts[source].isFilled(above: Layout.urgentFillMax), division != .underWay else { continue }
            let lack =
                isHeldByZones
                ? "only nodes in the zones of other replicas have room. Zones win over disks: add a node to its zone"
                : "no other node can take one of its groups. Add a node"
            let text = "\(hosts[source].fillText), and \(lack), or free up space"
            decision.problems[.clusterFull] = text
            block(.disks, text)
        }
    }
}
