import KVBase
import KVNodeCore
import KVRedisCommands
import KVReplication
import KVRequests
import KVService
import KVShard
import KVSimulation

/// What a seed chooses for a run with Redis sessions: the cluster's shape, its faults, its limits and its keys.
///
/// Each limit is shrunk in only some of the seeds, so that every combination of rare paths occurs in some run.
struct SessionPlan: Sendable {
    private let seed: UInt64
    /// Whether the clients use only strings and counters of one group, so that their writes bypass the leader executor.
    let usesPlainKeys: Bool
    /// Whether the shards are in three groups before the clients start.
    let isDivided: Bool
    let movesShards: Bool
    let splitsShards: Bool
    let hasFaults: Bool
    /// Whether the keys are often compacted into tables, so that requests must read the disk.
    let compacts: Bool
    /// Whether the nodes send no sequences, and the clients send many batches of reads that run late.
    let delaysReads: Bool
    /// Whether the connections are on an event loop other than the node's home scheduler.
    let hasOwnLoop: Bool
    /// The number of elements above which a collection is spread over pages; nil for the default.
    let packedElementsMax: Int?
    let keys: SessionKeys
    /// The size of long strings' pages; nil unless the run concentrates on such strings.
    let pageSize: StringPageSize?
    let focus: LimitFocus?
    let limits: LimitPlan
    /// The key that clients set to expire within the run, if any.
    let expiringKey: Int?

    init(seed: UInt64, _ options: SimulationOptions) {
        let random = SeededRandomness(seed: ~seed)
        let focus = options.limits ? LimitFocus(seed: seed) : nil
        let hasLongStrings =
            options.strings || focus.map { $0.needsLongStrings || $0.keyKind == nil && random.chance(0.4) } == true
        self.focus = focus
        self.seed = random.next()
        pageSize = hasLongStrings ? StringPageSize(shift: random.chance(0.85) || options.limits ? 4 : 6) : nil
        usesPlainKeys = !hasLongStrings && focus?.favourite == nil && random.chance(0.15)
        isDivided = !usesPlainKeys && random.chance(0.35) || focus?.needsGroups == true
        movesShards = random.chance(isDivided ? 0.35 : 0.12) || focus?.limit == .parkedRequests
        splitsShards = !usesPlainKeys && random.chance(0.2)
        // A fault excuses most refusals.
        hasFaults = random.chance(options.limits ? 0.2 : 0.7)
        let delaysReads = !options.limits && !hasLongStrings && seed.isMultiple(of: 10)
        self.delaysReads = delaysReads
        compacts = random.chance(0.4) || delaysReads
        hasOwnLoop = random.chance(0.5)
        packedElementsMax = random.chance(0.6) ? 1 + random.below(4) : nil
        let usualKinds = usesPlainKeys ? [.string, .counter] : [.string, .set] + SessionKeys.Kind.allCases
        let kinds = focus?.keyKind.map { [$0] } ?? usualKinds
        keys = SessionKeys(
            random,
            kinds: hasLongStrings ? Array(repeating: .string, count: 7) + [.hash] : kinds,
            databaseCount: !usesPlainKeys && random.chance(0.3) ? 2 : 1
        )
        expiringKey = options.limits && random.chance(0.4) ? 0 : nil
        limits = focus.map { LimitPlan(random, focus: $0.limit, hasLongStrings: hasLongStrings) } ?? LimitPlan()
    }

    /// Whether the seed may shrink any limit of the table; the clients are then more demanding.
    var shrinksLimits: Bool { focus != nil }

    /// Whether nothing interrupts the nodes, so that each node can remove its own uploads.
    var isCalm: Bool { !hasFaults && !movesShards && !splitsShards && !shrinksLimits }

