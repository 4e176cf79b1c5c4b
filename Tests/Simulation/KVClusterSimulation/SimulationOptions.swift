package import KVBase

package struct SimulationOptions: Sendable {
    package struct Faults: OptionSet, Sendable {
        package let rawValue: Int
        package init(rawValue: Int) { self.rawValue = rawValue }
        /// Raft messages are lost.
        package static let loss = Faults(rawValue: 1)
        /// Raft messages arrive twice.
        package static let duplication = Faults(rawValue: 2)
        /// Raft messages overtake each other.
        package static let reordering = Faults(rawValue: 4)
        /// Links are cut, both ways or one way.
        package static let partition = Faults(rawValue: 8)
        /// Nodes crash and restart; unsynced data is lost, kept or torn.
        package static let crash = Faults(rawValue: 16)
        /// Wall clocks jump and run at different speeds.
        package static let clock = Faults(rawValue: 32)
        /// Nodes are paused for a while.
        package static let pause = Faults(rawValue: 64)
        /// Log entries are corrupted in transit.
        package static let damage = Faults(rawValue: 128)
        /// A node's disk is slow for a while.
        package static let slowDisk = Faults(rawValue: 256)
        /// A node loses its data directory and comes back empty (at most once a run; it must be refused).
        package static let wipe = Faults(rawValue: 512)
        /// Members are added, removed, wiped and replaced, and leadership is transferred.
        package static let membership = Faults(rawValue: 1024)
        /// A node's log writes stall for seconds.
        package static let stuckDisk = Faults(rawValue: 2048)
        /// A node's incoming messages are delayed for a while, and then its outgoing ones are dropped.
        package static let lag = Faults(rawValue: 32768)
        /// One node or all nodes lose power in the middle of a write or sync, leaving a torn write.
        package static let powerLoss = Faults(rawValue: 65536)
        /// Writes, syncs and reads fail for a while; a node whose log cannot be written stops and is restarted.
        package static let diskError = Faults(rawValue: 4096)
        /// A disk is full for a while.
        package static let diskFull = Faults(rawValue: 8192)
        /// Bits flip in tables and closed log segments, on a minority of nodes.
        ///
        /// Do not combine this with `wipe` or `membership`, because together they could destroy a majority of the
        /// replicas.
        package static let bitFlip = Faults(rawValue: 16384)
        /// Groups are added, and shards are moved between groups.
        package static let moves = Faults(rawValue: 131072)
        /// Placement is on, so replicas move between nodes while hosts join, leave and fail, and whole zones go down.
        package static let placement = Faults(rawValue: 262144)
        /// All disk faults.
        package static let disk: Faults = [.diskError, .diskFull, .bitFlip]
        /// All but `wipe`, `membership`, `moves`, `placement`, `stuckDisk`, `lag` and `disk`.
        package static let standard: Faults = [
            .loss, .duplication, .reordering, .partition, .crash, .clock, .pause, .damage, .slowDisk, .powerLoss,
        ]
    }

    /// The arguments, other than the seed, with which `scripts/simulate` repeats this run.
    package var arguments: String {
        if checksAtomicity { return "--atomicity" + (usesLoops ? " --loops" : "") }
        if hasSites { return "--sites" + (usesLoops ? " --loops" : "") }
        if limits { return "--limits --nodes \(nodes) --operations \(operations)" }
        if sessions { return "--\(strings ? "strings" : "sessions") --nodes \(nodes) --operations \(operations)" }
        if upgrades { return "--nodes \(nodes) --upgrade" }
        if let race { return "--race \(race.rawValue)" }
        if let splitRace { return "--split-race \(splitRace.rawValue)" }
        if let sleepRace { return "--sleep-race \(sleepRace.rawValue)" }
        if let etcdScenario { return "--etcd-scenario \(etcdScenario.rawValue)" }
        let types =
            transactions ? " --transactions" : applications ? " --applications" : collections ? " --collections" : ""
        let flags = [
            (changes, "changes"), (eviction, "eviction"), (usesLoops, "loops"), (splits, "splits"), (etcd, "etcd"),
        ]
        return faultArguments + types + flags.filter(\.0).map { " --\($0.1)" }.joined()
    }

    private var faultArguments: String {
        if faults.contains(.placement) { return "--operations \(operations) --placement" }
        let kinds: [(Faults, String)] = [
            (.wipe, "--wipe"), (.membership, "--membership"), (.moves, "--moves"), (.stuckDisk, "--stuck-disk"),
            (.lag, "--leases"),
            (.diskError, "--disk"),
        ]
        let flags = kinds.filter { faults.contains($0.0) }.map(\.1) + (faults.contains(.powerLoss) ? [] : ["--kept"])
        return "--nodes \(nodes) --operations \(operations) "
            + (flags.isEmpty ? ["--usual"] : flags).joined(separator: " ")
    }

    /// Serves half of the reads by lease, and enables the `lag` fault.
    package mutating func serveByLease() {
        leases = true
        faults.insert(.lag)
    }

    /// Adds the clients of `ApplicationWorkload`, which take the place of most other clients.
    package mutating func useApplications() {
        (applications, collections) = (true, true)
        clients = 3
    }

    /// Runs the applications on several groups from the start, and aims faults at the steps of their rounds.
    package mutating func useTransactions() {
        useApplications()
        (transactions, clients, expiringClients) = (true, 2, 0)
    }

    /// Adds the clients of `EvictionWorkload`; fewer other clients make a run last for several changes of the rules.
    package mutating func useEviction() {
        eviction = true
        clients = min(clients, 3)
    }

    /// Adds the clients of `EtcdWorkload`; fewer other clients make a run last until leases expire.
    package mutating func useEtcd() { (etcd, clients) = (true, min(clients, 3)) }

    /// Replaces all clients with those of `SessionWorkload`; each seed then chooses its own faults and limits.
    package mutating func useSessions() { (sessions, operations) = (true, 250) }

    /// Like `useSessions`, but the clients concentrate on long strings, whose pages are small.
    package mutating func useStrings() { (sessions, strings, operations) = (true, true, 150) }

    /// Like `useSessions`, but each seed shrinks some of the table of limits, and the clients are more demanding.
    package mutating func useLimits() { (sessions, limits, operations) = (true, true, 200) }

    /// The number of founding nodes; `PlacementRun` chooses its own, up to 12.
    package var nodes = 3
    /// The number of extra hosts that may join if `membership` or `placement` is on.
    package var spareNodes = 2
    /// The number of data groups to which the cluster grows if the `.moves` fault is enabled.
    package var groups = 3
    /// The minimum number of client operations in a run.
    package var operations = 500
    package var clients = 8
    /// The number of extra clients that repeatedly write a key and let it expire.
    package var expiringClients = 2
    /// The number of keys that the clients share.
    package var keys = 12
    /// Whether most requests use hashes, lists, sets, sorted sets and programs.
    package var collections = false
    /// Whether clients also use multi-slot requests, blocking commands, streams and several databases.
    package private(set) var applications = false
    /// Whether the run concentrates on transactions across groups, and checks their rounds.
    package private(set) var transactions = false
    /// Whether the clients send RESP bytes to real Redis sessions.
    package private(set) var sessions = false
    /// Whether those clients concentrate on long strings.
    package private(set) var strings = false
    /// Whether those clients meet shrunk limits.
    package private(set) var limits = false
    /// The seed's choices for a run with Redis sessions.
    var sessionPlan: SessionPlan?
    /// If set, the run is this fixed sequence of steps, without random faults.
    package var race: TransactionRace?
    package var splitRace: SplitRace?
    package var sleepRace: SleepRace?
    package var etcdScenario: EtcdScenario?
    /// Whether clients use an etcd keyspace.
    package private(set) var etcd = false
    /// Whether an administrator splits shards throughout the run.
    package var splits = false
    /// Whether the change stream is on, with consumers that follow it.
    package var changes = false
    /// Whether clients overfill caches while an operator changes the eviction rules.
    package private(set) var eviction = false
    /// Whether the run is an `UpgradeRun`, which has no random faults.
    package var upgrades = false
    /// Whether the run is an `AtomicityRun`, which makes its own faults.
    package var checksAtomicity = false
    /// Whether the run is a `SiteRun`, whose seed chooses the nodes, the clients and the faults.
    package var hasSites = false
    /// The longest pause of a client between two requests.
    var clientPauseNanosecondsMax = 20_000_000
    /// The longest pause between two of the standard faults.
    var faultPauseNanosecondsMax = 500_000_000
    package var faults: Faults = .standard
    /// The deliberate bugs to enable, in order to check that the simulation finds them.
    package var bugs: PlantedBugs = []
    /// If set, `bugs` applies only to this node; otherwise it applies to all nodes.
    package var buggyNode: NodeID?
    /// Whether a diverged replica is expected to be detected and rebuilt.
    ///
    /// Divergence is then not a violation, and the clients' reads are not checked.
    package var expectsRebuild = false
    /// Whether leaders serve half of the reads by lease.
    package var leases = false
    /// Whether groups run on several event loops, and read most blocks from the page cache.
    package var usesLoops = false
    /// The minimum election timeout in ticks; nil for the default.
    package var electionTicks: Int?
    /// How long requests wait for a leader, in nanoseconds; nil for the default.
    package var leaderWaitNanoseconds: UInt64?

    /// The maximum number of log bytes to retain during a snapshot transfer, or nil for the default.
    package var snapshotLogBytesMax: UInt64?

    /// The target size of an SSTable; nil for the default.
    package var tableBytes: UInt64?

    package var dataDirectory = "data"

    /// The capacity of each disk; nil for unlimited.
    package var diskBytes: Int?
    /// Whether nodes compare their clocks.
    package var comparesClocks = true
    /// Whether nodes probe their peers before a quorum check.
    ///
    /// Regression seeds turn this off, because the extra messages would change their runs.
    package var callsRoll = true
    /// Whether followers serve linearizable reads; off for the seeds that were recorded without that.
    package var readsAtFollowers = true
    /// Whether followers apply entries in runs; off for the seeds that were recorded without that.
    package var appliesInRuns = true

    /// Prints what the nodes log.
    package var logsEvents = false

    /// Three nodes, 500 operations, every standard fault.
    package init() {}

    /// Disables the features that are newer than the regression seeds, so that those seeds still reproduce their runs.
    package mutating func beAsKept() {
        faults.remove(.powerLoss)
        expiringClients = 0
        comparesClocks = false
        callsRoll = false
        readsAtFollowers = false
        appliesInRuns = false
    }
}

/// A violated invariant, with the evidence.
package struct SimulationViolation: Error, Sendable, CustomStringConvertible {
    package let invariant: String
    package let details: String

    package init(_ invariant: String, _ details: String) {
        self.invariant = invariant
        self.details = details
    }

    package var description: String { "\(invariant): \(details)" }
}
