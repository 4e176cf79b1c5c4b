import KVBase

@testable import KVRaft

/// A replica in a scenario: the core, and an in-memory host.
///
/// If the files expect etcd behaviour that differs from this core's, the host emulates it (see
/// docs/develop/testing.md).
final class InteractionNode {
    struct Snapshot {
        let index: LogIndex
        let term: Term
        let configuration: Configuration
    }

    /// One write, and the messages that wait for it.
    struct WriteTask {
        let replica: ReplicaID
        let entries: [Entry]
        let hardState: HardState?
        /// The hard state to print; also set if only the commit index changed, which causes no write.
        let shown: HardState?
        let offer: SnapshotOffer?
        let ticket: UInt64
        var answers: [Message]
        /// The message with which the replica acknowledges its own vote or entries.
        let own: Message?
        /// The log position that is reported as durable when this write completes.
        let stored: (term: Term, logTerm: Term, index: LogIndex)?
    }

    let replica: ReplicaID
    let isAsynchronous: Bool
    private let settings: RaftSettings
    var core: RaftCore
    private var effects = Effects()
    var isDown = false
    /// The stored entries after `truncatedIndex`.
    var entries: [Entry] = []
    /// Term, vote and commit as the disk holds them.
    var hardState: HardState
    var truncatedIndex: LogIndex
    /// A snapshot after each applied entry.
    var history: [Snapshot]
    var writes: [WriteTask] = []
    var applications: [[Entry]] = []
    /// The hard state that the core last passed to the host.
    var given: HardState
    /// Reads that may be served once their index is applied.
    var reads: [ReadyRead] = []
    /// The results of reads that have not been printed yet.
    var readResults: [String] = []

    init(
        _ replica: ReplicaID,
        settings: RaftSettings,
        configuration: Configuration,
        index: LogIndex,
        isAsynchronous: Bool
    ) throws {
        self.replica = replica
        self.settings = settings
        self.isAsynchronous = isAsynchronous
        let term: Term = index > 0 ? 1 : 0
        hardState = HardState(commit: index)
        given = hardState
        truncatedIndex = index
        history = [Snapshot(index: index, term: term, configuration: configuration)]
        core = try RaftCore(
            settings,
            restored: RestoredState(
                replica: replica,
                hardState: hardState,
                configuration: configuration,
                truncatedIndex: index,
                truncatedTerm: term,
                applied: index
            ),
            seed: replica.rawValue
        )
    }

    // MARK: Time and elections

    /// How far each tick advances the node's clock, which is used for leases.
    static let tickNanoseconds: UInt64 = 1_000

    func tick() {
        core.now += Self.tickNanoseconds
        keepingTimeout { $0.tick() }
    }

    func campaign() {
        let elapsed = core.electionElapsed
        keepingTimeout { $0.campaign() }
        if core.role == .preCandidate { core.electionElapsed = elapsed }
    }

    /// Runs `body`, and keeps the election timeout unchanged if a pre-vote starts.
    ///
    /// The scenario files expect that a pre-vote does not draw a new timeout.
    private func keepingTimeout(_ body: (inout RaftCore) -> Void) {
        let timeout = core.electionTimeout
        body(&core)
        if core.role == .preCandidate { core.electionTimeout = timeout }
    }

    // MARK: Messages

    func step(_ message: Message) throws {
        let commit = core.commit
        // The scenarios expect that every heartbeat response can start a probe; the core allows only one probe per
        // tick.
        if message.kind == .heartbeatResponse, let position = core.tracker.position(of: message.from) {
            core.tracker[position].mayProbe = true
        }
        defer { resumeProbes(after: commit) }
        try core.step(message)
    }

    func persisted(_ ticket: UInt64) {
        let commit = core.commit
        core.persisted(ticket: ticket)
        resumeProbes(after: commit)
    }

    /// If the commit index has advanced, sends missing entries to the followers that are being probed.
    ///
    /// The core by itself would wait for a proposal or a heartbeat.
    private func resumeProbes(after commit: LogIndex) {
        guard core.role == .leader, core.commit > commit else { return }
        for position in core.tracker.replicas.indices
        where core.tracker[position].state == .probe && core.tracker[position].replica != replica {
            core.sendAppend(position, evenEmpty: false)
        }
    }

    /// Takes the core's effects, and adapts them to the scenario files.
    ///
    /// All responses wait for the disk, a snapshot is sent once with the turn's messages, and election messages carry
    /// no commit index.
    func takeTurn() -> Effects {
        core.takeEffects(into: &effects)
        var turn = effects
        turn.messagesNow = []
        turn.messagesAfterPersist = []
        sort(effects, into: &turn)
        for request in effects.snapshotsToSend {
            guard let snapshot = history.last(where: { $0.index == request.atLeast }) ?? history.last else { continue }
            turn.messagesNow.append(message(with: snapshot, to: request.replica))
        }
        guard !isAsynchronous else { return turn }
        store(entries: turn.entries, turn.hardState)
        if let offer = turn.snapshotToInstall { turn.messagesAfterPersist += install(offer) }
        // A follower applies committed entries in the same turn in which it writes them.
        guard core.role == .follower else { return turn }
        core.persisted(ticket: turn.ticket)
        if turn.entriesToApply.isEmpty || settings.applyPageBytesMax == RaftSettings().applyPageBytesMax,
            core.log.applying < core.log.applicable
        {
            core.takeEffects(into: &effects)
            turn.entriesToApply += effects.entriesToApply
            sort(effects, into: &turn)
        }
        return turn
    }

