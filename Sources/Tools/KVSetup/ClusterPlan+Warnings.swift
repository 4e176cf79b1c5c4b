import KVBase

extension ClusterPlan {
    /// Says which single failure would stop the cluster.
    package var warnings: [String] {
        let hosts = nodes.map(\.host)
        guard hosts.count >= 3 else {
            let count = hosts.count == 1 ? "one node" : "two nodes"
            return ["a cluster of \(count) stops if a node fails; use at least three hosts"]
        }
        let machines = critical(hosts.map(\.machine))
        if !machines.isEmpty {
            return ["the cluster stops if the machine \(machines.joined(separator: " or ")) fails; use more machines"]
        }
        var found: [String] = []
        let unplaced = hosts.filter { $0.zone == nil }
        if !unplaced.isEmpty {
            let subject = unplaced.count == hosts.count ? "any host" : unplaced.map(\.address).joined(separator: ", ")
            found.append("no zone is given for \(subject), so the cluster assumes that each such host fails alone")
        }
        // A node without a zone gets one of its own. Real zone names contain no spaces, so they cannot clash.
        let zones = critical(nodes.map { $0.host.zone ?? "of node \($0.id)" })
        if !zones.isEmpty {
            found.append(
                "the cluster will not survive the loss of zone \(zones.joined(separator: " or ")); spread the hosts"
                    + " evenly over at least three zones"
            )
        }
        for (machine, sharing) in Dictionary(grouping: hosts, by: \.machine).ordered(by: { $0.key < $1.key })
        where sharing.count > 1 && (sharing[0].zone == nil || sharing.contains { $0.zone != sharing[0].zone }) {
            found.append("the nodes on \(machine) fail together; give them the same zone")
        }
        return found
    }

    /// The replicas of each group, as `placement.replicas` chooses them when the cluster is created.
    private var replicas: Int {
        let choice = settings["placement.replicas"]
        let automatic = everyNode.count(where: \.isFounder) >= 5 ? 5 : 3
        return choice == "all" ? nodes.count : min(nodes.count, choice.flatMap { Int($0) } ?? automatic)
    }

    /// The failure domains that can hold at least half of a group's replicas, even if the replicas are spread evenly.
    ///
    /// `domains` has one element for each node.
    private func critical(_ domains: [String]) -> [String] {
        let sizes = Dictionary(grouping: domains) { $0 }.mapValues(\.count)
        var share = 1
        while sizes.values.reduce(0, { $0 + min($1, share) }) < replicas { share += 1 }
        return share * 2 >= replicas ? sizes.filter { $0.value >= share }.keys.ordered() : []
    }
}
