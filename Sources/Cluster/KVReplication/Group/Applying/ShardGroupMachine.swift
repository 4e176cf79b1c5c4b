package import KVBase
import KVCollections
package import KVEnvironment
import KVRaft
package import KVRequests
package import KVShard
package import KVStorage

/// The state machine of a data group, with one tablet per shard.
///
/// Use it only on the home scheduler, or on the group's own event loop while the home scheduler waits for that loop.
package final class ShardGroupMachine: GroupStateMachine {
    /// The tablets, ascending by shard.
    package private(set) var tablets: [HostedTablet]
    package private(set) var activeTablets: [HostedTablet]
    private var applier: EntryApplier<Tablet>
    private var readPrefetch = ReadPrefetch()
    private var fetchAhead = FetchAhead()
    private let readers: any WorkerPool
    private let preparers: any WorkerPool
    private let home: any Scheduler
    private var plantedBugs: PlantedBugs = []
    private var sessionActivity: SessionActivity?
    /// The outcome of `applyAhead`, which the next `apply` returns.
    private var ahead: (index: LogIndex, outcome: Result<EntryApplier<Tablet>.Progress, ApplyError>)?

    /// The first entry that `PlantedBug.losesAnEntry` may skip.
    private static let lostEntryMin: LogIndex = 100
    /// How long an entry waits for memtables to be flushed before it is tried again.
    static let stallNanoseconds: UInt64 = 5_000_000

    package init(
        _ tablets: [HostedTablet],
        readers: any WorkerPool,
        preparers: (any WorkerPool)? = nil,
        home: any Scheduler
    ) {
        self.tablets = tablets
        activeTablets = tablets
        self.readers = readers
        self.preparers = preparers ?? readers
        self.home = home
        applier = Self.applier(over: tablets)
    }

    private static func applier(over tablets: [HostedTablet]) -> EntryApplier<Tablet> {
        EntryApplier(tablets.map(machine(over:)))
    }

    private static func machine(over hosted: HostedTablet) -> ShardStateMachine<Tablet> {
        let machine = ShardStateMachine(shard: hosted.shard, store: hosted.tablet, epoch: hosted.epoch)
        machine.longPages = LongPages(bytes: hosted.tablet.longValueBytes, through: machine.mark.revision)
        return machine
    }

    package func replace(_ tablets: [HostedTablet]) {
        self.tablets = tablets
        activeTablets = tablets
        if plantedBugs.contains(.snapshotDropsSessions) {
            for hosted in tablets { Self.dropSessions(of: hosted.tablet) }
        }
        let localClock = applier.localClock
        applier = Self.applier(over: tablets)
        plant(plantedBugs, localClock: localClock)
        reportSessions(to: sessionActivity)
    }

    /// Makes the shards report the sessions that they use.
    package func reportSessions(to activity: SessionActivity?) {
        sessionActivity = activity
        for machine in applier.shards { machine.sessionActivity = activity }
    }

    private static func dropSessions(of tablet: Tablet) {
        var batch = WriteBatch()
        batch.deleteRange(RecordRows.resultPrefix, RecordRows.tokenPrefix)
        // The error is ignored, because this runs only in tests, at a time when the memtables are empty.
        try? tablet.write(batch, mark: tablet.mark)
    }

    /// Enables deliberate bugs for a test; `localClock` is used by the bug `expiresByLocalClock`.
    package func plant(_ bugs: PlantedBugs, localClock: (any Clock)?) {
        plantedBugs = bugs
        if plantedBugs.contains(.expiresByLocalClock) { applier.localClock = localClock }
        for machine in applier.shards { machine.plantedBugs = bugs }
    }

    /// Adds a tablet from a move or a split, replacing any earlier tablet of its shard; call between entries.
    func take(_ arrived: HostedTablet) {
        let position = tablets.firstIndex { $0.shard >= arrived.shard } ?? tablets.count
        if position < tablets.count, tablets[position].shard == arrived.shard {
            tablets[position] = arrived
        } else {
            tablets.insert(arrived, at: position)
        }
        if plantedBugs.contains(.splitLosesSessions) { Self.dropSessions(of: arrived.tablet) }
        let machine = Self.machine(over: arrived)
        (machine.plantedBugs, machine.sessionActivity) = (plantedBugs, sessionActivity)
        applier.take(machine)
        activeTablets = tablets
    }

    /// Frees the data of shards that have left the group.
    package func discardReleased() { activeTablets.removeAll { $0.tablet.discardIfReleased() } }

    /// A snapshot of each served shard; a worker can run requests against it without changing the shard.
    var seeds: [ShardID: ShardStateMachine<Tablet>.Seed] {
        var seeds = [ShardID: ShardStateMachine<Tablet>.Seed](minimumCapacity: tablets.count)
        for machine in applier.shards where machine.serves(machine.mark.epoch) { seeds[machine.shard] = machine.seed }
        return seeds
    }

    /// Sets the kinds of key events to record while the following entries are applied.
    func record(_ demand: EventDemand) { applier.demand = demand }

    /// Returns the keys that were written in a shard since the last call.
    func takeChangedKeys(of shard: ShardID) -> ChangedKeys? { applier[shard]?.takeChangedKeys() }

    var eventByteCount: Int { applier.eventByteCount }

    func events(withWriters writers: (Int?) -> Writers?) -> [WrittenEvents] { applier.events(withWriters: writers) }

    func takeEvents() -> KeyEvents { applier.takeEvents() }

    /// Takes the parts of the long string that a read in the last entry has opened.
    func takeOpening(at position: Int) -> SnapshotAnswer.Rest? {
        applier.takeOpening(of: UInt32(position)).map {
            SnapshotAnswer.Rest(listing: $0.opening.listing, reader: $0.reader, loggedTime: 0, opening: $0.opening)
        }
    }

    var expiredCount: UInt64 { applier.expiredCount }
    var evictedCount: UInt64 { applier.evictedCount }
    var sizeChanges: SizeChangeLog? {
        get { applier.sizeChanges }
        set { applier.sizeChanges = newValue }
    }

    var workBytes: Int { applier.workBytes }
    var hasChangedLocks: Bool { applier.hasChangedLocks }
    var hasChangedEtcd: Bool { applier.hasChangedEtcd }
    var mayHoldEtcd: Bool { applier.mayHoldEtcd }

    package func machine(of shard: ShardID) -> ShardStateMachine<Tablet>? { applier[shard] }

    /// A key's version, or 0 if the key is absent.
    ///
    /// It is nil if the key has an expiry or is locked, if its shard is not served, or if only the disk knows.
    package func version(of key: UnsafeRawBufferPointer, in slot: Slot, of shard: ShardID, _ epoch: Epoch) -> UInt64? {
        guard let machine = applier[shard], machine.serves(epoch), !machine.isLocked(slot) else { return nil }
        var version: UInt64?
        let presence = try? machine.reader.withRow(key, wantsValue: false, true) { bytes, _ in
            if let row = try? StoredValue(bytes), row.expiresAt == 0, row.version > 0 { version = row.version }
        }
        return presence == .absent ? 0 : version
    }

    var hasLocks: Bool { tablets.contains { applier[$0.shard]?.isLocked == true } }

    var heldLocks: [(shard: ShardID, round: RoundID)] {
        applier.shards.compactMap { machine in
            machine.isLocked ? (try? machine.appliedLock()).map { (machine.shard, $0.round) } : nil
        }
    }

    func isLocked(_ place: LockQueue.Place) -> Bool {
        guard let machine = applier[place.shard], machine.isLocked else { return false }
        return place.slot.map(machine.isLocked) ?? true
    }

    /// Whether this read must wait if its slot is locked; stale reads and etcd reads ignore locks.
    func heedsLocks(_ item: RequestBatch.Item) -> Bool {
        item.consistency != .stale && item.operation != .etcdRead && !plantedBugs.contains(.readsLockedSlot)
            && !plantedBugs.contains(.checksLockOnArrival)
    }

    /// Whether this replica currently serves the shard at this epoch.
    package func serves(_ shard: ShardID, _ epoch: Epoch) -> Bool { applier[shard]?.serves(epoch) ?? false }

    /// Returns a reader for a shard; nil if this group does not serve the shard in the given epoch.
    func reader(of shard: ShardID, _ epoch: Epoch) -> ShardReader<Tablet>? {
        applier[shard].flatMap { $0.serves(epoch) ? $0.reader : nil }
    }

    package var loggedTime: UInt64 { applier.loggedTime }

    package func advanceTime(to time: UInt64) { applier.advanceTime(to: time) }

    /// Raises the revision counters of all shards after a recovery.
    ///
    /// The new value, `moment`, is a time in microseconds since 1970. `entry` is the empty log entry at which the
    /// counters are raised.
    func continueRevisions(from moment: UInt64, at entry: Entry) throws {
        for machine in applier.shards { try machine.continueRevisions(from: moment, at: entry) }
    }

    /// Returns a consistent view of every shard, which any thread may read.
    package func pin() -> [PinnedShard<Tablet>] {
        applier.shards.map {
            var shard = $0.pin()
            shard.loggedTime = loggedTime
            return shard
        }
    }

    /// Returns a consistent view of one shard, which any thread may read; nil if the shard's data is not here.
    func pin(_ shard: ShardID) -> PinnedShard<Tablet>? {
        guard let machine = applier[shard], !machine.isReleased else { return nil }
        var pinned = machine.pin()
        pinned.loggedTime = loggedTime
        return pinned
    }

    /// Describes a shard's change history; returns nil if this replica does not have the shard's data.
    func history(of shard: ShardID) -> ShardHistory? {
        applier[shard].flatMap { $0.isReleased ? nil : ShardHistory(shard, $0.mark) }
    }

    var histories: [ShardHistory] { activeTablets.compactMap { history(of: $0.shard) } }

    /// Applies an entry to the tablets early.
    ///
    /// The next call of `apply` delivers the entry's replies and returns its outcome.
    func applyAhead(_ entry: Entry, wantsReplies: Bool) {
        ahead = (entry.index, Result { () throws(ApplyError) in try applier.apply(entry, wantsReplies: wantsReplies) })
    }

    /// Applies an entry with callers ahead, unless that has been tried; false if it is blocked or has failed.
    func isAppliedAhead(_ entry: Entry) -> Bool {
        if ahead == nil { applyAhead(entry, wantsReplies: true) }
        return if case .success(.applied) = ahead?.outcome { true } else { false }
    }

    /// The kinds of key events that `applyAhead` recorded; nil if no entry was applied ahead.
    var demandAhead: EventDemand? { ahead == nil ? nil : applier.demand }

    /// Discards the outcome of `applyAhead`, in case the replica stopped applying before it called `apply`.
    func dropOutcomeAhead() { ahead = nil }

    package func apply(
        _ entry: Entry,
        wantsReplies: Bool,
        reply: (Int, borrowing Reply) -> Void
    ) throws -> ApplyOutcome {
        let ahead = ahead.take()
        precondition(ahead?.index ?? entry.index == entry.index, "another entry than \(entry.index) was applied ahead")
        if ahead == nil, plantedBugs.contains(.losesAnEntry), entry.index >= Self.lostEntryMin, !wantsReplies {
            plantedBugs.remove(.losesAnEntry)
            return .done
        }
        switch try ahead?.outcome.get() ?? applier.apply(entry, wantsReplies: wantsReplies) {
        case .applied:
            if wantsReplies { applier.forEachReply { ordinal, answer in reply(Int(ordinal), answer) } }
            if let results = applier.takeLargeResults() { preparers.release(results, after: home) }
            return .done
        case .blocked(let missing):
            fetchAhead.lacksRows = !missing.contains(where: \.isPrepared)
            return .blocked { [self] resume in fetch(missing, resume) }
        case .stalled:
            fetchAhead.lacksRows = false
            return .blocked { [home] resume in
                _ = home.schedule(afterNanoseconds: Self.stallNanoseconds) { resume(nil) }
            }
        }
    }

    /// After `apply` was blocked, returns a wait that reads ahead for `entries`; nil if that would not help.
    func fetchingAhead(for entries: some Sequence<Entry>) -> ((@escaping @Sendable ((any Error)?) -> Void) -> Void)? {
        guard let cache = tablets.first?.tablet.options.shared.blockCache else { return nil }
        let rehearsals = fetchAhead.take(from: entries, coldReads: cache.coldReads, applier)
        guard !rehearsals.isEmpty else { return nil }
        return { [preparers, home] resume in
            FetchAhead.run(rehearsals, on: preparers) { home.execute { resume(nil) } }
        }
    }

    private func fetch(_ missing: [MissingRows<Tablet>], _ resume: @escaping @Sendable ((any Error)?) -> Void) {
        let applier = applier
        (missing.contains { $0.mayTakeLong } ? preparers : readers).submit { [home] in
            do {
                let fetched = try missing.map { ($0.shard, try $0.fetch()) }
                home.execute {
                    for (shard, rows) in fetched { applier.deliver(rows, for: shard) }
                    resume(nil)
                }
            } catch {
                home.execute { resume(error) }
            }
        }
    }

    /// Whether the shard may have collection elements so large that the memory estimate of a write must include them.
    package func hasLongElements(in shard: ShardID) -> Bool { applier[shard]?.longPages.isEmpty == false }

    /// The size of a key's value, as far as it is known without reading the disk.
    package func storedValue(of key: UnsafeRawBufferPointer, in shard: ShardID) -> WriteScale.Stored {
        guard let machine = applier[shard] else { return .bytes(0) }
        var stored = WriteScale.Stored.bytes(0)
        let presence = try? machine.reader.withRow(key, wantsValue: false, true) { bytes, omitted in
            guard let row = try? StoredValue(bytes) else { return }
            if row.kind.isPagedString, let header = try? StringHeader(row.bytes) {
                stored = .paged(length: header.length, storedBytes: header.storedBytes)
            } else if row.kind.isSpread, let (id, count) = try? CollectionFormat.summary(ofSpread: row.bytes) {
                stored = .spread(count: count, elementBytes: max(row.bytes.count, machine.longPages.bytes(of: id)))
            } else {
                stored = .bytes(row.bytes.count + omitted)
            }
        }
        return presence == .needsDisk ? .assumed(min(machine.store.longValueBytes, Proposals.entryWeightMax)) : stored
    }

    /// Prefetches the values of these GET requests into the CPU cache.
    func prefetch(_ requests: some Sequence<RoutedRequest>) {
        for request in requests where request.item.operation == .get {
            guard let tablet = applier[request.shard]?.store, let key = Request.key(of: request.bytes) else { continue }
            TabletRows.withRowKey(of: key) { tablet.announceRead($0, to: &readPrefetch) }
        }
        readPrefetch.run()
    }

    package func read(
        _ request: RoutedRequest,
        now: UInt64?,
        reply: (borrowing Reply) -> Void
    ) throws -> ReadOutcome {
        guard let machine = applier[request.shard], machine.serves(request.epoch) else {
            reply(.failed(ServiceError(.moving, "shard \(request.shard) is moving or has moved; try again")))
            return .done
        }
        if machine.isLocked(request.item.slot), heedsLocks(request.item) { return .locked }
        // The batch has already checked a GET's slot, and a GET has nothing else to check.
        let decoded = try Request(request.bytes, from: request.item.operation == .get ? .logged : .submitted)
        let progress = try machine.reader.read(
            decoded,
            loggedTime: loggedTime,
            wallTime: now ?? loggedTime,
            memoryOnly: true,
            reply
        )
        switch progress {
        case .answered: return .done
        case .needsTime: return .needsTime
        case .needsDisk:
            // The replica keeps applying entries while the worker reads. Without a snapshot, the read could see rows of
            // different entries, or a newer state than the client's next read.
            let isLoose = decoded.operation == .head && plantedBugs.contains(.readOvertakesWatch)
            let reader = isLoose ? machine.reader : machine.readerOfNow
            return .onWorker(reader, loggedTime: loggedTime)
        }
    }
}
