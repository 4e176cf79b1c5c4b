package import KVBase

/// What a simulated run does.
package struct SimulationOptions: Sendable {
    /// Kinds of faults that a run may inject.
    package struct Faults: OptionSet, Sendable {
        /// The bits.
        package let rawValue: Int
        /// Faults from bits.
        package init(rawValue: Int) { self.rawValue = rawValue }
        /// Raft messages are lost.
        package static let loss = Faults(rawValue: 1)
        /// Raft messages arrive twice.
        package static let duplication = Faults(rawValue: 2)
        /// Raft messages overtake each other.
        package static let reordering = Faults(rawValue: 4)
        /// Links are cut, both ways or one way.
        package static let partition = Faults(rawValue: 8)
        /// Nodes crash and come back; what was not synced is lost, kept, or torn.
        package static let crash = Faults(rawValue: 16)
        /// Wall clocks jump and run at different speeds.
        package static let clock = Faults(rawValue: 32)
        /// Nodes stand still for a while.
        package static let pause = Faults(rawValue: 64)
        /// Entries are damaged on their way.
        package static let damage = Faults(rawValue: 128)
        /// A node's disk is slow for a while.
        package static let slowDisk = Faults(rawValue: 256)
        /// A node loses its data directory and comes back empty (at most once a run; it must be refused).
        package static let wipe = Faults(rawValue: 512)
        /// Members are added, removed and replaced, wiped ones too, and leadership is handed over.
        package static let membership = Faults(rawValue: 1024)
        /// A node's log stands still for seconds.
        package static let stuckDisk = Faults(rawValue: 2048)
        /// A node hears everything late for a while, and then nobody hears it.
        package static let lag = Faults(rawValue: 32768)
        /// The power goes in the middle of a write or a sync, at one node or at all of them: what was under way is torn.
        package static let powerLoss = Faults(rawValue: 65536)
        /// Writes, syncs and reads fail for a while; a node whose log cannot be written stops and is started anew.
        package static let diskError = Faults(rawValue: 4096)
        /// A disk is full for a while.
        package static let diskFull = Faults(rawValue: 8192)
        /// Bits turn over in tables and closed segments of the log, at a minority of the nodes; not together with `wipe` or `membership`,
        /// which take their share of that minority.
        package static let bitFlip = Faults(rawValue: 16384)
        /// Groups are added, and shards go from one to another.
        package static let moves = Faults(rawValue: 131072)
        /// All that a disk does.
        package static let disk: Faults = [.diskError, .diskFull, .bitFlip]
        /// All but `wipe`, `membership`, `moves`, `stuckDisk`, `lag` and `disk`.
        package static let standard: Faults = [
            .loss, .duplication, .reordering, .partition, .crash, .clock, .pause, .damage, .slowDisk, .powerLoss,
        ]
    }

    /// What `scripts/simulate` is told beside the seed to run the same.
    package var arguments: String {
        let kinds: [(Faults, String)] = [
            (.wipe, "--wipe"), (.membership, "--membership"), (.moves, "--moves"), (.stuckDisk, "--stuck-disk"),
            (.lag, "--leases"),
            (.diskError, "--disk"),
        ]
        let flags = kinds.filter { faults.contains($0.0) }.map(\.1) + (faults.contains(.powerLoss) ? [] : ["--kept"])
        return "--nodes \(nodes) --operations \(operations) "
            + (flags.isEmpty ? ["--usual"] : flags).joined(separator: " ")
    }

    /// Has half of the reads served by lease, with nodes that hear everything late.
    package mutating func serveByLease() {
        leases = true
        faults.insert(.lag)
    }

    /// How many nodes, 1 … 7.
    package var nodes = 3
    /// How many further hosts may join where `membership` is on.
    package var spareNodes = 2
    /// How many groups own shards in the end, where `moves` is on.
    package var groups = 3
    /// How many client operations, at least.
    package var operations = 500
    /// How many clients work at once.
    package var clients = 8
    /// How many further clients have a key that expires again and again.
    package var expiringClients = 2
    /// How many keys they work on.
    package var keys = 12
    /// What goes wrong.
    package var faults: Faults = .standard
    /// Bugs switched on, to see that they are found.
    package var bugs: PlantedBugs = []
    /// Only this node has `bugs`; nil for all.
    package var buggyNode: NodeID?
    /// A replica that differs from the others is to be found and rebuilt: no violation in itself, and what clients read from it
    /// meanwhile is not judged.
    package var expectsRebuild = false
    /// Whether leaders serve half of the reads by lease.
    package var leases = false
    /// After how many ticks without a leader a replica campaigns, at least; nil for the default.
    package var electionTicks: Int?
    /// How long requests wait for a leader, in nanoseconds; nil for the default.
    package var leaderWaitNanoseconds: UInt64?

    /// How far the log may grow behind a snapshot on its way, in bytes; nil for the default.
    package var snapshotLogBytesMax: UInt64?

    /// How many bytes a table has; nil for the default.
    package var tableBytes: UInt64?

    /// Where each node has its data.
    package var dataDirectory = "data"

    /// How many bytes each disk holds; nil: any number.
    package var diskBytes: Int?
    /// Whether nodes compare their clocks.
    package var comparesClocks = true
    /// Whether nodes ask their peers before a quorum check; the messages change the course of a run.
    package var callsRoll = true

    /// Prints what the nodes log.
    package var logsEvents = false

    /// Three nodes, 500 operations, every standard fault.
    package init() {}

    /// Leaves out what runs have had only since seeds began to be kept: with it they would be other runs.
    package mutating func beAsKept() {
        faults.remove(.powerLoss)
        expiringClients = 0
        comparesClocks = false
        callsRoll = false
    }
}

