package import KVBase
import KVRaft
package import KVService

// A replica whose state is damaged or differs from the majority's keeps its log, votes and acknowledges, and applies nothing more: it is in
// quarantine. It leads nobody and serves nobody until a snapshot of the leader took its tablets' place.
//
//     healthy ── differs · damaged ──▶ quarantined: asks the leader ──▶ snapshot put in place ──▶ healthy

extension GroupReplica {
    /// How many ticks pass between two requests for a snapshot.
    private static let rebuildTicks = 20
    /// By the file that is here a quarantine outlives the process.
    private var quarantinePath: String { store.directory + ".quarantined" }

    /// Why the state in its tablets is not to be believed, where a process before this one found that out.
    package var rebuildReason: String? {
        guard host.fileSystem.exists(quarantinePath) else { return nil }
        // What cannot be read was written all the same.
        let reason = (try? host.fileSystem.readAll(quarantinePath)).map { String(decoding: $0, as: UTF8.self) }
        return reason ?? "it was to be rebuilt when the node stopped"
    }

    /// Goes on with a quarantine from before the process started, or stops again where acknowledged entries were lost.
    package func resumeQuarantine() {
        if host.fileSystem.exists(lostLogPath) {
            // What cannot be read was written all the same.
            let reason = (try? host.fileSystem.readAll(lostLogPath)).map { String(decoding: $0, as: UTF8.self) }
            return loseLog(reason ?? "acknowledged entries were lost here")
        }
        if let rebuildReason { quarantine(rebuildReason, isKept: true) }
    }

    /// By the file that is here a lost log outlives the process.
    var lostLogPath: String { store.directory + ".lost-log" }

    /// The leader counts on entries that this replica acknowledged and has no more: its files are an older copy, or the disk lost what it
    /// had synced.
    ///
    /// Its vote could elect a leader without what was acknowledged to clients, so it takes no part any more, also after a restart.
    func noticeLostLog(last: LogIndex, needed: LogIndex) {
        let reason =
            "it acknowledged entries through \(needed), and its log ends at \(last): its files are an older copy, or the disk lost what it had"
            + " synced. Give this host a new data directory: 'kvctl member replace'"
        loseLog(reason)
    }

    /// Stops for good, also after a restart, since the node's log lacks what was acknowledged.
    ///
    /// It is the log of all groups, so the node has the others stop with this one: each may have lost something, and only its own leader
    /// could tell.
    package func loseLog(_ reason: String) {
        guard stopReason == nil else { return }
        // Where it cannot be written, the leader tells again.
        if !host.fileSystem.exists(lostLogPath) {
            try? host.fileSystem.replace(lostLogPath, with: Array(reason.utf8))
        }
        stop(reason)
        observer?.groupLostLog(self, reason: reason)
    }

    /// Nodes whose replicas differ from what the majority has, as far as this leader heard.
    package var differingNodes: [NodeID] {
        guard isLeader else { return [] }
        return health.differing.keys.compactMap { membership.node(of: $0) }.sorted()
    }

    /// An entry was applied: at each multiple of the interval the state is noted.
    ///
    /// After an order about a shard too, since what comes next waits for the replicas to agree.
    func noteHealth(_ index: LogIndex, isOrder: Bool = false) {
        if isOrder || index % ReplicaHealth.interval == 0 { noteState(at: index) }
    }

    /// Nothing was committed for a while: what came after the last multiple of the interval would stay unseen for as long.
    ///
    /// All replicas come to rest at the same index.
    func noteHealthAtRest(_ index: LogIndex) {
        if quarantine == nil, index > health.newest?.index ?? 0 { noteState(at: index) }
    }

    private func noteState(at index: LogIndex) {
        var digest = ContentHash()
        for hosted in machine.tablets {
            let mark = hosted.tablet.mark
            // After a restart a tablet may be ahead of what is applied again.
            guard mark.appliedIndex <= index else { return }
            digest.add(UInt64(hosted.shard.rawValue))
            digest.add(mark.chainedHash)
            digest.add(mark.revision)
        }
        health.note(ReplicaHealth.Sample(index: index, digest: digest.value))
    }

    /// Fills in the parts of a heartbeat or its response that the core leaves to its host.
    func addHealth(to message: inout Message) {
        switch message.payload {
        case .heartbeat(var heartbeat):
            heartbeat.refusesWrites = isStorageFull
            heartbeat.standings = standings.note
            if let agreed = health.agreed { heartbeat.agreedState = .init(index: agreed.index, digest: agreed.digest) }
            message.payload = .heartbeat(heartbeat)
        case .heartbeatResponse(var response):
            response.isDiskFull = isOwnDiskFull
            if quarantine == nil, let own = health.newest {
                response.state = .init(index: own.index, digest: own.digest)
            }
            message.payload = .heartbeatResponse(response)
        default: break
        }
    }

    /// As leader: whether those that have room are no quorum, so that soon nothing would be committed.
    var hasFullQuorum: Bool {
        !fullReplicas.isEmpty && core.configuration.quorum.outcome { !fullReplicas.contains($0) } != .won
    }

