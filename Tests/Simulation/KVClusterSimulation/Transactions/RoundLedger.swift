import KVBase
import KVCollections
import KVRaft
import KVReplication
import KVRequests
import KVShard
import KVStorage

/// Derives each round's locks and outcome from the committed logs, and checks the nodes against them.
///
/// It learns the entries from the network. If a group commits an entry without sending it, the checks end.
// SENDABLE: the simulator runs in one thread.
final class RoundLedger: @unchecked Sendable {
    private struct Lock {
        var round = RoundID()
        var isHeld = false
        var slots: Set<Slot> = []
        /// The rows of `slots`, if they have been read since the last lock.
        var rows: [[UInt8]]?
    }

    /// Reading a tablet is slow, so the rows are compared in only one of this many rounds.
    private static let roundsPerComparison: UInt64 = 8

    /// Called with the host that is the first to apply a step.
    var onStep: (SimulatedCluster.Host) -> Void = { _ in }
    var isEnabled = true
    private(set) var violation: SimulationViolation?
    private(set) var counts: [RoundCount: Int] = [:]
    /// All logged steps, each with a slot of its shard.
    private(set) var steps: [(command: RoundCommand, slot: Slot)] = []
    private let readsRows: Bool
    private var entries = SentEntries()
    private var locks: [ShardID: Lock] = [:]
    private var decisions: [RoundID: [RoundCommand.Share]] = [:]
    /// The newest round that can no longer commit.
    private var closed = RoundID()
    private var decidingGroup: GroupID?

    /// Pass false for `readsRows` if disk faults are injected, so that they hit the nodes' reads and not the ledger's.
    init(readsRows: Bool) { self.readsRows = readsRows }

    func count(_ event: RoundCount) { counts[event, default: 0] += 1 }

    func sent(in group: GroupID, _ sent: [Entry]) { entries.sent(in: group, sent) }

    func applied(_ entry: AppliedEntry, by replica: GroupReplica, on host: SimulatedCluster.Host) {
        let group = replica.id
        guard isEnabled, violation == nil, entries.isNew(entry, in: group) else { return }
        guard let payload = entries.take(entry, in: group) else {
            isEnabled = false
            return
        }
        let stepCount = steps.count
        do {
            try payload.withUnsafeBytes { try follow($0, at: entry.index, replica) }
        } catch {
            let found = error as? SimulationViolation ?? SimulationViolation("replicas can be read", "\(error)")
            violation = SimulationViolation(found.invariant, "entry \(entry.index) of group \(group): \(found.details)")
        }
        if steps.count > stepCount { onStep(host) }
    }

    private func follow(_ payload: UnsafeRawBufferPointer, at index: LogIndex, _ replica: GroupReplica) throws {
        var (reader, touched) = (EntryReader(payload), Set<ShardID>())
        while let logged = try reader.next() {
            let (shard, bytes) = (logged.shard, logged.request(in: payload))
            guard
                replica.tablets.contains(where: { $0.shard == shard && $0.presentEpoch == logged.epoch && !$0.isFrozen }
                )
            else { continue }
            touched.insert(shard)
            let request = try Request(bytes, from: .logged)
            if case .shardOrder(.split(let split, _)) = request.body, locks[split.upper] == nil {
                locks[split.upper] = Lock(round: locks[shard]?.round ?? RoundID())
            } else if let command = RoundCommand(request: bytes) {
                steps.append((command, request.slot))
                try follow(command, in: shard, of: replica)
            } else if let lock = locks[shard], lock.isHeld, request.operation != .shardOrder {
                let scope = request.operation.lockScope
                try RoundInvariant.writesAvoidLocks.require(
                    scope == .nothing || (scope == .slot && !lock.slots.contains(request.slot)),
                    "\(request.operation) in slot \(request.slot), which round \(lock.round) holds"
                )
            }
        }
        for hosted in replica.tablets where touched.contains(hosted.shard) && hosted.tablet.mark.appliedIndex == index {
            try compare(hosted)
        }
    }

    // MARK: Steps

    private func follow(_ command: RoundCommand, in shard: ShardID, of replica: GroupReplica) throws {
        let round = command.round
        switch command.step {
        case .begin: closed = try readClosedRound(of: replica) ?? closed
        case .fetch, .part: break
        case .lock(let slots, _): lock(slots, in: shard, for: round)
        case .decide(let shares): try decide(round, shares, in: replica.id)
        case .finish(let writes): try finish(round, writes, in: shard)
        case .resolve(let asking):
            closed = max(closed, round)
            if holds(round, asking), writes(of: round, in: asking) != nil { count(.resolved) }
        }
    }

