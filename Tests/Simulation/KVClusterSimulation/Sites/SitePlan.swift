import KVBase
import KVNodeCore
import KVSimulation

/// The choices that a seed makes for a run with two sites.
struct SitePlan {
    enum Loss {
        case mainSite
        /// All voters of some group but one.
        case majority
    }

    /// The moment at which the lost nodes come back with their data.
    enum Return {
        case never, duringRecovery, afterRecovery
    }

    /// The disks with which the lost main site runs for a while, before the operator stops it for good.
    enum Relapse {
        case olderImages, emptyDisks
    }

    let mainNodes: [NodeID]
    let standbyNodes: [NodeID]
    let roundTrip: Duration
    /// Whether a period of faults comes first, after which the standby must catch up.
    let hasStorm: Bool
    /// Whether the standby first misses more entries than the log keeps.
    let outrunsLog: Bool
    let switchesSites: Bool
    /// Whether a loss during the switch strikes the former main site instead of the new one.
    let losesOldSite: Bool
    /// Whether the faults of `FaultDriver` and `SiteFaults` go on until the loss; the groups' paces always differ.
    let hasFaultsUntilLoss: Bool
    let loss: Loss
    /// Whether the lost nodes keep running.
    let isCutOff: Bool
    let oldNodesReturn: Return
    /// Whether the lost hosts finally join the recovered cluster as its standby.
    let rebuildsStandby: Bool
    /// A host that the operator adds to the main site, and may remove again.
    let furtherNode: NodeID?
    /// A host that takes the place of a standby node shortly before the loss.
    let standbySuccessor: NodeID?
    let relapse: Relapse?
    /// Whether the recovery keeps the standby's writes after the common cut.
    let keepsLaterWrites: Bool
    let takesBackups: Bool
    let options: SimulationOptions
    private let shards: (count: Int, perGroup: Int)
    /// Whether the log is so short that an absence of a few seconds needs a snapshot.
    private let hasShortLog: Bool

    init(seed: UInt64, _ given: SimulationOptions) {
        let choice = SeededRandomness(seed: ~seed)
        let (mainCount, standbyCount) = (
            choice.chance(0.9) ? 3 : 4 + choice.below(2), [1, 1, 2, 2, 2, 3][choice.below(6)]
        )
        mainNodes = (1...mainCount).map { NodeID(UInt64($0)) }
        standbyNodes = (1...standbyCount).map { NodeID(UInt64(mainCount + $0)) }
        roundTrip = .milliseconds([4, 30, 80][choice.below(3)])
        shards = [(4, 2), (4, 2), (6, 2), (3, 1)][choice.below(4)]
        hasShortLog = choice.chance(0.5)
        hasStorm = choice.chance(0.25)
        switchesSites = choice.chance(standbyCount == 3 ? 0.4 : 0.05)
        hasFaultsUntilLoss = choice.chance(0.6)
        loss = choice.chance(0.8) ? .mainSite : .majority
        isCutOff = choice.chance(0.3)
        oldNodesReturn = [.never, .never, .never, .duringRecovery, .afterRecovery, .afterRecovery][choice.below(6)]
        rebuildsStandby = choice.chance(0.1)
        var options = given
        (options.nodes, options.spareNodes) = (mainCount, standbyCount)
        // The recovery point is a time, so clocks only have fixed offsets.
        options.faults = SimulationOptions.Faults.standard.subtracting(.clock).union(.placement)
        options.faultPauseNanosecondsMax = [1, 3][choice.below(2)] * 1_000_000_000
        if choice.chance(0.1) { options.faults.insert(.diskFull) }
        options.usesLoops = given.usesLoops || choice.chance(0.15)
        outrunsLog = choice.chance(0.3) && hasShortLog
        let staysLost = loss == .mainSite && oldNodesReturn == .never && !switchesSites
        furtherNode = choice.chance(0.5) && staysLost ? NodeID(UInt64(mainCount + standbyCount + 1)) : nil
        let relapse: Relapse? = [.olderImages, .emptyDisks, nil, nil][choice.below(4)]
        self.relapse = staysLost && !isCutOff && furtherNode == nil ? relapse : nil
        keepsLaterWrites = choice.chance(0.15)
        takesBackups = choice.chance(0.15)
        losesOldSite = choice.chance(0.5) && switchesSites && !hasStorm
        if furtherNode != nil { options.spareNodes += 1 }
        let keepsSites = loss == .mainSite && oldNodesReturn != .duringRecovery && !switchesSites && self.relapse == nil
        standbySuccessor = choice.chance(0.3) && keepsSites ? NodeID(UInt64(mainCount + options.spareNodes + 1)) : nil
        if standbySuccessor != nil { options.spareNodes += 1 }
        self.options = options
    }

    /// The hosts in the standby's zone, whether they are members or not.
    var standbyHosts: [NodeID] { standbyNodes + [standbySuccessor].compactMap(\.self) }

    func configure(_ settings: inout NodeSettings) {
        if standbyHosts.contains(settings.node) { settings.zone = ScriptedCluster.standbyZone }
        (settings.shardCount, settings.placement.shardsPerGroup) = shards
        settings.placement.divide = .auto
        // Ticks and heartbeats would otherwise take most of a seed's time.
        (settings.group.tickNanoseconds, settings.group.electionTicks) = (30_000_000, 12)
        settings.group.heartbeatTicks = 4
        settings.placement.restAfterMoveNanoseconds = 1_000_000_000
        if hasShortLog {
            (settings.logSegmentBytes, settings.group.retainedLogBytes) = (2 << 10, 1 << 10)
            settings.tablet.memtableBytes = 2 << 10
        } else {
            (settings.group.retainedLogBytes, settings.tablet.memtableBytes) = (1 << 20, 32 << 10)
        }
    }
}
