import KVBase
import KVRaft

/// One replica's simulated disk.
struct TestDisk {
    var hardState = HardState()
    var truncatedIndex: LogIndex = 0
    var truncatedTerm: Term = 0
    /// The entries after the truncation point.
    var entries: [Entry] = []
    /// The flushed state, which is simply the list of applied entries from index 1.
    var state: [Entry] = []
    var applied: LogIndex = 0
    var configuration = Configuration()

    var lastIndex: LogIndex { truncatedIndex + LogIndex(entries.count) }

    mutating func write(_ new: [Entry], _ hardState: HardState?) throws {
        if let hardState { self.hardState = hardState }
        guard let first = new.first?.index else { return }
        guard first > truncatedIndex, first <= lastIndex + 1 else {
            throw ChaosViolation(
                .contiguousLog,
                "writing \(first), the log on disk is \(truncatedIndex + 1)…\(lastIndex)"
            )
        }
        entries.removeLast(Int(lastIndex + 1 - first))
        entries += new
    }

    mutating func truncatePrefix(through index: LogIndex, term: Term) {
        guard index > truncatedIndex else { return }
        entries.removeFirst(min(entries.count, Int(index - truncatedIndex)))
        truncatedIndex = index
        truncatedTerm = term
    }

    /// Initializes the disk like `RestoredState.founding`, with a placeholder for entry 1.
    mutating func found() {
        let founding = RestoredState.founding(ReplicaID(1), configuration: configuration)
        truncatedIndex = founding.truncatedIndex
        truncatedTerm = founding.truncatedTerm
        applied = founding.applied
        hardState = founding.hardState
        state = [Entry(index: 1, term: 0, kind: .empty, time: 0, checksum: 0, payload: [])]
    }

    func entry(at index: LogIndex) -> Entry? {
        index > truncatedIndex && index <= lastIndex ? entries[Int(index - truncatedIndex) - 1] : nil
    }

    /// Throws if a message acknowledges anything that this disk does not hold.
    func check(promise message: Message) throws {
        let isKept: Bool
        switch message.kind {
        case .voteResponse where !message.isRejected:
            isKept = hardState.term > message.term || (hardState.term == message.term && hardState.vote == message.to)
        case .appendResponse where !message.isRejected:
            isKept = lastIndex >= message.index && hardState.term >= message.term
        default:
            return
        }
        guard isKept else {
            throw ChaosViolation(.syncBeforeReply, "\(message.from) promised what is not durable: \(message.kind)")
        }
    }

    func read(_ request: EntryRequest) -> [Entry] {
        guard request.first > truncatedIndex, request.first <= lastIndex else { return [] }
        let start = Int(request.first - truncatedIndex) - 1
        let end = min(entries.count, start + Int(request.last - request.first) + 1)
        return Array(entries[start..<min(end, start + 3)])
    }
}

/// A single-threaded host for one Raft core.
///
/// The test decides when disk writes finish. All other effects happen immediately.
final class TestHost {
    struct Write {
        let entries: [Entry]
        let hardState: HardState?
        let ticket: UInt64
        let messages: [Message]
    }

    let replica: ReplicaID
    let settings: RaftSettings
    var core: RaftCore
    var effects = Effects()
    var disk: TestDisk
    var writes: [Write] = []
    var outbox: [Message] = []
    /// The applied entries from index 1; `flush` copies them to the disk.
    var state: [Entry]
    var ready: [ReadyRead] = []
    var failed: [UInt64] = []
    var events: [RaftEvent] = []
    var snapshotsToSend: [SnapshotRequest] = []
    /// Snapshot data that arrived, by index.
    var arrived: [LogIndex: TestDisk] = [:]
    var leaveJointWanted = false
    var isDown = false
    var writesAreImmediate = true
    /// A digest of this replica's effects so far.
    var digest = EffectsDigest()

    init(_ replica: ReplicaID, settings: RaftSettings, disk: TestDisk, seed: UInt64, evicting: Int = 0) throws {
        self.replica = replica
        self.settings = settings
        self.disk = disk
        state = disk.state
        core = try Self.start(replica, settings, disk, seed, evicting)
    }