    private func sort(_ effects: Effects, into turn: inout Effects) {
        func isAnswer(_ message: Message) -> Bool {
            [.appendResponse, .voteResponse, .preVoteResponse].contains(message.kind)
        }
        func plain(_ message: Message) -> Message {
            guard [.vote, .preVote, .voteResponse, .preVoteResponse].contains(message.kind) else { return message }
            var fields = message.payload.fields
            fields.commit = 0
            fields.context = 0
            return Message(.init(message.kind, fields), from: message.from, to: message.to, term: message.term)
        }
        turn.messagesNow += effects.messagesNow.filter { !isAnswer($0) }.map(plain)
        turn.messagesAfterPersist += (effects.messagesNow.filter(isAnswer) + effects.messagesAfterPersist).map(plain)
    }

    func message(with snapshot: Snapshot, to target: ReplicaID) -> Message {
        Message(
            .snapshot,
            from: replica,
            to: target,
            term: core.term,
            logTerm: snapshot.term,
            index: snapshot.index,
            configuration: snapshot.configuration.encoded
        )
    }

    // MARK: The disk

    var lastStored: LogIndex { truncatedIndex + LogIndex(entries.count) }

    func store(entries new: [Entry], _ state: HardState?) {
        if let state { hardState = state }
        guard let first = new.first?.index, first > truncatedIndex, first <= lastStored + 1 else { return }
        entries.removeLast(Int(lastStored + 1 - first))
        entries += new
    }

    /// Installs a snapshot and returns the core's responses.
    func install(_ offer: SnapshotOffer) -> [Message] {
        truncatedIndex = offer.index
        history.append(Snapshot(index: offer.index, term: offer.term, configuration: offer.configuration))
        core.snapshotInstalled()
        hardState = core.hardState
        entries = Array(core.log.entries)
        serveReads()
        let answers = core.output.messagesAfterPersist
        core.output.messagesAfterPersist = []
        return answers
    }

    /// Truncates the log through `index`; returns false if it was already truncated that far.
    func compact(through index: LogIndex) -> Bool {
        guard index > truncatedIndex else { return false }
        core.truncateLog(through: index)
        let count = min(entries.count, Int(clamping: index - truncatedIndex))
        entries.removeFirst(count)
        truncatedIndex += LogIndex(count)
        return true
    }

    // MARK: Applying

    /// Applies a page of entries; the caller reports that to the core with `applied`.
    func apply(_ page: [Entry]) {
        // Skip entries that a newly installed snapshot already covers.
        for entry in page where entry.index > core.applied {
            if entry.kind == .configuration {
                let commit = core.commit
                _ = try? core.applyConfiguration(entry)
                resumeProbes(after: commit)
            }
            history.append(Snapshot(index: entry.index, term: entry.term, configuration: core.configuration))
        }
    }

    func applied(_ page: [Entry]) {
        guard let last = page.last else { return }
        core.applied(through: last.index)
        if core.wantsToLeaveJoint {
            let payload = ConfigurationChange.leaveJoint.encoded
            _ = try? core.propose([ProposedEntry(kind: .configuration, time: 0, payload: payload, group: GroupID(0))])
        }
        serveReads()
    }

    func serveReads() {
        readResults += reads.filter { $0.index <= core.applied }.map { "\($0.context) served at \($0.index)" }
        reads.removeAll { $0.index <= core.applied }
    }

    // MARK: Crashes

    /// Crashes the node; the first `kept` pending writes reach the disk but are never reported.
    func crash(keeping kept: Int) {
        for task in writes.prefix(max(0, kept)) where task.offer == nil { store(entries: task.entries, task.hardState) }
        writes = []
        applications = []
        reads = []
        readResults = []
        effects.removeAll()
        isDown = true
    }

    /// Restarts from the disk; entries after the truncation point are applied again.
    func restart() throws {
        guard isDown, let base = history.last(where: { $0.index == truncatedIndex }) else { return }
        history = [base]
        core = try RaftCore(
            settings,
            restored: RestoredState(
                replica: replica,
                hardState: hardState,
                configuration: base.configuration,
                truncatedIndex: truncatedIndex,
                truncatedTerm: base.term,
                entries: entries,
                applied: truncatedIndex
            ),
            seed: replica.rawValue
        )
        given = hardState
        isDown = false
    }

    // MARK: Output

    var log: [String] {
        guard !entries.isEmpty else {
            return ["log is empty: first index=\(truncatedIndex + 1), last index=\(truncatedIndex)"]
        }
        return entries.map(ScenarioText.entry)
    }

    var state: String {
        guard !isDown else { return "\(replica): down" }
        // A snapshot's configuration counts as soon as the snapshot arrives.
        let configuration = core.installing?.configuration ?? core.configuration
        let membership = configuration.isVoter(replica) ? "Voter" : "Non-Voter"
        return
            "\(replica): \(ScenarioText.role(core.role)) (\(membership)) Term:\(core.term) Lead:\(core.leader?.rawValue ?? 0)"
    }

    /// The progress of each replica; empty unless this node leads.
    var status: [String] { core.role == .leader ? core.progress.map(ScenarioText.progress) : [] }
}
