import KVBase
import KVController
import KVNode
import KVReplication
import KVSimulation

/// The faults that are aimed at a standby; `FaultDriver` adds the standard ones.
// SENDABLE: the simulator runs in one thread.
final class SiteFaults: @unchecked Sendable {
    private(set) var counts: [SiteCount: Int] = [:]
    private unowned let placed: ScriptedCluster
    private let cluster: SimulatedCluster
    private let randomness: SeededRandomness
    /// Counts the calls of `end`, each of which cancels all that was planned before it.
    private var period = 0
    /// The closures that end the active faults.
    private var repairs: [Int: () -> Void] = [:]
    private var faultCount = 0

    init(_ placed: ScriptedCluster) {
        (self.placed, cluster, randomness) = (placed, placed.cluster, placed.world.randomness.split())
    }

    /// Keeps changing the pace at which each group's log reaches the standby, which is what tears transactions.
    func varyPaces() {
        let longest = [100, 400, 1_200][randomness.below(3)]
        for group in placed.state.groups.keys.sorted() where randomness.chance(0.5) {
            let delay = randomness.chance(0.4) ? 0 : UInt64(randomness.below(longest)) * 1_000_000
            for id in placed.state.standbyNodes where !placed.state.hasVote(id) {
                cluster.network.groupLag[id, default: [:]][group] = delay
            }
        }
        after(100..<900) { [self] in varyPaces() }
    }

    func strikeRepeatedly() {
        after(50..<900) { [self] in
            strike()
            strikeRepeatedly()
        }
    }

    /// Ends all faults; messages that are on their way stay slow.
    func end() {
        period += 1
        (cluster.network.groupLag, cluster.network.deafUntil) = ([:], [:])
        for (_, repair) in exchange(&repairs, with: [:]).sorted(by: { $0.key < $1.key }) { repair() }
    }

    private func strike() {
        let standby = placed.state.standbyNodes
        guard let id = randomness.pick(standby), let group = randomness.pick(placed.state.groups.keys.sorted()) else {
            return
        }
        let host = cluster.host(id)
        switch randomness.below(9) {
        case 0:
            placed.crash(id)
            repair(after: 10..<200) { [cluster] in cluster.start(host) }
        case 1:
            counts[.absence, default: 0] += 1
            placed.crash(id)
            repair(after: 1_000..<2_500) { [cluster] in cluster.start(host) }
        case 2:
            // The connections stay open, so only timeouts tell the main site that the link has frozen.
            for id in standby {
                for group in placed.state.groups.keys { placed.deafen(id, to: group, for: .milliseconds(1_500)) }
            }
        case 3, 6:
            // A short log makes the group return with a snapshot, which is then ahead of the other groups.
            let pause = 300 + randomness.below(1_200)
            placed.deafen(id, to: group, for: .milliseconds(pause))
            after(pause - 200..<pause) { [self] in
                for other in placed.state.dataGroups where other != group {
                    for id in standby { placed.deafen(id, to: other, for: .milliseconds(700)) }
                }
            }
        case 4:
            placed.isolate(standby)
            repair(after: 200..<2_000) { [cluster] in cluster.network.heal() }
        case 5: fillDisk(of: host)
        case 8:
            // A shard that moves meanwhile stays without its new copy.
            placed.slowTransfers(to: id, .seconds(3))
            repair(after: 1_000..<3_000) { [unowned placed] in placed.slowTransfers(to: id, nil) }
        default:
            // Only the standby hears the leader, which must then commit nothing.
            for voter in placed.raftVoters(of: group) where voter != cluster.leader(of: group)?.id {
                placed.deafen(voter, to: group, for: .milliseconds(100 + randomness.below(200)))
            }
        }
    }

    private func fillDisk(of host: SimulatedCluster.Host) {
        counts[.diskFilled, default: 0] += 1
        DiskFaultDriver.fill(host.disk, randomness)
        repair(after: 200..<2_000) { [cluster] in
            host.disk.faults.capacityBytes = nil
            if host.node?.stops.isEmpty == false { cluster.restart(host) } else { cluster.start(host) }
        }
    }

    private func repair(after milliseconds: Range<Int>, _ body: @escaping () -> Void) {
        faultCount += 1
        repairs[faultCount] = body
        after(milliseconds) { [self, faultCount] in repairs.removeValue(forKey: faultCount)?() }
    }

    private func after(_ milliseconds: Range<Int>, _ body: @escaping () -> Void) {
        let delay = UInt64(milliseconds.lowerBound + randomness.below(milliseconds.count)) * 1_000_000
        placed.world.after(delay) { [self, period] in if period == self.period { body() } }
    }
}
