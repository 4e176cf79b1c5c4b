import KVTestSupport
import Testing

@testable import KVClusterSimulation

@Suite("The loss of a site in simulation")
struct SiteSimulationTests {
    /// The options of `scripts/simulate --sites`.
    private static var options: SimulationOptions {
        var options = SimulationOptions()
        options.hasSites = true
        return options
    }

    /// The recorded seeds also serve as the quick set's runs without a bug.
    @Test func `each planted bug breaks its invariant in a seed that passes without the bug`() throws {
        try RecordedBug.checkAll(in: "site-bugs.txt", Self.options)
    }

    @Test(.thorough) func `new seeds often lose the main site during a round, a move or a split`() throws {
        let common: [SiteCount] = [.fromConsistent, .duringRound, .duringMove, .droppedCommitted, .interrupted]
        try Seeds.run(Seeds.new(20), Self.options) { totals in
            common.allSatisfy { 8 * totals.sites[$0, default: 0] >= totals.runs }
                && [.duringSplit, .fromInconsistent, .fromVoters].allSatisfy { totals.sites[$0, default: 0] > 0 }
        }
    }

    /// A replica that has left is ahead of its successor; a voter of group 0 is ahead of a consistent standby; replicas
    /// that restart after their waits were given up; a wait for a node that was replaced under its id; a kept tablet
    /// beyond the common cut; a new voter that a roll call did not wait for; a wait for the horizon after the
    /// last further group was removed; a replay after the second group came; a backlog of waits that cannot end; a
    /// release during a recovery; a leader on a node that a waiting entry adds; two recoveries in one cluster; an
    /// adoption from a replica that stays empty; a conflict in a group that was emptied and removed; a replaced
    /// standby node that only one of the others has heard of; the replay of a release on a fenced node; a recovery
    /// next to a standby node without data; an adoption from a group that a waiting entry creates; an index of group 0
    /// that both histories have used; a restart after shard 0 was released; a split of which only the lower half
    /// has arrived; a replacement under the old id that cannot finish before a wait ends; a
    /// survivor that knows another only by an introduction; an uncommitted entry on a former standby replica; a
    /// shard that returns to its group without its upper half; a restarted node that has not heard a successor yet (twice);
    /// a shard that moves while an empty node leaves; a successor that waits long for its snapshot; a replica that
    /// leaves while the other one is down; a released tablet whose epoch is above the recovered shard map's; a
    /// replica that a recovery has given up, and that must not be taken back; a replica that is deleted
    /// during its replay; a repeated split whose upper half survives elsewhere; a doubt on a full disk.
    @Test(.thorough) func `the seeds that have shown real bugs pass`() throws {
        _ = try Seeds.run(
            [
                746, 796, 825, 960, 1145, 920_436, 920_536, 921_412, 930_171, 950_236, 950_245, 970_678, 980_018,
                1_000_589, 1_001_162, 1_001_435, 1_100_125, 16, 1_502_716, 1_700_740, 1_900_572, 2_301_122, 2_900_466,
                3_001_617, 3_200_174, 4_000_945, 4_001_296, 4_100_112, 4_100_250, 4_100_725, 4_101_113, 4_200_341,
                4_300_696, 4_500_152, 4_600_322, 4_600_463, 4_900_420,
            ],
            Self.options
        )
    }

    @Test(.thorough) func `a seed repeats its run exactly`() throws {
        #expect(try Simulation.run(seed: 6, Self.options).table == Simulation.run(seed: 6, Self.options).table)
    }
}
