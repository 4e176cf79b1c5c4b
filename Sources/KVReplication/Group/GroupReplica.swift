import DequeModule
package import KVBase
import KVEnvironment
package import KVRaft
import KVService

/// One group's replica on this node: drives the consensus core and does what it decides.
///
/// A turn of the home scheduler goes:
/// 1. Requests, messages and finished log writes arrive and are only taken down.
/// 2. At the end of the turn, writes that came together are proposed as one entry, unless enough of the log's own writes are under
///    way: then they wait and grow, so that batches adapt to the load without a timer.
/// 3. Reads that came together share one round.
/// 4. The core's effects are carried out: messages that may go at once go to the outbox, entries and hard state to the log, and
///    messages that must not overtake their sync wait for it.
/// 5. What is committed and durable here is applied in order, and whoever waits for it is answered.
///
/// SENDABLE: touched on the home scheduler only; jobs elsewhere carry what they need and come back to it.
package final class GroupReplica: @unchecked Sendable {
    /// The group.
    package let id: GroupID
    /// This replica in it.
    package let replica: ReplicaID
    let host: GroupHost
    let settings: GroupSettings
    let machine: any GroupStateMachine
    let store: GroupStore
    let openTablet: TabletOpener
    weak var observer: (any GroupObserver)?

    var core: RaftCore
    var effects = Effects()
    var membership: GroupMembership
    /// On which nodes replicas live that this one hears from and that its configuration does not name yet.
    private var strangers: [ReplicaID: NodeID] = [:]
    private static let strangersMax = 64
    var proposals: Proposals
    var reads = PendingReads()
    var barriers = Barriers()
    var entryClock = EntryClock()
    /// Which time the next entry carries.
    var logClock = LogClock()
    /// How far its log's time is ahead of real time, in milliseconds; 0 if it is hardly so.
    package internal(set) var millisecondsAhead: UInt64 = 0
    var applyQueue: Deque<Entry> = []
    /// Whether a snapshot is being put in place.
    var isInstalling = false
    /// Whether an entry waits for blocks from the disk.
    var isApplyBlocked = false
    /// How often applying waited for the disk, or began anew: what came before does not count.
    var applyBlocks: UInt64 = 0
    /// The commit that the log was last told to write by itself; it may be on its way.
    var loggedCommit: LogIndex = 0
    /// To whose node this leader last handed over, without it having taken over; nil where it did, or there was none.
    var lastSuccessor: NodeID?
    /// How often in a row the read failed that applying waits for.
    var readFailures = 0
    /// Who waits for the entry that is being applied.
    var applyingOrigins: [Origin]?
    /// Their requests, by the same places.
    var applyingItems: [RequestBatch.Item] = []
    /// The order about a shard that the entry being applied consists of; nil where it has requests.
    var orderAtHand: ShardOrderEntry?
    /// Whether a shard's tablet is being made of another group's.
    var isAdopting = false
    /// Why a shard that comes to the group cannot be taken over yet; nil where nothing is wrong.
    package var adoptionProblem: String?
    /// Since when the order at hand to take a shard over waits for this node's replica of the former group; 0 where none does.
    var adoptWaitsSince: UInt64 = 0
    /// Since when an order to let a shard's data go waits.
    var releaseWaits: [ShardID: UInt64] = [:]
    /// Where the last order about each shard stands, as far as it was applied since the start or a snapshot.
    var ordered: [ShardID: LogIndex] = [:]
    /// The highest index at which a majority is known to hold what this replica holds.
    package internal(set) var verifiedIndex: LogIndex = 0
    var logWritesInFlight = 0
    /// The commit index at the last tick.
    var commitAtLastTick: LogIndex = 0
    /// For how many ticks it did not change.
    var ticksAtRest = 0
    /// For how many ticks it did not although this leader has entries that wait for it.
    var ticksStalled = 0
    /// How many of the ticks that the node takes next the core has taken already.
    var ticksAhead = 0
    /// Since when no write of the log has ended although some are under way.
    var logWaitsSince: UInt64 = 0
    /// When leadership was last given away since the own disk is slow.
    var steppedAwayAt: UInt64 = 0
    /// How often that was.
    package internal(set) var stepsAway: UInt64 = 0
    /// Whether the manifest is being told of a new cut.
    var isCutting = false
    /// Through where the manifest says that tablets hold everything.
    var durableCut = LogCut()
    /// The entries on the disk that are still in memory, by the writes that brought them there.
    var inMemory: Deque<(last: LogIndex, bytes: Int)> = []
    var inMemoryBytes = 0
    /// As leader: replicas whose node has a full disk, as they said last.
    var fullReplicas: Set<ReplicaID> = []
    /// Whether the last write was not taken.
    private var isRefusingWrite = false
    /// Whether no write but removals is taken, since a disk has no room: this node's, or those of too many others.
    var isStorageFull = false
    /// Whether it is this node's.
    package internal(set) var isOwnDiskFull = false
    /// As follower: whether the leader takes nothing but removals: then only so many other writes can still come.
    var leaderRefusesWrites = false
    /// Whether nothing is proposed, since memtables wait for their flush.
    package internal(set) var isStorageBehind = false
    /// Whether a tablet can record no more tables until the node is started anew.
    var isStorageReadOnly = false
    var isSweeping = false
    /// Where the newest command to the controller of the node's own accord stands.
    var ownControl: (term: Term, index: LogIndex) = (0, 0)
    var sweptShards = 0
    /// The last piece had many expired keys: the same shard is next.
    var sweepFoundMany = false
    var sweepers: [ShardID: Sweeper] = [:]
    /// The newest write that is durable here.
    private var durableTicket: UInt64 = 0
    private var held: Deque<(ticket: UInt64, messages: [Message])> = []
    /// Why the group stopped for good; nil while it works.
    package internal(set) var stopReason: String?
    /// Whether the replicas hold the same.
    var health = ReplicaHealth()
    /// Which of them could take over now.
    var standings: ReplicaStandings
    /// Why this replica's state is void and is fetched anew; nil while it is well.
    package internal(set) var quarantine: String?
    var ticksInQuarantine = 0
    /// How often a snapshot took the place of a state that was void.
    package internal(set) var rebuilds: UInt64 = 0
    var known = KnownRole()
    var quickElection: (any ScheduledJob)?
    /// Whether an entry that only logs the time is on its way.
    var isTimeProposed = false
    /// Where that entry stands.
    var timeIndex: LogIndex = 0
    var readsForTime: [ReadForTime] = []

    /// The part that the observer last heard of.
    struct KnownRole: Equatable {
        var role = Role.follower
        var term: Term = 0
        var leader: ReplicaID?
    }

    /// A replica that goes on from what the log and the tablets hold.
    package init(
        _ id: GroupID,
        replica: ReplicaID,
        host: GroupHost,
        settings: GroupSettings,
        machine: any GroupStateMachine,
        core: RaftCore,
        membership: GroupMembership,
        store: GroupStore,
        openTablet: @escaping TabletOpener,
        observer: any GroupObserver
    ) {
        self.id = id
        self.replica = replica
        self.host = host
        self.settings = settings
        self.machine = machine
        self.core = core
        self.membership = membership
        self.store = store
        durableCut = LogCut(index: store.state.cutIndex, term: store.state.cutTerm)
        self.openTablet = openTablet
        self.observer = observer
        proposals = Proposals(entryBytesMax: settings.entryBytesMax)
        standings = ReplicaStandings(silenceNanoseconds: settings.silenceNanoseconds)
    }

    /// Whether this replica leads.
    package var isLeader: Bool { core.role == .leader && stopReason == nil }

    /// The node that leads, where known.
    package var leaderNode: NodeID? {
        leaderSinceStop?.node ?? core.leader.flatMap { membership.node(of: $0) ?? strangers[$0] }
    }

    /// Of a replica that stopped: who leads, as far as it still hears, so that its node can send requests on.
    private var leaderSinceStop: (term: Term, node: NodeID)?

    // MARK: Inputs

    /// Time passes: to be called every `tickNanoseconds`, or for several ticks at once, as `host.pace` has it.
    package func tick(_ count: Int) {
        guard stopReason == nil else { return }
        noteRest(count)
        if settings.leases { core.now = host.clock.monotonicNanoseconds }
        for _ in ticksAhead..<max(ticksAhead, count) { core.tick() }
        ticksAhead = 0
        let now = host.clock.monotonicNanoseconds
        noteShift()
        noteStorage()
        judgeOwnState()
        tickQuarantine()
        leaveLeadershipToFitterNode(now)
        proposals.expire(at: now, unproposed: isStorageFull ? diskFullError : nil)
        reads.expire(at: now)
        expireReadsForTime(at: now)
        barriers.expire(at: now, ServiceError(.timeout, "group \(id) did not confirm the read in time; try again"))
        host.turnEnd.ask()
    }

    /// A message from another replica arrived.
    package func receive(_ message: Message, from node: NodeID) {
        guard message.to == replica else { return }
        guard stopReason == nil else {
            let isLeaders = message.payload.kind == .heartbeat || message.payload.kind == .append
            if isLeaders, message.term >= leaderSinceStop?.term ?? core.term { leaderSinceStop = (message.term, node) }
            return
        }
        // One whose joining is not applied here yet: it is to be answered.
        if membership.node(of: message.from) == nil, strangers.count < Self.strangersMax {
            strangers[message.from] = node
        }
        var hasEntries = false
        if case .append(let append) = message.payload {
            guard admits(append.entries) else { return }
            hasEntries = !append.entries.isEmpty
        }
        catchUp()
        // A message that the core refuses is a stray one: the peer's own time-outs repair what it meant to do.
        do {
            try core.step(message)
            readHealth(message)
        } catch .logLost(let last, let needed) {
            noticeLostLog(last: last, needed: needed)
        } catch .committedElsewise(let index) {
            stop(
                "node \(node) leads it with another entry \(index) than the one that is committed here: most of its replicas lost what they had"
                    + " acknowledged, as by older copies of their files. This data directory may hold the only copy of writes: keep it, see 'A replica"
                    + " knows more than its leader' in docs/operations/members.md"
            )
        } catch {
            strayMessages += 1
        }
        if hasEntries { noteLoggedTime() }
        host.turnEnd.ask()
    }

    /// Whether the entries are intact and fit on the disk.
    ///
    /// Otherwise their append counts as lost: the leader sends it again, and meanwhile this replica can still vote.
    private func admits(_ entries: [Entry]) -> Bool {
        for entry in entries where !entry.holdsChecksum(group: id) {
            damagedEntriesReceived += 1
            return false
        }
        guard host.log.isDiskFull, entries.contains(where: { $0.kind == .commands }) else { return true }
        return !host.log.takesNoEntries(entries.reduce(0) { $0 + $1.size }, areOrdinary: !leaderRefusesWrites)
    }

    /// How many appends were dropped because an entry failed its checksum.
    package private(set) var damagedEntriesReceived: UInt64 = 0
    /// How many messages the core refused.
    package private(set) var strayMessages: UInt64 = 0
    /// In how many ticks nothing was proposed because storage is behind.
    package private(set) var stalledTicks: UInt64 = 0
    /// How many reads were served by lease.
    package private(set) var leaseReads: UInt64 = 0
    /// How many elections this replica began.
    package internal(set) var electionsBegun: UInt64 = 0
    /// How often it heard of another leader than before.
    package internal(set) var leaderChanges: UInt64 = 0
    /// The leader that it last heard of.
    var lastLeader: ReplicaID?

    /// The connection to the leader was closed by its end: its process is gone or stopping.
    ///
    /// The group elects without waiting for the time-out: each follower asks after a short random while.
    package func leaderConnectionClosed(_ node: NodeID) {
        guard stopReason == nil, let peer = membership.replica(on: node) else { return }
        catchUp()
        guard core.leaderConnectionClosed(peer) else { return }
        let least: UInt64 = 2_000_000
        let delay = least + host.randomness.next() % (settings.quickElectionNanosecondsMax - least)
        quickElection?.cancel()
        quickElection = host.home.schedule(afterNanoseconds: delay) { [weak self] in
            guard let self, self.stopReason == nil else { return }
            self.catchUp()
            self.core.campaignSoon()
            self.host.turnEnd.ask()
        }
        host.turnEnd.ask()
    }

    /// A node's connection went away: probe it before sending more.
    package func peerUnreachable(_ node: NodeID) {
        guard stopReason == nil, let peer = membership.replica(on: node) else { return }
        catchUp()
        core.reportUnreachable(peer)
    }

    /// Takes a request that belongs to a shard of this group.
    ///
    /// Answers at once where it cannot be served.
    package func submit(_ request: RoutedRequest, origin: Origin) {
        if let stopReason {
            origin.fail(ServiceError(.unavailable, "group \(id) stopped on this node: \(stopReason)"))
        } else if let quarantineError {
            origin.fail(quarantineError)
        } else if request.item.isWrite {
            // What joins the one before shares its fate: all of them or none.
            if !request.item.joinsPrevious {
                isRefusingWrite =
                    hasNoRoom(for: request) || proposals.bytes + request.bytes.count > settings.uncommittedBytesMax
            }
            if isRefusingWrite { return origin.fail(writeRefusal) }
            proposals.add(request, origin: origin)
        } else {
            let waiting = reads.count + readsForTime.count
            guard waiting < settings.readsWaitingMax else {
                origin.fail(ServiceError(.overloaded, "\(waiting) reads wait already; try again, or send less"))
                return
            }
            reads.add(request, origin: origin, isLeased: settings.leases && request.item.consistency == .lease)
        }
    }

    /// Whether a full disk keeps a write out.
    ///
    /// What removes keys is taken: it is how room is made. And while another node takes over that has room, writes wait for it.
    private func hasNoRoom(for request: RoutedRequest) -> Bool {
        isStorageFull && core.transferTarget == nil && !Request.isRemoval(request.bytes)
    }

    private var writeRefusal: ServiceError {
        if isStorageFull { return diskFullError }
        let text = "\(proposals.bytes) bytes wait for their commit already; try again, or send less"
        return ServiceError(.overloaded, text)
    }

    /// Looks at what writes must wait for; asked of every tablet, so once a tick and not once a write.
    func noteStorage() {
        isOwnDiskFull = host.log.isDiskFull || machine.tablets.contains { $0.tablet.isDiskFull }
        isStorageFull = isOwnDiskFull || hasFullQuorum
        isStorageBehind = machine.tablets.contains { $0.tablet.pressure >= 1 }
        isStorageReadOnly = machine.tablets.contains { if case .readOnly = $0.tablet.state { true } else { false } }
        if quarantine == nil {
            for hosted in machine.tablets {
                guard case .damaged(let error) = hosted.tablet.state, hasHeir() else { continue }
                quarantine("shard \(hosted.shard) is damaged: \(error)")
            }
        }
        if isStorageBehind { stalledTicks += 1 }
    }

    private var diskFullError: ServiceError {
        let whose = hasFullQuorum ? "the disks of too many nodes are" : "the disk of the leader is"
        return ServiceError(
            .diskFull,
            "\(whose) full: delete keys, free space or add some; writes resume by themselves"
        )
    }

    // MARK: The end of a turn

    /// Proposes, begins reads, and does what the core decided, but for applying.
    ///
    /// Called once at the end of each turn in which something happened; `apply` follows when the turn's log writes and messages
    /// are on their way.
    package func endTurn() {
        guard stopReason == nil else { return }
        if core.role == .leader {
            propose()
            if reads.isFillingLeased { serveByLease() }
            if reads.isFilling { beginReadRound() }
        }
        carryOutEffects()
        noticeRoleChange()
    }

    private func propose() {
        // Flushes are behind: writes wait here, bounded, and not in the memtables.
        guard !isStorageBehind, quarantine == nil, !host.log.takesNoEntries(proposals.bytes) else { return }
        // Leadership is being handed over: what waits goes with it, or is proposed here where that fails.
        guard core.transferTarget == nil else { return }
        let mayWrite = logWritesInFlight < settings.logWritesInFlightMax
        while mayWrite || proposals.filling.count > 1 {
            guard let filled = proposals.takeFilled() else { return }
            let payload = payload(of: filled)
            guard payload.count <= EntryFormat.payloadBytesMax else {
                // No message would take it to the others, and nothing behind it would ever be committed.
                proposals.forget(bytes: filled.bytes)
                for origin in filled.origins { origin.fail(RequestBatch.outgrownError(bytes: payload.count)) }
                continue
            }
            do {
                let place = try propose(.commands, payload)
                proposals.wait(filled, index: place.index, term: place.term)
                clockProposal(filled, index: place.index, term: place.term)
            } catch {
                proposals.forget(bytes: filled.bytes)
                for origin in filled.origins {
                    origin.fail(
                        ServiceError(.overloaded, "the log takes no more before some of it is committed; try again")
                    )
                }
            }
            carryOutEffects()
        }
    }

    @discardableResult
    func propose(_ kind: EntryKind, _ payload: [UInt8]) throws -> (index: LogIndex, term: Term) {
        let time = logTime
        catchUp()
        let place = try core.propose([ProposedEntry(kind: kind, time: time, payload: payload, group: id)])
        return (place.first, place.term)
    }

    /// Reads by lease are served at the commit index of now; where there is no lease they go with the next round.
    private func serveByLease() {
        let now = host.clock.monotonicNanoseconds
        guard let index = core.leaseIndex(at: now) else { return reads.leasedJoinRound() }
        leaseReads += UInt64(reads.confirmLeased(at: index, now: now))
    }

    private func beginReadRound() {
        let context = reads.beginRound(now: host.clock.monotonicNanoseconds)
        catchUp()
        do {
            try core.readIndex(context: context)
        } catch {
            returnToRouter(reads.takeRound(context))
        }
    }

    // MARK: Effects

    func carryOutEffects() {
        while stopReason == nil, core.takeEffects(into: &effects) {
            for message in effects.messagesNow { send(message) }
            persist()
            hold()
            clockCommit()
            for entry in effects.entriesToApply { applyQueue.append(entry) }
            for read in effects.readsReady where !barriers.confirm(read.context, at: read.index) {
                reads.confirm(read.context, at: read.index, now: host.clock.monotonicNanoseconds)
            }
            for context in effects.readsFailed where !barriers.fail(context, leadershipLost) {
                returnToRouter(reads.takeRound(context))
            }
            for request in effects.snapshotsToSend { observer?.snapshotNeeded(self, request) }
            if let offer = effects.snapshotToInstall { observer?.installSnapshot(self, offer) }
            for request in effects.entriesNeeded { readEntries(request) }
            if effects.leaveJointWanted {
                // Refused where one is on its way: the core asks again.
                _ = try? propose(.configuration, ConfigurationChange.leaveJoint.encoded)
            }
        }
    }

    private func send(_ message: Message) {
        guard let node = membership.node(of: message.to) ?? strangers[message.to] else { return }
        var message = message
        addHealth(to: &message)
        host.outbox.add(.raft(id, message), to: node)
    }

    private func persist() {
        guard effects.needsPersisting else { return }
        let ticket = effects.ticket
        let last = effects.entries.last?.index
        let bytes = effects.entries.reduce(0) { $0 + $1.size }
        if logWritesInFlight == 0 { logWaitsSince = host.clock.monotonicNanoseconds }
        logWritesInFlight += 1
        host.queue(
            NodeLogWork(group: id, entries: effects.entries, hardState: effects.hardState) { [weak self] in
                self?.logWritten(ticket, through: last, bytes: bytes)
            }
        )
    }

    /// Messages that must not overtake a sync wait for its ticket.
    private func hold() {
        guard !effects.messagesAfterPersist.isEmpty else { return }
        if effects.ticket <= durableTicket {
            for message in effects.messagesAfterPersist { send(message) }
        } else {
            held.append((effects.ticket, effects.messagesAfterPersist))
        }
    }

    private func logWritten(_ ticket: UInt64, through last: LogIndex?, bytes: Int) {
        logWritesInFlight -= 1
        logWaitsSince = host.clock.monotonicNanoseconds
        guard stopReason == nil else { return }
        if let last { entryClock.sync(through: last, began: host.log.lastWrite.began, ended: host.log.lastWrite.ended) }
        precondition(ticket > durableTicket, "ticket \(ticket) after \(durableTicket)")
        durableTicket = ticket
        core.persisted(ticket: ticket)
        if let last { noteInMemory(through: last, bytes: bytes) }
        while let first = held.first, first.ticket <= ticket {
            held.removeFirst()
            for message in first.messages { send(message) }
        }
        host.turnEnd.ask()
    }

    /// Reads entries that left memory, for a follower that is behind or to apply them.
    private func readEntries(_ need: EntryRequest) {
        host.log.read(id, from: need.first, to: need.last + 1, bytesMax: need.bytesMax) { [weak self] result in
            guard let self, self.stopReason == nil else { return }
            switch result {
            case .success(let entries): self.supply(entries, for: need)
            // Dropped or overwritten since: the core is told that there are none, and goes on from what the log has now.
            case .failure(.unavailable): self.supply([], for: need)
            case .failure(let error):
                self.stop("entries \(need.first) to \(need.last) of its log cannot be read: \(error)")
            }
        }
    }

    private func supply(_ entries: [Entry], for need: EntryRequest) {
        // Refused where the log was overwritten meanwhile: the core asks again.
        try? core.supplyEntries(entries, for: need)
        host.turnEnd.ask()
    }

    private var leadershipLost: ServiceError {
        ServiceError(.noLeader, "leadership of group \(id) changed during the read; try again")
    }

    private func noticeRoleChange() {
        let now = KnownRole(role: core.role, term: core.term, leader: core.leader)
        guard now != known else { return }
        countElection(from: known, to: now)
        known = now
        resetStandings()
        if now.role != .leader {
            // Also after a reign that began and ended within the turn: what it took would wait for ever.
            giveBack()
            health.forgetReports()
            fullReplicas = []
            lastSuccessor = nil
        }
        if core.leader != nil {
            quickElection?.cancel()
            quickElection = nil
        }
        observer?.groupChanged(self)
    }

    /// Leadership is lost: what was not proposed yet is for someone else, and so are all reads without an index.
    func giveBack() {
        while let filled = proposals.takeFilled() {
            proposals.forget(bytes: filled.bytes)
            filled.forEachRequest { bytes, item, origin in observer?.reroute(bytes, item: item, origin: origin) }
        }
        for batch in reads.takeUnconfirmed() { returnToRouter(batch) }
        rerouteReadsForTime()
    }

    func returnToRouter(_ batch: PendingReads.Batch?) {
        batch?.visit { request, origin in observer?.reroute(request.bytes, item: request.item, origin: origin) }
    }

    /// The group takes no further part on this node: its data or its log is damaged.
    package func stop(_ reason: String) {
        guard stopReason == nil else { return }
        stopReason = reason
        quickElection?.cancel()
        failApplying("the group stopped on this node: \(reason)")
        barriers.failAll(ServiceError(.unavailable, "group \(id) stopped on this node: \(reason)"))
        proposals.failAllWaiters()
        giveBack()
        for batch in reads.takeAll() { returnToRouter(batch) }
        observer?.groupStopped(self, reason: reason)
    }
}