    private func holds(_ round: RoundID, _ shard: ShardID) -> Bool {
        locks[shard].map { $0.isHeld && $0.round == round } ?? false
    }

    private func writes(of round: RoundID, in shard: ShardID) -> WriteSet? {
        decisions[round]?.first { $0.shard == shard }?.writes
    }

    private func lock(_ slots: [Slot], in shard: ShardID, for round: RoundID) {
        let last = locks[shard] ?? Lock()
        if holds(round, shard) {
            count(.furtherLock)
        } else if round <= last.round {
            return count(.lateLock)
        } else if last.isHeld {
            return
        }
        locks[shard] = Lock(round: round, isHeld: true, slots: last.slots.union(slots))
    }

    private func decide(_ round: RoundID, _ shares: [RoundCommand.Share], in group: GroupID) throws {
        guard round > closed, round.generation == closed.generation else { return count(.lateDecision) }
        (closed, decisions[round]) = (round, shares)
        count(.committed)
        if exchange(&decidingGroup, with: group) ?? group != group { count(.coordinatorMoved) }
        for shard in shares.map(\.shard) {
            try RoundInvariant.storedOnce.require(
                holds(round, shard),
                "\(round) commits without holding shard \(shard)"
            )
        }
    }

    private func finish(_ round: RoundID, _ given: WriteSet?, in shard: ShardID) throws {
        let (last, decided) = (locks[shard] ?? Lock(), writes(of: round, in: shard))
        try RoundInvariant.storedOnce.require(
            given == decided || (given == nil && !holds(round, shard)),
            "\(round) finishes shard \(shard) with \(given as Any), but has committed \(decided as Any)"
        )
        guard last.isHeld ? last.round == round : last.round < round else { return }
        let slots = try given?.requests.withUnsafeBytes {
            $0.isEmpty ? [] : try Request.requests(ofTransaction: $0).map(\.slot)
        }
        try RoundInvariant.ownLocks.require(last.slots.isSuperset(of: slots ?? []), "\(round) in shard \(shard)")
        if last.isHeld, decisions[round] == nil { count(.aborted) }
        if given?.partCount ?? 0 > 0 { count(.parted) }
        locks[shard] = Lock(round: round)
    }

    // MARK: Tablets

    /// The log does not show which generation `begin` has chosen, so read the row that the entry has just written.
    private func readClosedRound(of replica: GroupReplica) throws -> RoundID? {
        let reader = replica.tablets.first.map { ShardReader(shard: $0.shard, store: $0.tablet) }
        return try reader?.copyOfRow(RoundRows.closedRound)?.withUnsafeBytes { try RoundRows.decode($0).round }
    }

    private func compare(_ hosted: HostedTablet) throws {
        let lock = locks[hosted.shard] ?? Lock()
        try RoundInvariant.locksFollowLog.require(
            hosted.tablet.mark.flags.contains(.locked) == lock.isHeld,
            "shard \(hosted.shard) should be \(lock.isHeld ? "held by" : "free after") round \(lock.round)"
        )
        // Ignore a failed read, which happens while the host is losing power.
        guard readsRows, lock.isHeld, (lock.round.counter / 2).isMultiple(of: Self.roundsPerComparison),
            let rows = try? Self.rows(of: lock.slots, in: hosted.tablet)
        else { return }
        locks[hosted.shard]?.rows = rows
        guard let earlier = lock.rows else { return }
        count(.rowsCompared)
        try RoundInvariant.lockedRowsStay.require(rows == earlier, "\(Set(rows).symmetricDifference(earlier))")
    }

    private static func rows(of slots: Set<Slot>, in store: some RowStore) throws -> [[UInt8]] {
        var (cursor, rows) = (try store.makeCursor(at: nil), [[UInt8]]())
        try cursor.seek(to: [TabletRows.userPrefix])
        while cursor.isValid, cursor.key[0] < CollectionFormat.end {
            let slot =
                PageKey(rowKey: cursor.key)?.slot ?? Slot(key: UnsafeRawBufferPointer(rebasing: cursor.key[1...]))
            if slots.contains(slot) { rows.append(Array(cursor.key) + cursor.value) }
            try cursor.next()
        }
        return rows
    }
}
