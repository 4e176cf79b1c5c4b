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

    @Test
    func `the feature level rises when the last node is newer, and an older program then refuses the data by name`()
        throws
    {
        let outcome = try UpgradeRun.run(seed: 5)
        #expect(outcome.levels == [1, 1, 2])
        #expect(outcome.groups == 2)
        let refusal = try #require(outcome.refusal)
        #expect(
            refusal.contains("the cluster uses feature level 2, this version supports 1: run a newer version"),
            "\(refusal)"
        )
    }

    /// Ten ticks, or two heartbeat intervals, are the shortest election timeout that can be configured.
    @Test(.thorough, arguments: [10, 11, 25])
    func `nodes at rest sleep for several ticks, and nobody campaigns`(electionTicks: Int) throws {
        for seed in Seeds.new(8) {
            let outcome = try RestRun.run(seed: seed, electionTicks: electionTicks)
            #expect(outcome.elections == 0)
            #expect(outcome.ticks < outcome.ticksWithoutRest * 2 / 3)
        }
    }

    @Test func `a commit that stands still on a leader raises an alarm, which clears itself`() throws {
        let alarms = try AlarmRun.run(seed: 11, .lostEntries)
        #expect(alarms == [[], [.commitStalled], []])
    }

    @Test func `a node without a majority raises an alarm for each group, which clears itself`() throws {
        let alarms = try AlarmRun.run(seed: 13, .lostMajority)
        #expect(alarms == [[], [.leaderless, .leaderless], []])
    }

    @Test func `a clock that is an hour slow raises an alarm on every host, which clears itself`() throws {
        let alarms = try AlarmRun.run(seed: 12, .slowClock)
        #expect(alarms == [[], [.clockBehind, .clockBehind, .clockBehind], []])
    }

    /// The acceptable actual duration of a five-second lock, in milliseconds.
    private static let lockLives: ClosedRange<UInt64> = 4_950...5_200

    @Test(arguments: [86_400, -3_600])
    func `a leader whose clock is wrong is named and leads no more, and locks last as long as they are to`(
        secondsAhead: Int
    ) throws {
        for seed: UInt64 in 1...3 {
            let outcome = try WrongClockRun.run(seed: seed, .init(secondsAhead: secondsAhead))
            #expect(outcome.lives.allSatisfy(Self.lockLives.contains), "\(outcome)")
            #expect(outcome.named == 3 && !outcome.leads && outcome.alarmedInTheEnd == 0, "\(outcome)")
        }
    }

    @Test(arguments: [86_400, -3_600])
    func `a node that starts with a wrong clock changes nothing for locks`(secondsAhead: Int) throws {
        for victim in [WrongClockRun.Victim.follower, .leader] {
            var trouble = WrongClockRun.Trouble(secondsAhead: secondsAhead)
            (trouble.victim, trouble.isRestarted) = (victim, true)
            let outcome = try WrongClockRun.run(seed: 2, trouble)
            #expect(outcome.lives.allSatisfy(Self.lockLives.contains), "\(outcome)")
            #expect(outcome.named == 3 && outcome.alarmedInTheEnd == 0, "\(outcome)")
        }
    }

    @Test(arguments: [3_600, -3_600])
    func `after an outage, one wrong clock of two changes nothing for locks`(secondsAhead: Int) throws {
        let outcomes = try (1...6).map { try WrongClockRun.runOutage(seed: $0, secondsAhead: secondsAhead) }
        #expect(Set(outcomes.map(\.leads)) == [true, false])
        for outcome in outcomes {
            #expect(outcome.lives.allSatisfy(Self.lockLives.contains) && outcome.alarmedInTheEnd == 2, "\(outcome)")
        }
    }

    @Test(arguments: WrongClockRun.Skew.allCases, [300, -700, 1_000, -3_000, 8_000, 60_000] as [Int64])
    func `one wrong clock changes the life of a lock by at most 2 percent and 50 ms`(
        skew: WrongClockRun.Skew,
        ahead: Int64
    ) throws {
        for (isThirdDown, alarms) in [(false, 3), (true, 2)] {
            let seed = ahead.magnitude / 100
            let run = try WrongClockRun.runHandovers(
                seed: seed,
                skew,
                millisecondsAhead: ahead,
                isThirdDown: isThirdDown
            )
            #expect(run.lives.allSatisfy { $0 >= 4_850 && $0 <= 5_150 }, "\(run)")
            #expect(run.named == (ahead.magnitude >= 1_000 ? alarms : 0), "\(run)")
        }
    }

    @Test func `a node alone goes by its monotonic clock`() throws {
        var trouble = WrongClockRun.Trouble(secondsAhead: 315_360_000)
        trouble.nodes = 1
        let outcome = try WrongClockRun.run(seed: 3, trouble)
        #expect(outcome.lives.allSatisfy(Self.lockLives.contains), "\(outcome)")
    }

    @Test(arguments: [1, 3])
    func `locks last as long as they are to although the log holds times far ahead`(nodes: Int) throws {
        var trouble = WrongClockRun.Trouble(secondsAhead: 315_360_000)
        (trouble.nodes, trouble.victim, trouble.isRestarted) = (nodes, .all, true)
        let outcome = try WrongClockRun.run(seed: 4, trouble)
        // The first lock was taken before the fault.
        #expect(outcome.lives.dropFirst().allSatisfy(Self.lockLives.contains), "\(outcome)")
    }

    @Test func `a node that goes on alone gives no version out again that others gave out`() throws {
        let outcome = try RecoveryRun.run(seed: 5)
        #expect(outcome.lost > 20 && outcome.next.count == 3 && outcome.kept.count == 2, "\(outcome)")
        let versions = [outcome.lost] + outcome.next
        #expect(Set(versions).count == 4 && versions == versions.sorted(), "\(outcome)")
        #expect(outcome.kept.first == outcome.next.last && outcome.kept.last == outcome.next.last.map { $0 + 1 })
    }

    @Test func `a node alone whose table is damaged goes on serving while another joins`() throws {
        let outcome = try DamagedFounderRun.run(seed: 3)
        #expect(outcome.quarantines == [])
        #expect(outcome.served.allSatisfy { $0 > 300 })
        #expect(outcome.alarms.contains { $0.contains("a table needed for a snapshot is damaged") })
    }

    @Test func `a node whose files are an older copy takes no part, also when it is started again`() throws {
        let outcome = try OldCopyRun.run(seed: 5)
        #expect(outcome.stops.count == 2)
        for stops in outcome.stops {
            // All groups share one log, so they all stop when one detects the problem.
            #expect(Set(stops.keys) == [.controller, GroupID(1)])
            #expect(Set(stops.values).count == 1)
            #expect(stops.values.allSatisfy { $0.contains("but its log ends at") }, "\(stops)")
        }
        #expect(outcome.served > 300)
    }

    @Test func `a client's writes take effect in its order, also while leadership goes from node to node`() throws {
        #expect(try OrderedWritesRun.run(seed: 4, rounds: 60) == [])
    }

    @Test func `a wiped founder that runs while it is replaced by itself takes part only once it has joined`() throws {
        let outcome = try WipedFounderRun.run(seed: 8)
        #expect(!outcome.tookPartBlank)
        #expect(outcome.tookPartJoined)
    }

    @Test(.thorough)
    func `two of three nodes go on after a power loss of all, with torn logs and all that was acknowledged`()
        throws
    {
        var tornTails = 0
        for seed in Seeds.new(10) { tornTails += try PowerLossRun.run(seed: seed).tornTails }
        #expect(tornTails > 0)
    }

    @Test(.thorough)
    func `a power loss of all soon after the first start leaves the data where its parent folders were new`()
        throws
    {
        for seed in Seeds.new(5) {
            _ = try PowerLossRun.run(seed: seed, dataDirectory: "srv/kv/data")
        }
    }

    @Test(.thorough)
    func `a follower whose power goes while it takes a snapshot in has it whole afterwards, or as it was`() throws {
        // Crash in every fourth operation. The first operation depends on the seed, which grows by 1,000 each day, so
        // the selection changes daily.
        let first = 1 + Int((Seeds.firstNew + Seeds.firstNew / 1_000) % 4)
        let outcome = try SnapshotCrashRun.run(
            seed: Seeds.firstNew,
            inOperations: Array(stride(from: first, to: 160, by: 4))
        )
        #expect(outcome.crashes > 20)
        #expect(outcome.installed > 20)
    }

    @Test
    func
        `a snapshot whose log outgrows its bound is given up with an alarm, not begun again for a while, and arrives later`()
        throws
    {
        let outcome = try SlowSnapshotRun.run(seed: 11)
        #expect(outcome.isGivenUp)
        #expect(!outcome.isHurried)
        #expect(outcome.isLevel)
    }

    @Test(arguments: GrowingLogRun.Harm.allCases)
    func `a follower gets a snapshot that takes longer than the log may grow, while clients write`(
        _ harm: GrowingLogRun.Harm
    ) throws {
        let outcome = try GrowingLogRun.run(seed: 13, harm)
        #expect(outcome.isLevel)
        // Without failed transfers, the run would not test resuming.
        #expect(outcome.failedTransfers > 1)
        #expect(outcome.bytes.reused > outcome.bytes.sent / 2, "\(outcome)")
        #expect(outcome.bytesKept == 0)
        #expect(outcome.alarms == [])
    }

    @Test func `who gave a snapshot up and leads no more forgets of it`() throws {
        let outcome = try SlowSnapshotRun.run(seed: 12, leaderMoves: true)
        #expect(outcome.isGivenUp)
        #expect(outcome.isForgotten)
        #expect(outcome.isLevel)
    }

    @Test func `nodes of other versions, clusters and lives are told why they are not let in`() throws {
        let outcome = try RefusedJoinRun.run(seed: 2)
        for (what, text) in [("protocol", "speaks peer protocols 9...10"), ("level", "supports feature level 0")] {
            #expect(outcome.joining[what]?.contains(text) == true, "\(outcome)")
            #expect(outcome.peers[what]?.contains(text) == true, "\(outcome)")
        }
        #expect(outcome.joining["non-member"]?.contains("kvctl member add 9 HOST:PORT") == true)
        #expect(outcome.joining["lost data"]?.contains("is already a member, with another data directory") == true)
        #expect(outcome.peers["lost data"]?.contains("this host lost its data") == true)
        #expect(outcome.peers["cluster"]?.contains("belongs to cluster") == true)
        #expect(outcome.replacing.contains("is running with its data, and another host asks to join under its id"))
        #expect(outcome.peers["non-member"]?.contains("is not a member of the cluster") == true)
    }

    @Test
    func `members start again whatever nodes their configuration lists, but not with another name of the cluster`()
        throws
    {
        let outcome = try ChangedListRun.run(seed: 4)
        #expect(outcome.refusal == nil)
        #expect(outcome.isReady)
        #expect(outcome.refusalOfName?.contains("cluster.name is not what the cluster was created with") == true)
    }

    @Test func `a host that was first started as another node is corrected until it takes part`() throws {
        let outcome = try WrongIdentityRun.run(seed: 5)
        #expect(outcome.refusal == nil)
        #expect(outcome.isReady)
        #expect(outcome.refusalWithData?.contains("belongs to node 3, the configuration says node 2") == true)
    }

    @Test func `a copy of a node is told so, its original goes on, and an alarm names both`() throws {
        let outcome = try ClonedNodeRun.run(seed: 6)
        #expect(outcome.answers.count == 2)
        #expect(outcome.answers.first?.contains("another process is already connected") == true)
        #expect(outcome.answers.last?.contains("this process is a copy of it") == true, "\(outcome.answers)")
        #expect(outcome.alarms.contains { $0.contains("runs twice") && $0.contains("copy:7400") }, "\(outcome.alarms)")
        #expect(outcome.isOriginalWell)
        #expect(outcome.copyAlarms == ["node_duplicated"])
        #expect(!outcome.copyTakesPart)
    }

    @Test func `a read that finds a key expired where its leader leads no more is answered by the next`() throws {
        #expect(try ExpiredReadRun.run(seed: 3, staysLeader: false) == .absent)
    }

    @Test func `a read that finds a key expired where its leader goes on leading waits for nobody else`() throws {
        #expect(try ExpiredReadRun.run(seed: 3, staysLeader: true) == .absent)
    }

    @Test func `keys that expire where nobody writes are neither listed nor counted by any node`() throws {
        let seen = try ExpiredScanRun.run(seed: 4)
        #expect(seen == Array(repeating: ExpiredScanRun.Seen(keys: 39, count: 39), count: 3))
    }

    @Test func `an order that no log may hold is refused, and group 0 goes on`() throws {
        let outcome = try UnfitOrderRun.run(seed: 6)
        #expect(outcome.answers == [.badRequest, .badRequest, nil])
        #expect(outcome.stops == [])
    }

    @Test(.thorough) func `an acknowledgement before its sync is seen when the node comes back`() throws {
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

    @Test func `a bit that turned over in a table that nobody reads is found, and the replica rebuilt`() throws {
        let outcome = try DecayRun.run(seed: 8)
        #expect(outcome.rebuilds == 1)
        #expect(outcome.alarms == [])
    }

    @Test(
        arguments: [
            (1, []), (1, .copiesOnWrite), (1, [.otherProgram, .restarts]), (3, .restarts),
            (3, [.clears, .otherProgram]),
        ] as [(Int, FullDiskRun.Trouble)]
    )
    func `full disks take deletions, which make room for writes, as often as they fill up`(
        _ nodes: Int,
        _ trouble: FullDiskRun.Trouble
    ) throws {
        for round in try FullDiskRun.run(seed: 14, nodes: nodes, rounds: 2, trouble) {
            #expect(round.stored > 100 && round.deleted > 3, "\(round)")
            #expect(round.problems == [] && round.hasResumed && round.wrong == 0 && round.stops == [], "\(round)")
        }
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
