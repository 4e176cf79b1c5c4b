import KVNode
import KVRequests
import KVSimulation

/// The counts of one run, or of many.
package struct SimulationTotals: Sendable {
    package var runs = 0
    package var ok = 0
    /// Operations refused without effect.
    package var refused = 0
    /// Operations whose outcome the client never learned.
    package var unknown = 0
    package var transactions = 0
    /// Writes sent in a session.
    package var sessionWrites = 0
    /// Retries of session writes.
    package var sessionRetries = 0
    /// Reads that found a key expired.
    package var expired = 0
    /// Injected `lag` faults.
    package var lags = 0
    /// Reads that were served by lease.
    package var leaseReads = 0
    package var readsPastSlowEntries = 0
    package var followerReads = 0
    /// Jobs that groups ran on their event loops.
    package var loopJobs = 0
    /// Blocks that were read from the system's cache.
    package var inlineReads = 0
    /// Terms in which a leader was seen.
    package var elections = 0
    package var crashes = 0
    package var pauses = 0
    package var cuts = 0
    /// Nodes that could receive messages but not send them.
    package var oneWayCuts = 0
    /// Clocks that jumped or changed speed.
    package var clockChanges = 0
    package var slowDisks = 0
    package var wipes = 0
    /// Changes of members that were accepted.
    package var memberChanges = 0
    /// Accepted membership changes that finished.
    package var memberChangesDone = 0
    package var groupsAdded = 0
    /// Shards that went to another group.
    package var moves = 0
    package var movesGivenUp = 0
    /// Successful scans by `ScanningClient`.
    package var scans = 0
    package var splits = 0
    /// Leaderships that were handed over.
    package var transfers = 0
    package var delivered = 0
    package var dropped = 0
    package var duplicated = 0
    package var reordered = 0
    package var damaged = 0
    package var tornSectors = 0
    package var lostSectors = 0
    package var lostNames = 0
    /// Nodes that lost power during a disk write.
    package var powerLosses = 0
    /// Logs whose torn tail was truncated on opening.
    package var tornTails = 0
    package var flushes = 0
    /// Log segments dropped.
    package var logCuts = 0
    package var snapshots = 0
    /// Replicas that were quarantined and rebuilt.
    package var rebuilds = 0
    /// Logs whose writes stalled.
    package var stuckDisks = 0
    /// Leadership transfers by leaders that were unfit, for example because their disk stalled.
    package var stepsAway = 0
    /// Injected errors in writes and other modifying disk operations, excluding syncs.
    package var writeErrors = 0
    package var syncErrors = 0
    package var readErrors = 0
    /// Writes that found the disk full.
    package var roomRefusals = 0
    /// Bits flipped in stored files.
    package var bitsFlipped = 0
    /// Restarts of running nodes on which a group had stopped.
    package var restarts = 0
    /// Nodes that permanently refuse to start because their log is damaged.
    package var refusals = 0
    /// Entries applied on all nodes.
    package var applied = 0
    var placement: [PlacementCount: Int] = [:]
    var collections: [CollectionCount: Int] = [:]
    var applications: [ApplicationCount: Int] = [:]
    var rounds: [RoundCount: Int] = [:]
    var changes: [ChangeCount: Int] = [:]
    var eviction: [EvictionCount: Int] = [:]
    var etcd: [EtcdCount: Int] = [:]
    var sessions: [SessionCount: Int] = [:]
    var strings: [StringCount: Int] = [:]
    var clients: [ClientCount: Int] = [:]
    /// For each limit, the number of runs that met it.
    var limits: [Limit: Int] = [:]
    var sites: [SiteCount: Int] = [:]

    package init() {}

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
        readsPastSlowEntries += other.readsPastSlowEntries
        followerReads += other.followerReads
        loopJobs += other.loopJobs
        inlineReads += other.inlineReads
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
        splits += other.splits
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
        placement.merge(other.placement, uniquingKeysWith: +)
        add(other.collections)
        applications.merge(other.applications, uniquingKeysWith: +)
        rounds.merge(other.rounds, uniquingKeysWith: +)
        changes.merge(other.changes, uniquingKeysWith: +)
        etcd.merge(other.etcd, uniquingKeysWith: +)
        sessions.merge(other.sessions, uniquingKeysWith: +)
        strings.merge(other.strings, uniquingKeysWith: +)
        clients.merge(other.clients, uniquingKeysWith: +)
        limits.merge(other.limits, uniquingKeysWith: +)
        sites.merge(other.sites, uniquingKeysWith: +)
        eviction.merge(other.eviction, uniquingKeysWith: +)
    }

    mutating func add(_ counts: [CollectionCount: Int]) { collections.merge(counts, uniquingKeysWith: +) }

    /// The expected events that never happened in runs with collections.
    package var missingOfCollections: [String] {
        CollectionCount.allCases.filter { collections[$0, default: 0] == 0 }.map(\.rawValue)
    }

    /// The expected events that never happened in runs with the change stream.
    package var missingOfChanges: [String] {
        ChangeCount.allCases.filter { changes[$0, default: 0] == 0 }.map(\.rawValue)
    }

    /// The expected events that never happened in runs with an etcd keyspace.
    package var missingOfEtcd: [String] { EtcdCount.allCases.filter { etcd[$0, default: 0] == 0 }.map(\.rawValue) }

    /// The paths that runs with Redis sessions never took.
    package var missingOfSessions: [String] {
        SessionCount.allCases.filter { $0 != .undecided && sessions[$0, default: 0] == 0 }.map(\.rawValue)
            + (moves == 0 ? ["shard moved"] : []) + (splits == 0 ? ["shard split"] : [])
    }

    /// The first seed from `first` on that aims at a limit that no run has met; nil if all limits were met.
    package func seedForMissingLimit(from first: UInt64) -> UInt64? {
        Limit.allCases.filter { limits[$0] == nil }.map { LimitFocus.seed(aimingAt: $0, from: first) }.min()
    }

    /// The limits that no run met, and the things that no client did.
    package var missingOfLimits: [String] {
        Limit.allCases.filter { limits[$0] == nil }.map { "limit \($0)" }
            + ClientCount.allCases.filter { clients[$0, default: 0] == 0 }.map(\.rawValue)
    }

    /// The paths that runs with long strings never took.
    package var missingOfStrings: [String] {
        let faults = [
            ("shard moved", moves), ("shard split", splits), ("snapshot installed", snapshots),
            ("full disk", roomRefusals),
        ]
        return StringCount.allCases.filter { strings[$0, default: 0] == 0 }.map(\.rawValue)
            + faults.filter { $0.1 == 0 }.map(\.0)
    }

    /// The expected events that never happened in runs with two sites.
    package var missingOfSites: [String] { SiteCount.allCases.filter { sites[$0, default: 0] == 0 }.map(\.rawValue) }

    /// The number of runs with Redis sessions whose history had too many orders to judge.
    package var undecided: Int { sessions[.undecided, default: 0] }

    /// The expected events that never happened in runs with eviction.
    package var missingOfEviction: [String] {
        EvictionCount.allCases.filter { eviction[$0, default: 0] == 0 }.map(\.rawValue)
    }

    /// The expected events that never happened in the `applications` workload.
    ///
    /// `.acrossGroups` is expected only if the faults can create several data groups.
    package func missingOfApplications(with faults: SimulationOptions.Faults) -> [String] {
        ApplicationCount.allCases.filter { $0 != .acrossGroups || !faults.isDisjoint(with: [.moves, .placement]) }
            .filter { applications[$0, default: 0] == 0 }.map(\.rawValue)
    }

    /// The events of transactions across groups that never occurred.
    package func missingOfRounds(with faults: SimulationOptions.Faults) -> [String] {
        RoundCount.allCases.filter { $0 != .coordinatorMoved || faults.contains(.moves) }
            .filter { $0 != .rowsCompared || faults.isDisjoint(with: .disk) }
            .filter { rounds[$0, default: 0] == 0 }.map(\.rawValue)
    }

    /// The faults that were enabled but never occurred, and so were not tested.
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
        need(.placement, scans, "scan")
        for kind in PlacementCount.allCases { need(.placement, placement[kind] ?? 0, kind.rawValue) }
        if elections == 0 { names.append("election") }
        if flushes == 0 { names.append("flush") }
        if logCuts == 0 { names.append("log cut") }
        if transactions == 0 { names.append("transaction") }
        if sessionWrites == 0 { names.append("write in a session") }
        if faults.contains(.crash), sessionRetries == 0 { names.append("retry in a session") }
        if ok == 0 { names.append("successful operation") }
        return names
    }

    /// The totals as text, with one counter per line.
    package var table: String {
        [
            ("runs", runs), ("operations ok", ok), ("refused", refused), ("unknown", unknown),
            ("transactions", transactions),
            ("writes in sessions", sessionWrites), ("retries in sessions", sessionRetries),
            ("keys found expired", expired),
            ("elections", elections),
            ("reads by lease", leaseReads), ("reads at followers", followerReads),
            ("reads past slow entries", readsPastSlowEntries),
            ("lags", lags), ("crashes", crashes), ("pauses", pauses), ("cuts", cuts),
            ("one-way cuts", oneWayCuts),
            ("jobs on loops", loopJobs), ("blocks read inline", inlineReads),
            ("clock changes", clockChanges),
            ("slow disks", slowDisks),
            ("wipes", wipes), ("member changes", memberChanges), ("member changes done", memberChangesDone),
            ("groups added", groupsAdded), ("shards moved", moves), ("moves given up", movesGivenUp), ("scans", scans),
            ("shards split", splits),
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
            + rows(placement) + rows(collections) + rows(applications) + rows(rounds) + rows(changes) + rows(eviction)
            + rows(etcd) + rows(sessions) + rows(strings) + rows(sites) + rows(clients) + limitRows
    }

    private var limitRows: String {
        limits.isEmpty ? "" : Limit.allCases.map { "\nruns that met \($0): \(limits[$0, default: 0])" }.joined()
    }

    private func rows<Event: CaseIterable & RawRepresentable<String>>(_ counts: [Event: Int]) -> String {
        counts.isEmpty ? "" : Event.allCases.map { "\n\($0.rawValue): \(counts[$0] ?? 0)" }.joined()
    }
}

