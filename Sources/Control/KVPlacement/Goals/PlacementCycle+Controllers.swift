import KVBase
import KVController
import KVService

// Chooses the voters of group 0. Replacing a voter takes two cycles: a better node is promoted, and then the worst
// voter is demoted.

extension PlacementCycle {
    mutating func chooseControllers() {
        guard let policy = state.placement, let report = situation.observations.groups[.controller] else { return }
        for (node, reason) in failedArrivals(of: .controller) where state.nodes[node]?.replaces == nil {
            return changeVote(of: node, to: false, .replicas, reason)
        }
        var (voters, learners, caughtUp) = ([Int](), [Int](), Set<Int>())
        let reported = Dictionary(report.replicas.map { ($0.id, $0) }) { first, _ in first }
        for (replica, placement) in (state.groups[.controller] ?? [:]).ordered(by: { $0.key < $1.key }) {
            let votes = placement.isVoter || reported[replica].map { $0.role != .learner } == true
            if votes, placement.isArriving || placement.isLeaving { return }
            guard let host = layout.hostIndexes[placement.node], let node = state.nodes[placement.node],
                node.isVoter, !node.isLeaving, !placement.isLeaving
            else { continue }
            if placement.isVoter { voters.append(host) } else if !hosts[host].isStandby { learners.append(host) }
            if hosts[host].isUp, reported[replica]?.isCaughtUp == true { caughtUp.insert(host) }
        }
        let mainVoters = voters.count { !hosts[$0].isStandby }
        var wanted = policy.controllerVoters(forNodes: mainVoters + learners.count)
        // During a switch to a small site, the old voters leave only after the new site has all its voters.
        if mainVoters < min(wanted, voters.count) { wanted = max(wanted, min(policy.replicas, voters.count)) }
        let count = "group 0 has \(Words.count(voters.count, "voter")) and needs \(wanted)"
        func rank(_ host: Int) -> (Int, Int, Int, Int, Int, Int) {
            let crowd = layout.crowd(at: host, among: voters, without: host)
            return (
                flaw(host), crowd, hosts[host].isPreferred ? 0 : 1, caughtUp.contains(host) ? 0 : 1,
                hosts[host].id == report.leader ? 0 : 1, host
            )
        }
        guard let worst = voters.max(by: { rank($0) < rank($1) }) ?? learners.first else { return }
        if voters.count > wanted {
            // If another voter is temporarily down or lagging, wait for it to catch up before demoting a healthy voter.
            guard voters.allSatisfy({ $0 == worst || caughtUp.contains($0) || isLost(.controller, on: $0) }) else {
                return wait(.replicas, "\(count), but not all of them have caught up")
            }
            return changeVote(of: hosts[worst].id, to: false, .replicas, count)
        }
        let able = learners.filter { hosts[$0].isUp && !hosts[$0].isLogFull && !isLost(.controller, on: $0) }
        let staying = voters.count < wanted ? voters : voters.filter { $0 != worst }
        func merit(_ host: Int) -> (Int, Int, Int) {
            let hasPreferred = layout.hasPreferred(among: staying + [host])
            return (flaw(host), layout.crowd(at: host, among: staying, without: nil), hasPreferred ? 0 : 1)
        }
        guard let best = able.min(by: { merit($0) < merit($1) }), voters.count < wanted || merit(best) < merit(worst)
        else { return }
        guard caughtUp.contains(best) else {
            return wait(.replicas, "node \(hosts[best].id) will vote in group 0 when it has caught up")
        }
        guard voters.count == wanted else { return changeVote(of: hosts[best].id, to: true, .replicas, count) }
        let (goal, cause): (PlacementGoal, String) =
            if hosts[worst].isStandby {
                (.zones, "is in a standby zone")
            } else if flaw(best) != flaw(worst) {
                isLost(.controller, on: worst) ? (.replicas, "does not answer") : (.drain, "is being drained")
            } else {
                (
                    .zones,
                    merit(best).1 < merit(worst).1 ? "shares a zone with other voters" : "is not in a preferred zone"
                )
            }
        changeVote(of: hosts[best].id, to: true, goal, "node \(hosts[worst].id) \(cause)")
    }

    /// Rates how unsuitable a host is as a voter, from 0 for a healthy host of the main site.
    private func flaw(_ host: Int) -> Int {
        isLost(.controller, on: host) ? 3 : hosts[host].isStandby ? 2 : hosts[host].isEmptying ? 1 : 0
    }

    private mutating func changeVote(of node: NodeID, to isVoter: Bool, _ goal: PlacementGoal, _ reason: String) {
        let step = PlacementStep(.vote, .controller, from: isVoter ? nil : node, to: isVoter ? node : nil)
        begin(step, .voteChanged(node, isVoter: isVoter), goal, reason)
    }
}