    /// Reads the parts that the sender's `addHealth` filled in.
    func readHealth(_ message: Message) {
        switch message.payload {
        case .heartbeat(let heartbeat) where message.from == core.leader:
            if message.term == core.term { standings.take(notes: heartbeat.standings) }
            leaderRefusesWrites = heartbeat.refusesWrites
            guard let sample = comparable(heartbeat.agreedState, in: message) else { return }
            if health.contradicts(sample) {
                quarantine(difference(sample), isKept: true)
            } else if health.confirms(sample) {
                verifiedIndex = max(verifiedIndex, sample.index)
            }
        case .heartbeatResponse(let response) where core.role == .leader:
            if message.term == core.term { standings.heard(from: message.from, at: host.clock.monotonicNanoseconds) }
            if response.isDiskFull { fullReplicas.insert(message.from) } else { fullReplicas.remove(message.from) }
            guard let sample = comparable(response.state, in: message) else { return }
            if health.reported(sample, by: message.from, own: replica, voters: core.configuration.voters) {
                quarantine(difference(sample), isKept: true)
            } else {
                noteAgreement()
            }
        default: break
        }
    }

    /// Nil if there is nothing to compare; the sender of a digest from another term may have changed since.
    private func comparable(_ state: Message.StateDigest, in message: Message) -> ReplicaHealth.Sample? {
        guard state.index > 0, message.term == core.term, quarantine == nil, core.configuration.contains(message.from)
        else { return nil }
        return ReplicaHealth.Sample(index: state.index, digest: state.digest)
    }

    /// A leader may hear what the others have before it applied as much itself: nobody else tells it of a difference.
    func judgeOwnState() {
        if core.role == .leader { judgeStandings() }
        guard quarantine == nil, core.role == .leader, let newest = health.newest else { return }
        if health.judgeNewest(own: replica, voters: core.configuration.voters) {
            quarantine(difference(newest), isKept: true)
        } else {
            noteAgreement()
        }
    }

    /// As leader: how far a majority is known to hold what this replica holds.
    private func noteAgreement() {
        if let agreed = health.agreed, health.confirms(agreed) { verifiedIndex = max(verifiedIndex, agreed.index) }
    }

    private func difference(_ sample: ReplicaHealth.Sample) -> String {
        "its state at entry \(sample.index) differs from what a majority of the replicas has"
    }

    /// Whether another voter, on another node than `node`, could lead while this replica is rebuilt: one that is heard from and follows.
    func hasHeir(besides node: NodeID? = nil) -> Bool {
        guard core.role == .leader else { return core.leader != nil }
        let voters = core.configuration.voters
        return core.progress.contains {
            $0.replica != replica && voters.contains($0.replica) && $0.isRecentlyActive && $0.state == .replicate
                && (node == nil || membership.node(of: $0.replica) != node)
        }
    }

    /// Stops applying and asks for the leader's state; where nobody else has it, the group stops here.
    ///
    /// What was found by comparing with others is kept over a restart; what this replica found itself it finds again, or it is over:
    /// that a process had no descriptor left must not bind the next one.
    package func quarantine(_ reason: String, isKept: Bool = false) {
        guard stopReason == nil, quarantine == nil else { return }
        guard core.configuration.replicas.contains(where: { $0 != replica }) else { return stop(reason) }
        quarantine = reason
        adoptWaitsSince = 0
        adoptionProblem = nil
        ticksInQuarantine = 0
        // Where it cannot be written, what is found again is found again.
        if isKept { try? host.fileSystem.replace(quarantinePath, with: Array(reason.utf8)) }
        catchUp()
        core.beginRebuild()
        failApplying("the group is rebuilt on this node: \(reason)")
        proposals.failAllWaiters()
        giveBack()
        if let quarantineError { barriers.failAll(quarantineError) }
        for batch in reads.takeAll() { returnToRouter(batch) }
        observer?.groupQuarantined(self, reason: reason)
        host.turnEnd.ask()
    }

    /// Time passes in quarantine.
    func tickQuarantine() {
        guard quarantine != nil, !isInstalling else { return }
        defer { ticksInQuarantine += 1 }
        guard ticksInQuarantine % Self.rebuildTicks == 0 else { return }
        if core.role == .leader {
            // Refused where nobody is fit: it is tried again.
            if let node = successor(where: { _ in true }) { try? transferLeadership(to: node) }
        } else {
            core.askForRebuild()
        }
    }

    /// A snapshot took the place of the tablets.
    func endQuarantine() {
        health.reset()
        verifiedIndex = 0
        adoptWaitsSince = 0
        ordered = [:]
        guard quarantine != nil else { return }
        quarantine = nil
        rebuilds += 1
        // Left behind, it asks for one snapshot too many at the next start.
        try? host.fileSystem.remove(quarantinePath)
        observer?.groupRebuilt(self)
    }

    /// What whoever asks is told meanwhile.
    package var quarantineError: ServiceError? {
        quarantine.map {
            ServiceError(.unavailable, "group \(id) is rebuilt on this node from the leader's snapshot: \($0)")
        }
    }
}