extension SimulationTotals {
    /// The totals of one finished run.
    init(_ cluster: SimulatedCluster, _ faults: FaultDriver, _ workload: Workload, _ invariants: Invariants) {
        self = faults.allTotals
        add(workload.totals)
        runs = 1
        addCounts(of: cluster, invariants)
    }

    /// Takes the counts of the network, the disks and the nodes of one run.
    mutating func addCounts(of cluster: SimulatedCluster, _ invariants: Invariants) {
        elections = invariants.elections
        tornTails = cluster.tornTails
        applied = invariants.appliedCount
        let network = cluster.network.totals
        cuts = network.cut
        delivered = network.delivered
        dropped = network.dropped
        duplicated = network.duplicated
        reordered = network.reordered
        damaged = network.damaged
        for host in cluster.hosts {
            let disk = host.disk.statistics
            writeErrors += disk.errorsInjected - disk.syncErrors - disk.readErrors
            syncErrors += disk.syncErrors
            readErrors += disk.readErrors
            roomRefusals += disk.roomRefusals
            bitsFlipped += disk.bitsFlipped
            tornSectors += host.disk.statistics.sectorsTorn
            lostSectors += host.disk.statistics.sectorsDropped
            lostNames += host.disk.statistics.namesLost
            if let storage = host.node?.storageCounters {
                flushes += Int(storage.flushes)
                logCuts += Int(storage.logCuts)
                snapshots += Int(storage.snapshotsInstalled)
                leaseReads += host.node?.leaseReads ?? 0
                readsPastSlowEntries += host.node?.readsPastSlowEntries ?? 0
                followerReads += host.node?.readsAtFollowers ?? 0
                loopJobs += host.node?.loopJobs ?? 0
                inlineReads += host.node?.inlineReads ?? 0
                stepsAway += host.node?.stepsAway ?? 0
                rebuilds += host.node?.rebuilds ?? 0
            }
        }
    }
}