    /// Replaces the usual clients, and adds this plan's faults.
    func options(from given: SimulationOptions) -> SimulationOptions {
        var options = given
        (options.sessionPlan, options.clients, options.expiringClients) = (self, 0, 0)
        if !hasFaults { options.faults = [] }
        if movesShards { options.faults.insert(.moves) }
        options.splits = splitsShards
        options.usesLoops = seed.isMultiple(of: 5)
        if shrinksLimits {
            // These faults last for the whole run, so they would excuse every refusal.
            options.faults.subtract([.loss, .duplication, .reordering, .damage, .clock])
            options.faultPauseNanosecondsMax = 3_000_000_000
            options.readsAtFollowers = !seed.isMultiple(of: 2) && focus?.limit != .linkReplyBytes
        }
        guard pageSize != nil else { return options }
        if hasFaults, seed.isMultiple(of: 3) { options.faults.insert(.diskFull) }
        // If only leaders serve reads, a connection often outlives the snapshot from which it reads.
        if seed.isMultiple(of: 2) { options.readsAtFollowers = false }
        return options
    }

    func shrink(_ settings: inout NodeSettings) {
        let random = SeededRandomness(seed: seed)
        func size(_ bytes: Int...) -> Int { bytes[random.below(bytes.count)] }
        if !isDivided, !movesShards, random.chance(0.3) {
            (settings.placement.replicas, settings.placement.divide) = (.three, .never)
        }
        settings.relaysMessages = true
        settings.checkedBytesPerSecond = 0
        settings.logSegmentBytes = 128 << 10
        settings.group.entryBytesMax = size(200, 2 << 10, 64 << 10)
        settings.group.snapshotChunkBytes = 16 << 10
        settings.group.retainedLogBytes = UInt64(size(48 << 10, 1 << 20))
        settings.tablet.memtableBytes = size(8 << 10, 32 << 10, 128 << 10)
        settings.tablet.isCompressed = random.chance(0.1)
        settings.blockCacheBytes = size(0, 0, 256 << 10)
        if random.chance(0.6) {
            settings.group.atomicLimits.entryBytesMax = size(100, 300, 2_000)
            settings.group.atomicLimits.partBytes = size(500, 4_000)
        }
        if !shrinksLimits, random.chance(0.25) { settings.group.atomicLimits.bytesMax = size(2 << 10, 8 << 10) }
        if !shrinksLimits, random.chance(0.15) { settings.group.atomicLimits.readBytesMax = size(4 << 10, 32 << 10) }
        if !shrinksLimits, random.chance(0.2) { settings.group.atomicLimits.working.bytesMax = size(8 << 10, 64 << 10) }
        if shrinksLimits { settings.group.slowEntryNanoseconds = 0 }
        // An entry must hold one part of a large write.
        for bytes in [Limit.entryRowBytes, .entryPageBytes].compactMap({ limits.values[$0] }) {
            settings.group.atomicLimits.partBytes = min(settings.group.atomicLimits.partBytes, bytes / 2)
        }
        if random.chance(0.7) { settings.replyBytesMax = size(8 << 10, 24 << 10, 64 << 10, 16 << 20) }
        if random.chance(0.15) { settings.group.readBytesMax = 1 << 10 }
        if random.chance(0.15) { settings.group.applyBytesMax = 200 }
        if delaysReads { (settings.blockCacheBytes, settings.replyBytesMax) = (0, 8 << 10) }
        guard let pageSize else { return }
        settings.tablet.homeWorkBytesMax = 1 << 10
        settings.limits = RequestLimits(pageSize: pageSize)
    }

    func shrink(_ settings: inout RESPSettings) {
        settings.sendsSequences = !delaysReads
        // The clients' pipelines are short.
        if !seed.isMultiple(of: 3) { settings.pipelineWaitsMax = 2 }
        // Their commands have few keys, so these would never wait for a turn.
        if seed.isMultiple(of: 2) { settings.slicedKeysMax = 1 }
        guard !shrinksLimits else { return }
        let random = SeededRandomness(seed: ~seed)
        if random.chance(0.15) { (settings.queuedBytesMax, settings.argumentBytesMax) = (12 << 10, 12 << 10) }
        if random.chance(0.15) { settings.scripts.replyBytesMax = 8 << 10 }
        if random.chance(0.5) { settings.unreadBytesMax = 1 << (10 + random.below(5)) }
        if random.chance(0.2) { settings.requestsInFlightMax = 2 + random.below(8) }
        if random.chance(0.2) { settings.batchRequestsMax = 1 + random.below(4) }
        if random.chance(0.2) { settings.turnOutputBytesMax = 256 }
    }
}
