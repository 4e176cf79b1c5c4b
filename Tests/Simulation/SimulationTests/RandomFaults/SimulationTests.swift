import KVBase
import KVClusterSimulation
import KVTestSupport
import Testing

/// Regression seeds, each with the bug that it once exposed.
private let keptSeeds: [(seed: UInt64, what: String)] = [
    (4, "a data directory whose opening failed kept its lock"),
    (38, "a log that was cut behind an idle group was taken for a lost one"),
    (50_530, "a leader that was elected again met callers of its own overwritten entries, and trapped"),
]

/// Regression seeds for membership changes.
private let keptMembershipSeeds: [(seed: UInt64, nodes: Int, what: String)] = [
    (1_017, 1, "a node out of group 0 refused to start again while another group needed its vote"),
    (1_078, 1, "an answer to a request from before a restart was taken for another's"),
    (3_137, 5, "who was out of group 0 led another group and never heard that it was to leave it"),
    (9_400_098, 3, "the driver wiped a host that had been ordered twice, just as its first life was written down"),
    (4_082, 5, "a snapshot for a host's former life kept its present one from ever getting one"),
]

/// Regression seeds for disk faults.
private let keptDiskSeeds: [(seed: UInt64, what: String)] = [
    (40_307, "a follower was rebuilt from the leader's damaged table again and again"),
    (40_367, "a leader handed a damaged table on in a snapshot, and a healthy replica had none any more"),
]

/// Regression seeds for disk faults with power losses, expiring keys and 1,000 operations.
private let keptNewerDiskSeeds: [(seed: UInt64, what: String)] = [
    (7_100_279, "a leader with a damaged table led on for a minute after another could have taken its place")
]

@Suite("Whole clusters in simulation")
struct SimulationTests {
    private static var keptOptions: SimulationOptions {
        var options = SimulationOptions()
        options.beAsKept()
        return options
    }

    @Test func `kept seeds run without a violation`() throws {
        _ = try Seeds.run(keptSeeds.map(\.seed), Self.keptOptions)
    }

    @Test(.thorough) func `new seeds with every fault run without a violation, and every fault happens`() throws {
        let totals = try Seeds.run(Seeds.new(100), SimulationOptions()) {
            $0.missing(of: .standard).isEmpty && $0.logCuts > 0 && $0.snapshots > 0
        }
        #expect(totals.ok >= totals.runs * 400)
    }

    @Test(.thorough, arguments: [1, 2, 5])
    func `clusters of other sizes hold the same`(nodes: Int) throws {
        var options = SimulationOptions()
        options.nodes = nodes
        _ = try Seeds.run(Seeds.new(6), options)
    }

    @Test(.thorough) func `a node that lost its data is refused, and no acknowledged write is missing`() throws {
        var options = SimulationOptions()
        options.faults.insert(.wipe)
        try Seeds.run(Seeds.new(15), options) { $0.wipes > 0 }
    }

    @Test(.thorough, arguments: [1, 3, 5])
    func `members come and go, wiped ones too, and leadership is handed over`(nodes: Int) throws {
        var options = SimulationOptions()
        options.faults.insert(.membership)
        options.nodes = nodes
        options.operations = 1_000
        try Seeds.run(Seeds.new(6), options) {
            // A single-node cluster may grow so late that it never transfers leadership or truncates its log.
            $0.memberChangesDone > 0 && (nodes == 1 || ($0.transfers > 0 && $0.snapshots > 0))
        }
    }

    @Test func `kept seeds with members that come and go run without a violation`() throws {
        for kept in keptMembershipSeeds {
            var options = Self.keptOptions
            options.faults.insert(.membership)
            options.nodes = kept.nodes
            options.operations = 1_000
            _ = try Seeds.run([kept.seed], options)
        }
    }

    @Test(.thorough) func `disks fail, fill up and decay, and every such fault happens`() throws {
        var kept = Self.keptOptions
        kept.faults.formUnion(.disk)
        _ = try Seeds.run(keptDiskSeeds.map(\.seed), kept)
        var options = SimulationOptions()
        options.faults.formUnion(.disk)
        var newer = options
        newer.operations = 1_000
        _ = try Seeds.run(keptNewerDiskSeeds.map(\.seed), newer)
        let totals = try Seeds.run(Seeds.new(80), options) { $0.missing(of: options.faults).isEmpty }
        #expect(totals.ok >= totals.runs * 400)
    }

    @Test(.thorough) func `disks fail and fill up while members come and go`() throws {
        var options = SimulationOptions()
        options.faults.formUnion([.membership, .diskError, .diskFull])
        options.operations = 800
        try Seeds.run(Seeds.new(6), options) { $0.memberChangesDone > 0 }
    }

    @Test(.thorough) func `groups are added and shards move between them, and no write, key or order is lost`() throws {
        var options = SimulationOptions()
        options.faults.insert(.moves)
        // Regression: a scan read a stale copy of a shard just after the newest copy had been released.
        _ = try Seeds.run([2_016 as UInt64], options)
        try Seeds.run(Seeds.new(30), options) { $0.missing(of: options.faults).isEmpty && $0.moves * 3 > $0.runs }
    }

    @Test(.thorough) func `members come and go in several groups while shards move between them`() throws {
        var options = SimulationOptions()
        options.faults.formUnion([.moves, .membership])
        try Seeds.run(Seeds.new(15), options) { min($0.moves, $0.memberChangesDone) * 15 > $0.runs * 2 }
    }

    @Test(.thorough) func `a replica that differs from the others is found, named, rebuilt and equal again`() throws {
        var options = SimulationOptions()
        PlantedBug.losesAnEntry.plant(in: &options)
        options.expectsRebuild = true
        // Disable crashes. With one node down, two differing replicas have no majority. A diverged leader could then
        // spread its state by snapshot (docs/design/core.md, "Quarantine").
        options.faults.subtract([.crash, .powerLoss])
        try Seeds.run(Seeds.new(12), options) { $0.rebuilds * 12 >= $0.runs * 5 }
    }

    @Test(.thorough, .needsBugPatches)
    func `a planted acknowledgement before its sync is seen when the node comes back`() throws {
        var options = SimulationOptions()
        PlantedBug.acknowledgeBeforeSync.plant(in: &options)
        let found = (1..<300).contains { seed in
            do {
                _ = try Simulation.run(seed: UInt64(seed), options)
                return false
            } catch {
                return (error as? SimulationViolation)?.invariant == "what was acknowledged outlasts a crash"
            }
        }
        #expect(found)
    }

    @Test(.thorough) func `a leader whose disk stands still hands leadership over`() throws {
        var options = SimulationOptions()
        options.faults = [.stuckDisk]
        try Seeds.run(Seeds.new(15), options) { $0.missing(of: options.faults).isEmpty }
    }

    @Test(.thorough) func `reads by lease see every acknowledged write, whatever happens to clocks, links and nodes`()
        throws
    {
        var options = SimulationOptions()
        options.leases = true
        options.faults.insert(.lag)
        try Seeds.run(Seeds.new(60), options) {
            $0.leaseReads * 60 > $0.runs * 1_000 && $0.missing(of: options.faults).isEmpty
        }
    }

    @Test func `a seed repeats exactly`() throws {
        let one = try Simulation.run(seed: 77)
        let two = try Simulation.run(seed: 77)
        #expect(one.table == two.table)
    }

    @Test(.thorough) func `each planted bug breaks its invariant in a seed that passes without the bug`() throws {
        try RecordedBug.checkAll(in: "replication-bugs.txt", Self.keptOptions)
    }
}
