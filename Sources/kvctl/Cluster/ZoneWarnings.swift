import KVBase
import KVClient

/// Warns if removing or replacing a node would leave the cluster unable to survive a zone outage.
enum ZoneWarnings {
    /// The warnings for removing a node; empty if the placement plan cannot be fetched.
    static func ask(_ client: KVClient) async -> [String] {
        guard let plan = try? await client.placementPlan() else { return [] }
        let ofStandby = [textOnEmptyStandby(plan.result)].compactMap(\.self)
        guard hasSeveralZones(plan.result), let known = try? await client.members() else { return ofStandby }
        let learners: [String] = known.members.filter { $0.role == "learner" }.map(\.id)
        return texts(plan.result, learners: Set(learners)) + ofStandby
    }

    /// Nil unless a zone is a standby, and no node stays in it.
    static func textOnEmptyStandby(_ placement: ClusterPlacement) -> String? {
        guard let zone = placement.standbyZones.first, placement.nodes.allSatisfy({ !$0.isStandby || $0.isDraining })
        else { return nil }
        return "No node stays in the standby, so the cluster will not survive the loss of its main site. To avoid that,"
            + " add a node in zone \(zone)."
    }

    /// The warnings for replacing a node that was in `zone`.
    static func ask(_ client: KVClient, replacing zone: String, by new: String) async -> [String] {
        guard let plan = try? await client.placementPlan(), let known = try? await client.members() else { return [] }
        let learners: [String] = known.members.filter { $0.role == "learner" }.map(\.id)
        return texts(plan.result, learners: Set(learners), replacing: zone, by: new)
    }

    /// The warnings for a replacement; they are worded conditionally if the new node has not reported its zone yet.
    static func texts(
        _ placement: ClusterPlacement,
        learners: Set<String>,
        replacing zone: String,
        by new: String
    ) -> [String] {
        guard !placement.standbyZones.contains(zone) else { return [] }
        let newZone = placement.nodes.first { $0.id == new }?.zone ?? ""
        guard !zone.isEmpty, newZone != zone else { return [] }
        guard newZone.isEmpty else {
            return texts(placement, learners: learners.subtracting([new]), cause: "With node \(new) in zone \(newZone)")
        }
        let others = Set(placement.nodes.map(\.zone)).subtracting([""] + placement.standbyZones).ordered()
        guard others.count == 2, !others.contains(zone) else { return [] }
        return [
            "Node \(new) has not reported a zone. If it is in zone \(others[0]) or \(others[1]), the cluster will not"
                + " survive the loss of that zone. To avoid that, use a host in zone \(zone) or in a new zone."
        ]
    }

    /// Returns a warning for each zone whose outage would cost a group its majority.
    static func texts(
        _ placement: ClusterPlacement,
        learners: Set<String>,
        cause: String = "Without this node"
    ) -> [String] {
        guard hasSeveralZones(placement) else { return [] }
        var groups: [(id: String, voters: Set<String>)] = [("0", Set(placement.controllers))]
        for group in placement.groups {
            groups.append((group.id, Set(group.nodes).subtracting(learners).subtracting(group.standbyNodes)))
        }
        var warnings: [String] = []
        for zone in Set(placement.nodes.map(\.zone)).ordered() where !zone.isEmpty {
            let nodes: [String] = placement.nodes.filter { $0.zone == zone }.map(\.id)
            var stopped: [String] = []
            for (id, voters) in groups where !voters.isEmpty {
                let lost = voters.intersection(nodes).count
                if lost * 2 >= voters.count { stopped.append(id) }
            }
            guard !stopped.isEmpty else { continue }
            let noun = stopped.count == 1 ? "group" : "groups"
            warnings.append(
                "\(cause), the cluster will not survive the loss of zone \(zone), which would stop"
                    + " \(noun) \(PlacementText.ranges(stopped)). To avoid that, add a node in another zone."
            )
        }
        return warnings
    }

    /// Whether the main site spans several zones; otherwise a warning about losing a zone is pointless.
    private static func hasSeveralZones(_ placement: ClusterPlacement) -> Bool {
        Set(placement.nodes.map(\.zone)).subtracting(placement.standbyZones).count > 1
    }
}