/// What happened in a run, or in many.
package struct SimulationTotals: Sendable {
    /// Runs summed up.
    package var runs = 0
    /// Operations that succeeded.
    package var ok = 0
    /// Operations refused without effect.
    package var refused = 0
    /// Operations whose outcome the client never learned.
    package var unknown = 0
    /// Transactions sent.
    package var transactions = 0
    /// Writes sent in a session.
    package var sessionWrites = 0
    /// How often such writes were sent again.
    package var sessionRetries = 0
    /// Reads that found a key expired.
    package var expired = 0
    /// Nodes that heard everything late.
    package var lags = 0
    /// Reads that were served by lease.
    package var leaseReads = 0
    /// Terms in which a leader was seen.
    package var elections = 0
    /// Nodes that crashed.
    package var crashes = 0
    /// Nodes that stood still.
    package var pauses = 0
    /// Links cut.
    package var cuts = 0
    /// Nodes that were heard by nobody and heard all others.
    package var oneWayCuts = 0
    /// Clocks that jumped or changed speed.
    package var clockChanges = 0
    /// Disks made slow.
    package var slowDisks = 0
    /// Data directories wiped.
    package var wipes = 0
    /// Changes of members that were accepted.
    package var memberChanges = 0
    /// Of those, changes that were carried out.
    package var memberChangesDone = 0
    /// Groups that were added.
    package var groupsAdded = 0
    /// Shards that went to another group.
    package var moves = 0
    /// Moves that were given up.
    package var movesGivenUp = 0
    /// Scans of all shards that went well meanwhile.
    package var scans = 0
    /// Leaderships that were handed over.
    package var transfers = 0
    /// Messages delivered.
    package var delivered = 0
    /// Messages lost.
    package var dropped = 0
    /// Messages doubled.
    package var duplicated = 0
    /// Messages made late.
    package var reordered = 0
    /// Messages with a flipped bit.
    package var damaged = 0
    /// Sectors torn in crashes.
    package var tornSectors = 0
    /// Sectors lost in crashes.
    package var lostSectors = 0
    /// Changes of file names lost in crashes.
    package var lostNames = 0
    /// Nodes whose power went while their disk wrote.
    package var powerLosses = 0
    /// Logs whose torn end was cut when they were opened.
    package var tornTails = 0
    /// Memtables flushed.
    package var flushes = 0
    /// Log segments dropped.
    package var logCuts = 0
    /// Snapshots installed.
    package var snapshots = 0
    /// Replicas whose state was void and that were rebuilt.
    package var rebuilds = 0
    /// Logs that stood still.
    package var stuckDisks = 0
    /// Leaderships given away since the own disk did not follow.
    package var stepsAway = 0
    /// Writes and the like that failed.
    package var writeErrors = 0
    /// Syncs that failed.
    package var syncErrors = 0
    /// Reads that failed.
    package var readErrors = 0
    /// Writes that found the disk full.
    package var roomRefusals = 0
    /// Bits turned over at rest.
    package var bitsFlipped = 0
    /// Nodes started anew since they had stopped or refused to start.
    package var restarts = 0
    /// Nodes that refuse to start for good: their log is damaged.
    package var refusals = 0
    /// Entries applied on all nodes.
    package var applied = 0

    /// Nothing yet.
    package init() {}

    /// Adds another run's numbers.
    package mutating func add(_ other: SimulationTotals) {
        runs += other.runs
        ok += other.ok
        refused += other.refused
        unknown += other.unknown
        transactions += other.transactions
        sessionWrites += other.sessionWrites
        sessionRetries += other.sessionRetries
        expired += other.expired
        elections += other.elections
        crashes += other.crashes
        pauses += other.pauses
        lags += other.lags
        leaseReads += other.leaseReads
        cuts += other.cuts
        oneWayCuts += other.oneWayCuts
        clockChanges += other.clockChanges
        slowDisks += other.slowDisks
        wipes += other.wipes
        memberChanges += other.memberChanges
        memberChangesDone += other.memberChangesDone
        groupsAdded += other.groupsAdded
        moves += other.moves
        movesGivenUp += other.movesGivenUp
        scans += other.scans
        transfers += other.transfers
        delivered += other.delivered
        dropped += other.dropped
        duplicated += other.duplicated
        reordered += other.reordered
        damaged += other.damaged
        tornSectors += other.tornSectors
        lostSectors += other.lostSectors
        lostNames += other.lostNames
        powerLosses += other.powerLosses
        tornTails += other.tornTails
        flushes += other.flushes
        logCuts += other.logCuts
        snapshots += other.snapshots
        rebuilds += other.rebuilds
        stuckDisks += other.stuckDisks
        stepsAway += other.stepsAway
        writeErrors += other.writeErrors
        syncErrors += other.syncErrors
        readErrors += other.readErrors
        roomRefusals += other.roomRefusals
        bitsFlipped += other.bitsFlipped
        restarts += other.restarts
        refusals += other.refusals
        applied += other.applied
    }

    /// The enabled kinds of faults that never happened: a batch of runs with any has proved nothing about it.
    package func missing(of faults: SimulationOptions.Faults) -> [String] {
        var names: [String] = []
        func need(_ fault: SimulationOptions.Faults, _ count: Int, _ name: String) {
            if faults.contains(fault), count == 0 { names.append(name) }
        }
        need(.loss, dropped, "loss")
        need(.duplication, duplicated, "duplication")
        need(.reordering, reordered, "reordering")
        need(.partition, cuts, "partition")
        need(.partition, oneWayCuts, "one-way partition")
        need(.crash, crashes, "crash")
        need(.crash, tornSectors, "torn write")
        need(.crash, lostSectors, "un-synced data lost")
        need(.crash, lostNames, "un-synced file name lost")
        need(.powerLoss, powerLosses, "power loss in a write")
        need(.powerLoss, tornTails, "torn end of a log")
        need(.clock, clockChanges, "clock change")
        need(.pause, pauses, "pause")
        need(.damage, damaged, "damaged entry")
        need(.slowDisk, slowDisks, "slow disk")
        need(.wipe, wipes, "wipe")
        need(.stuckDisk, stuckDisks, "stuck disk")
        need(.lag, lags, "lag")
        need(.stuckDisk, stepsAway, "leader that steps away from its disk")
        need(.diskError, writeErrors, "failed write")
        need(.diskError, syncErrors, "failed sync")
        need(.diskError, readErrors, "failed read")
        need(.diskError, restarts, "node that stopped and was started anew")
        need(.diskFull, roomRefusals, "full disk")
        need(.bitFlip, bitsFlipped, "flipped bit")
        need(.bitFlip, rebuilds, "replica rebuilt")
        need(.membership, memberChangesDone, "member change")
        need(.membership, transfers, "transfer")
        need(.membership, snapshots, "snapshot installed")
        need(.moves, groupsAdded, "group added")
        need(.moves, moves, "shard moved")
        need(.moves, movesGivenUp, "move given up")
        need(.moves, scans, "scan")
        if elections == 0 { names.append("election") }
        if flushes == 0 { names.append("flush") }
        if logCuts == 0 { names.append("log cut") }
        if transactions == 0 { names.append("transaction") }
        if sessionWrites == 0 { names.append("write in a session") }
        if faults.contains(.crash), sessionRetries == 0 { names.append("retry in a session") }
        if ok == 0 { names.append("successful operation") }
        return names
    }

    /// One line for each number.
    package var table: String {
        [
            ("runs", runs), ("operations ok", ok), ("refused", refused), ("unknown", unknown),
            ("transactions", transactions),
            ("writes in sessions", sessionWrites), ("retries in sessions", sessionRetries),
            ("keys found expired", expired),
            ("elections", elections),
            ("reads by lease", leaseReads), ("lags", lags), ("crashes", crashes), ("pauses", pauses), ("cuts", cuts),
            ("one-way cuts", oneWayCuts),
            ("clock changes", clockChanges),
            ("slow disks", slowDisks),
            ("wipes", wipes), ("member changes", memberChanges), ("member changes done", memberChangesDone),
            ("groups added", groupsAdded), ("shards moved", moves), ("moves given up", movesGivenUp), ("scans", scans),
            ("transfers", transfers), ("messages delivered", delivered), ("dropped", dropped),
            ("duplicated", duplicated),
            ("reordered", reordered), ("damaged", damaged), ("sectors torn", tornSectors),
            ("sectors lost", lostSectors), ("file names lost", lostNames), ("power losses in a write", powerLosses),
            ("torn ends of logs cut", tornTails),
            ("entries applied", applied), ("flushes", flushes), ("log cuts", logCuts),
            ("snapshots installed", snapshots), ("replicas rebuilt", rebuilds),
            ("logs that stood still", stuckDisks), ("leaders that stepped away from their disk", stepsAway),
            ("failed writes", writeErrors), ("failed syncs", syncErrors), ("failed reads", readErrors),
            ("writes without room", roomRefusals), ("bits flipped", bitsFlipped),
            ("nodes started anew after they stopped", restarts), ("nodes with a damaged log", refusals),
        ].map { "\($0.0): \($0.1)" }.joined(separator: "\n")
    }
}

/// What a run found wrong: the named invariant, and what was seen.
package struct SimulationViolation: Error, Sendable, CustomStringConvertible {
    /// The invariant's name.
    package let invariant: String
    /// What was seen.
    package let details: String

    /// A violation of an invariant.
    package init(_ invariant: String, _ details: String) {
        self.invariant = invariant
        self.details = details
    }

    /// One line.
    package var description: String { "\(invariant): \(details)" }
}