    private static func start(
        _ replica: ReplicaID,
        _ settings: RaftSettings,
        _ disk: TestDisk,
        _ seed: UInt64,
        _ evicting: Int
    ) throws -> RaftCore {
        let evicted = disk.entries.prefix(evicting)
        var runs: [TermRun] = []
        for entry in evicted where runs.last?.term != entry.term {
            runs.append(TermRun(first: entry.index, term: entry.term))
        }
        return try RaftCore(
            settings,
            restored: RestoredState(
                replica: replica,
                hardState: disk.hardState,
                configuration: disk.configuration,
                truncatedIndex: disk.truncatedIndex,
                truncatedTerm: disk.truncatedTerm,
                evictedTerms: runs,
                evictedThrough: disk.truncatedIndex + LogIndex(evicted.count),
                evictedConfigurations: evicted.filter { $0.kind == .configuration }.map(\.index),
                entries: Array(disk.entries.dropFirst(evicting)),
                applied: disk.applied,
                lastTime: 0
            ),
            seed: seed
        )
    }

    /// Carries out the Raft core's effects until none are left.
    func run() throws {
        guard !isDown else { return }
        while core.hasEffects {
            core.takeEffects(into: &effects)
            core.checkInvariants()
            digest.add(effects)
            for message in effects.messagesNow { try disk.check(promise: message) }
            outbox += effects.messagesNow
            if effects.needsPersisting || !effects.messagesAfterPersist.isEmpty {
                writes.append(
                    Write(
                        entries: effects.entries,
                        hardState: effects.hardState,
                        ticket: effects.ticket,
                        messages: effects.messagesAfterPersist
                    )
                )
            }
            try apply(effects.entriesToApply)
            ready += effects.readsReady
            failed += effects.readsFailed
            events += effects.events
            snapshotsToSend += effects.snapshotsToSend
            if effects.leaveJointWanted { leaveJointWanted = true }
            for request in effects.entriesNeeded { try core.supplyEntries(disk.read(request), for: request) }
            if let offer = effects.snapshotToInstall { try install(offer) }
            if writesAreImmediate { try finishWrites(writes.count) }
            core.checkInvariants()
        }
    }

    private func apply(_ entries: [Entry]) throws {
        for entry in entries {
            if entry.kind == .configuration {
                do {
                    _ = try core.applyConfiguration(entry)
                } catch {
                    guard case .configurationRefused = error else { throw error }
                }
            }
            guard entry.index == LogIndex(state.count + 1) else {
                throw ChaosFailure(description: "\(replica) applies \(entry.index) after \(state.count)")
            }
            state.append(entry)
        }
        if let last = entries.last { core.applied(through: last.index) }
    }

    func finishWrites(_ count: Int) throws {
        for write in writes.prefix(count) {
            try disk.write(write.entries, write.hardState)
            outbox += write.messages
            core.persisted(ticket: write.ticket)
        }
        writes.removeFirst(min(count, writes.count))
    }

    /// Makes the applied state durable, so that the log may be truncated.
    func flush() {
        disk.state = state
        disk.applied = core.applied
        disk.configuration = core.configuration
    }

    func truncateLog(through index: LogIndex) {
        let index = min(index, disk.applied)
        guard let term = core.term(at: index) else { return }
        core.truncateLog(through: index)
        disk.truncatePrefix(through: index, term: term)
    }

    private func install(_ offer: SnapshotOffer) throws {
        guard let data = arrived[offer.index] else {
            core.snapshotRefused()
            return
        }
        try finishWrites(writes.count)
        core.snapshotInstalled()
        guard core.applied == offer.index else { return }
        state = data.state
        disk.truncatePrefix(through: offer.index, term: offer.term)
        if core.lastIndex == offer.index { disk.entries = [] }
        disk.truncatedIndex = offer.index
        disk.truncatedTerm = offer.term
        flush()
    }

    /// Simulates a crash.
    ///
    /// The first `kept` pending writes reach the disk without being acknowledged; all other unsynced state is lost.
    func crash(keeping kept: Int) throws {
        for write in writes.prefix(kept) { try disk.write(write.entries, write.hardState) }
        writes = []
        outbox = []
        arrived = [:]
        snapshotsToSend = []
        isDown = true
    }

    func restart(seed: UInt64, evicting: Int) throws {
        core = try Self.start(replica, settings, disk, seed, evicting)
        state = disk.state
        ready = []
        failed = []
        leaveJointWanted = false
        isDown = false
    }
}
