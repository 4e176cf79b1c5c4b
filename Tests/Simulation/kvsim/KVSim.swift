import ArgumentParser
import Glibc
import KVBase
import KVClusterSimulation
import KVNode
import KVRaft

/// Runs the simulator over many seeds, for `scripts/simulate`.
@main
struct KVSim: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kvsim",
        abstract: "Simulate a whole cluster for each seed, and check its invariants.",
        discussion: """
            By default, five of every twelve seeds inject only the usual faults: lost, duplicated, delayed and damaged messages, cut links, crashes, power losses, wrong \
            clocks, pauses, slow disks. The other seeds use one or two of the scenarios below, chosen by seed number. If you pass \
            a scenario's flag or --usual, every seed runs that scenario.
            """
    )

    /// A batch of this size must meet every rare event.
    private static let fullBatchSeeds: UInt64 = 240
    /// How many further seeds may aim at the limits that such a batch has missed.
    private static let extraSeedsMax = 30

    @Option(help: "Run this many seeds.")
    var seeds: UInt64 = 100

    @Option(name: .customLong("from"), help: "Start with this seed.")
    var first: UInt64 = 1

    @Option(help: "Simulate this many nodes, from 1 to 7.")
    var nodes = 3

    @Option(
        help:
            "Run at least this many client operations for each seed (default: 1000; 100 with --transactions; 250 with --sessions; 150 with --strings; 200 with --limits)."
    )
    var operations: Int?

    @Flag(help: "Inject only the usual faults.")
    var usual = false

    @Flag(help: "Wipe a node's data directory in each run.")
    var wipe = false

    @Flag(help: "Add, remove and replace members, and hand leadership over.")
    var membership = false

    @Flag(help: "Add groups and move shards between them.")
    var moves = false

    @Flag(help: "Place groups on 4 to 12 nodes in three zones; the seed chooses the size and the faults.")
    var placement = false

    @Flag(help: "Lose the main site, and recover from the standby; the seed chooses the nodes and the faults.")
    var sites = false

    @Flag(help: "Use hashes, lists, sets, sorted sets and programs. Combine it with any scenario.")
    var collections = false

    @Flag(
        help:
            "Also use transactions over several slots, blocking commands, streams and databases. Combine it with any scenario."
    )
    var applications = false

    @Flag(help: "Run the applications across groups, and aim faults at their rounds. Combine it with any scenario.")
    var transactions = false

    @Option(help: "Run one race of a transaction across groups, without random faults.")
    var race: TransactionRace?

    @Flag(help: "Split shards, often without one node hearing of it. Combine it with any scenario.")
    var splits = false

    @Option(help: "Run one race around a split, without random faults.")
    var splitRace: SplitRace?

    @Option(help: "Run one race in a sleeping group, without random faults.")
    var sleepRace: SleepRace?

    @Flag(help: "Follow the change stream with consumers that reconnect anywhere. Combine it with any scenario.")
    var changes = false

    @Flag(help: "Overfill caches next to protected data while their rules change. Combine it with any scenario.")
    var eviction = false

    @Flag(help: "Use an etcd keyspace, with transactions, watches and leases. Combine it with any scenario.")
    var etcd = false

    @Option(help: "Run one fixed sequence of steps in an etcd keyspace, without random faults.")
    var etcdScenario: EtcdScenario?

    @Flag(help: "Send RESP bytes to real Redis sessions; the seed chooses the groups, the faults and the limits.")
    var sessions = false

    @Flag(help: "Write, edit and read long strings with small pages, through Redis sessions as with --sessions.")
    var strings = false

    @Flag(help: "Shrink limits by seed, under Redis clients that send long pipelines and read slowly or late.")
    var limits = false

    @Flag(help: "Run groups on two loops, and read blocks from the page cache. Combine it with any scenario.")
    var loops = false

    @Flag(help: "Upgrade a cluster of a low feature level node by node, while one member is down.")
    var upgrade = false

    @Flag(help: "Bring EXEC, MSET, DEL and MGET to the limits at which their parts could be separated.")
    var atomicity = false

    @Flag(help: "Stall log writes for several seconds.")
    var stuckDisk = false

    @Flag(help: "Serve half of the reads by lease.")
    var leases = false

    @Flag(help: "Make disks fail, fill up and flip bits.")
    var disk = false

    @Flag(
        help:
            "Repeat a regression seed: leave out power losses during writes, expiring keys, clock comparisons, roll calls and reads at followers."
    )
    var kept = false

    @Option(
        help: "Plant a bug and expect to find it: \(PlantedBug.simulated.map(\.name).joined(separator: ", ")).",
        transform: { name in
            guard PlantedBugs.areCompiledIn else {
                throw ValidationError("a release build has no planted bugs; scripts/simulate --bug uses a debug build")
            }
            guard let bug = PlantedBug(name: name) else { throw ValidationError("no such bug; --help lists them") }
            return bug
        }
    )
    var bug: PlantedBug?

    @Flag(help: "Print the nodes' logs, to debug a failed run.")
    var log = false

    @Flag(help: "Print each seed's result.")
    var verbose = false

    @Flag(help: "Continue after a seed fails.")
    var keepGoing = false

    func validate() throws {
        if placement, hasOtherScenario || nodes != 3 {
            throw ValidationError("--placement chooses nodes and faults by seed; leave out --nodes and other scenarios")
        }
        if upgrade, hasOtherScenario || placement || applications || changes || eviction {
            throw ValidationError("--upgrade runs without faults; leave out the other scenarios")
        }
        if atomicity, hasOtherScenario || placement || collections || applications || changes || eviction || upgrade {
            throw ValidationError("--atomicity makes its own faults; leave out the other scenarios")
        }
        if isRace, splits || hasOtherScenario || placement || transactions || eviction || upgrade || atomicity {
            throw ValidationError("a race makes its own faults; leave out the other scenarios")
        }
        if etcd, upgrade || atomicity || isRace {
            throw ValidationError("--etcd needs random faults; leave out --upgrade, --atomicity and fixed sequences")
        }
        if transactions, upgrade || atomicity || nodes < 2 {
            throw ValidationError("--transactions needs at least two nodes, and excludes --upgrade and --atomicity")
        }
        let hasClients = collections || applications || transactions || changes || eviction || etcd || splits
        if usesSessions, hasClients || loops || hasOtherScenario || placement || upgrade || atomicity || isRace {
            throw ValidationError(
                "--sessions, --strings and --limits choose their clients and faults by seed; leave out the other scenarios"
            )
        }
        let hasOtherRun = hasOtherScenario || placement || usesSessions || upgrade || atomicity || isRace
        if sites, hasOtherRun || hasClients || nodes != 3 || operations != nil {
            throw ValidationError(
                "--sites chooses its nodes, clients and faults by seed; only --loops combines with it"
            )
        }
        guard (1...7).contains(nodes) else { throw ValidationError("--nodes must be from 1 to 7, not \(nodes)") }
        guard operations ?? 1 > 0, seeds > 0 else {
            throw ValidationError("--operations and --seeds must be at least 1")
        }
    }

    /// Whether each seed chooses its own scenario.
    private var isVaried: Bool {
        !(hasOtherScenario || placement || sites || usesSessions || upgrade || atomicity || isRace || bug != nil)
    }

    private var usesSessions: Bool { sessions || strings || limits }

    private var isRace: Bool { race != nil || splitRace != nil || sleepRace != nil || etcdScenario != nil }

    private var hasOtherScenario: Bool { usual || wipe || membership || moves || stuckDisk || leases || disk || kept }

    private func varied(_ options: SimulationOptions, by seed: UInt64) -> SimulationOptions {
        var options = options
        switch seed % 12 {
        case 1: options.faults.insert(.wipe)
        case 3: options.faults.insert(.membership)
        case 5: options.faults.insert(.moves)
        // Other faults would usually end the stall before the leader steps down.
        case 7: options.faults = [.stuckDisk]
        case 9: options.serveByLease()
        // Changes the membership of several groups while their shards move.
        case 10: options.faults.formUnion([.membership, .moves])
        case 11: options.faults.formUnion(.disk)
        default: break
        }
        return options
    }

    func run() throws {
        var options = SimulationOptions()
        options.nodes = nodes
        options.operations = transactions ? 100 : 1_000
        if strings { options.useStrings() } else if sessions { options.useSessions() }
        if limits { options.useLimits() }
        options.operations = operations ?? options.operations
        options.logsEvents = log
        options.collections = collections
        if applications { options.useApplications() }
        if transactions { options.useTransactions() }
        if eviction { options.useEviction() }
        if etcd { options.useEtcd() }
        (options.race, options.sleepRace, options.etcdScenario) = (race, sleepRace, etcdScenario)
        (options.splits, options.splitRace) = (splits, splitRace)
        options.changes = changes
        options.usesLoops = loops
        options.upgrades = upgrade
        (options.checksAtomicity, options.hasSites) = (atomicity, sites)
        if wipe { options.faults.insert(.wipe) }
        if membership { options.faults.insert(.membership) }
        if moves { options.faults.insert(.moves) }
        if placement { options.faults.insert(.placement) }
        if stuckDisk { options.faults.insert(.stuckDisk) }
        if leases { options.serveByLease() }
        if disk { options.faults.formUnion(wipe || membership ? [.diskError, .diskFull] : .disk) }
        if kept { options.beAsKept() }
        bug?.plant(in: &options)
        var totals = SimulationTotals()
        let start = ContinuousClock.now
        var faults = options.faults
        var failed: [UInt64] = []
        // A few limits are met so seldom that chance alone would often fail a batch.
        var extraSeeds = limits && seeds >= Self.fullBatchSeeds ? Self.extraSeedsMax : 0
        var candidate = first
        func nextSeed() -> UInt64? {
            guard candidate >= first + seeds else { return candidate }
            extraSeeds -= 1
            return extraSeeds >= 0 ? totals.seedForMissingLimit(from: candidate) : nil
        }
        while let seed = nextSeed() {
            candidate = seed + 1
            let options = isVaried ? varied(options, by: seed) : options
            do {
                let run = try Simulation.run(seed: seed, options)
                totals.add(run)
                if verbose {
                    let verdict = run.undecided > 0 ? ", history not judged" : ""
                    print("seed \(seed): ok \(run.ok), unknown \(run.unknown), crashes \(run.crashes)\(verdict)")
                }
                // Flush, so that a crash does not lose the output so far.
                if verbose { fflush(nil) }
            } catch let violation as SimulationViolation {
                print("seed \(seed): \(violation)")
                failed.append(seed)
                if let bug, !keepGoing {
                    print(
                        "planted bug '\(bug.name)' found by '\(violation.invariant)' after \(seed - first + 1) seeds"
                    )
                    return
                }
                print(
                    "repeat with: scripts/simulate --seeds 1 --from \(seed) \(options.arguments)\(bug.map { " --bug \($0.name)" } ?? "")"
                )
                if !keepGoing { throw ExitCode(1) }
            }
        }
        print(totals.table)
        let minutes = (ContinuousClock.now - start) / .seconds(60)
        print("runs a minute: \(Int(Double(totals.runs) / max(minutes, .leastNonzeroMagnitude)))")
        guard failed.isEmpty else {
            print("\(failed.count) of \(seeds) seeds failed: \(failed)")
            throw ExitCode(bug == nil ? 1 : 0)
        }
        if let bug {
            print("planted bug '\(bug.name)' NOT found in \(seeds) seeds")
            throw ExitCode(1)
        }
        if isVaried { for kind in 0..<UInt64(12) { faults.formUnion(varied(options, by: kind).faults) } }
        var missing = upgrade || atomicity || isRace || usesSessions || sites ? [] : totals.missing(of: faults)
        if limits { missing += totals.missingOfLimits }
        if usesSessions, !limits { missing += strings ? totals.missingOfStrings : totals.missingOfSessions }
        if sites { missing += totals.missingOfSites }
        if options.collections { missing += totals.missingOfCollections }
        if transactions { missing += totals.missingOfRounds(with: isVaried ? .moves : faults) }
        if options.applications { missing += totals.missingOfApplications(with: faults) }
        if splits, totals.splits == 0 { missing.append("shard split") }
        if changes { missing += totals.missingOfChanges }
        if eviction { missing += totals.missingOfEviction }
        if etcd { missing += totals.missingOfEtcd }
        guard totals.undecided <= 1 + totals.runs / 50 else {
            print("the model could not judge \(totals.undecided) of \(totals.runs) histories")
            throw ExitCode(1)
        }
        if !missing.isEmpty,
            seeds >= (isVaried || placement || sites || limits ? Self.fullBatchSeeds : usesSessions ? 100 : 20)
        {
            print("these events never happened, so they were not tested: \(missing.joined(separator: ", "))")
            throw ExitCode(1)
        }
    }
}

extension TransactionRace: ExpressibleByArgument {}
extension SplitRace: ExpressibleByArgument {}
extension SleepRace: ExpressibleByArgument {}
extension EtcdScenario: ExpressibleByArgument {}
