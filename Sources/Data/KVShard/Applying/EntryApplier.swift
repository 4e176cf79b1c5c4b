package import KVBase
import KVCollections
package import KVEnvironment
package import KVRequests
package import KVStorage

/// Applies a group's committed entries to all its shards, one entry after the other.
///
/// ```
///            apply                 deliver, apply
/// idle ──────────────▶ blocked ─────────────────────▶ blocked | applied
///  │ apply                                             ▲
///  ├──────────────▶ stalled (memtables full) ── apply ─┤
///  └──────────────▶ applied ◀──────────────────────────┘
/// ```
///
/// All shards of an entry are prepared before any shard is written. Readers therefore never see a partly applied entry
/// while the applier waits for the disk. If the result is `.blocked` or `.stalled`, the caller must pass the same entry
/// again. The replies are available once the result is `.applied`.
///
/// No call takes long. Workers prepare the shards that need much work, and build the memtables of large batches. The
/// home scheduler then writes all shards in one step.
///
// SENDABLE: owned by the group's home scheduler; nothing else touches it.
package final class EntryApplier<Store: RowStore>: @unchecked Sendable {
    package enum Progress {
        /// The entry is applied, and its replies can be read.
        case applied
        /// Rows must be read from disk first, or the entry needs much work.
        ///
        /// The caller runs `MissingRows.fetch()` on a worker for each element. It then passes the results to the
        /// `deliver` method on the home scheduler, and applies the entry again.
        case blocked([MissingRows<Store>])
        /// The memtables are full; apply the entry again after a flush has made room.
        case stalled
    }

    /// The highest time of any applied entry; stale reads use it to decide expiry.
    package private(set) var loggedTime: UInt64
    /// The work done for the last entry: bytes written, plus bytes read by collection commands.
    package private(set) var workBytes = 0

    /// For tests: with `PlantedBug.expiresByLocalClock`, this clock is used instead of the entries' timestamps.
    package var localClock: (any Clock)?
    /// The keyspace events to record for the next entries.
    package var demand: EventDemand = []
    /// How many expired keys the last entry removed or replaced.
    package private(set) var expiredCount: UInt64 = 0
    /// How many keys the last entry evicted.
    package private(set) var evictedCount: UInt64 = 0
    /// Receives all written batches while a leader measures its keys for eviction.
    package var sizeChanges: SizeChangeLog?
    /// Whether the last entry locked or unlocked a shard.
    package private(set) var hasChangedLocks = false
    /// Whether the last entry changed an etcd keyspace.
    package private(set) var hasChangedEtcd = false
    /// Whether any shard holds an etcd keyspace, or has held one since this applier was created.
    package private(set) var mayHoldEtcd: Bool

    /// The state machines, indexed by shard number; nil for shards that the group does not have.
    private var machines: [ShardStateMachine<Store>?]
    /// The shards of the current entry, in the order of their first commands.
    private var touched: [ShardStateMachine<Store>] = []
    /// How many shards in `touched` have been written; -1 if the entry is not prepared yet.
    private var writtenCount = -1
    /// The index of the entry that was prepared last, or is being prepared.
    private var preparedIndex: LogIndex = 0
    /// The lowest `RowStore.homeWorkBytesMax` of the shards.
    private var homeWorkBytesMax: Int
    /// The results of workers for the shards whose batches are large; empty for most entries.
    private var largeCommits: [ShardID: LargeCommit] = [:]
    private var largeResults: [FetchedRows] = []
    /// The long strings that the entry's reads have opened, with the rows before the entry, until they are taken.
    private var openings: [UInt32: (LoggedOpening, ShardReader<Store>)] = [:]
    private var prefetch = WritePrefetch()
    private var readPrefetch = ReadPrefetch()
    /// Commands for shards that this group does not have.
    private var strays: [EntryCommand] = []

    /// - Precondition: no shard occurs twice.
    package init(_ machines: [ShardStateMachine<Store>]) {
        self.machines = []
        for machine in machines {
            let number = Int(machine.shard.rawValue)
            while self.machines.count <= number { self.machines.append(nil) }
            precondition(self.machines[number] == nil, "shard \(number) occurs twice")
            self.machines[number] = machine
        }
        homeWorkBytesMax = machines.map(\.store.homeWorkBytesMax).min() ?? .max
        loggedTime = machines.map(\.mark.loggedTime).max() ?? 0
        mayHoldEtcd = machines.contains { $0.mark.flags.contains(.holdsEtcd) }
    }

    package subscript(shard: ShardID) -> ShardStateMachine<Store>? {
        shard.rawValue < machines.count ? machines[Int(shard.rawValue)] : nil
    }

    /// The state machines of the group's shards, sorted by shard number.
    package var shards: [ShardStateMachine<Store>] { machines.compactMap { $0 } }

    /// Adds or replaces a shard's state machine.
    ///
    /// Call it only between entries.
    package func take(_ machine: ShardStateMachine<Store>) {
        precondition(writtenCount < 0, "a shard comes in the middle of an entry")
        let number = Int(machine.shard.rawValue)
        while machines.count <= number { machines.append(nil) }
        for machine in touched { machine.entry.commands.removeAll(keepingCapacity: true) }
        touched.removeAll()
        machines[number] = machine
        homeWorkBytesMax = min(homeWorkBytesMax, machine.store.homeWorkBytesMax)
        if machine.mark.flags.contains(.holdsEtcd) { mayHoldEtcd = true }
        advanceTime(to: machine.mark.loggedTime)
    }

    /// Raises `loggedTime` to `time`, unless it is already later.
    package func advanceTime(to time: UInt64) { loggedTime = max(loggedTime, time) }

    /// Applies the next entry, or resumes one that was blocked or stalled.
    ///
    /// The entry must be committed, have a verified checksum, and not precede the previous entry. Kinds other than
    /// `commands` only advance the time. `wantsReplies` must be the same in each attempt.
    ///
    /// - Throws: an error after which the group must stop applying.
    package func apply(_ entry: Entry, wantsReplies: Bool) throws(ApplyError) -> Progress {
        if writtenCount < 0 || preparedIndex != entry.index {
            if exchange(&preparedIndex, with: entry.index) != entry.index, !largeResults.isEmpty { largeResults = [] }
            writtenCount = -1
            let missing = try entry.payload.withUnsafeBufferPointer { (payload) throws(ApplyError) in
                try prepare(entry, UnsafeRawBufferPointer(payload), wantsReplies)
            }
            guard missing.isEmpty else { return .blocked(missing) }
            writtenCount = 0
            (expiredCount, evictedCount, hasChangedLocks, hasChangedEtcd) = (0, 0, false, false)
            workBytes = 0
            if !largeCommits.isEmpty { largeCommits = [:] }
            if !openings.isEmpty { openings = [:] }
            var (bytesLeft, large) = (homeWorkBytesMax, [MissingRows<Store>]())
            for machine in touched {
                workBytes += machine.entry.batch.byteCount + machine.entry.collections.workBytes
                if wantsReplies, machine.entry.collections.openings != nil { machine.addOpenings(to: &openings) }
                let bytes = machine.entry.batch.workBytes
                if bytes <= bytesLeft {
                    bytesLeft &-= bytes
                    machine.store.announce(machine.entry.batch, to: &prefetch)
                } else {
                    large.append(building(for: machine))
                }
            }
            prefetch.run()
            guard large.isEmpty else { return .blocked(large) }
        }
        // Make room in every shard before writing to any. Reads continue during a write stall, and must not see a
        // partly applied entry.
        let isLarge = !largeCommits.isEmpty
        var next = writtenCount + 1
        while next < touched.count {
            let machine = touched[next]
            let isBuilt = isLarge && largeCommits[machine.shard] != nil
            guard isBuilt ? machine.store.makeRoomForBuiltBatch() : machine.store.makeRoom(for: machine.entry.batch)
            else { return .stalled }
            next += 1
        }
        if let sizeChanges { record(in: sizeChanges) }
        while writtenCount < touched.count {
            let machine = touched[writtenCount]
            do throws(StorageError) {
                if isLarge { try commitLarge(machine) } else { try machine.commit() }
            } catch .memtablesFull {
                return .stalled
            } catch {
                throw .storage(machine.shard, error)
            }
            expiredCount &+= machine.entry.expiredCount
            evictedCount &+= machine.entry.evictedCount
            if machine.entry.lock != nil { hasChangedLocks = true }
            if machine.commitEtcd() { (hasChangedEtcd, mayHoldEtcd) = (true, true) }
            if !wantsReplies { machine.entry.dropLargeArena() }
            writtenCount += 1
        }
        writtenCount = -1
        advanceTime(to: entry.time)
        return .applied
    }

    @inline(never)
    private func building(for machine: ShardStateMachine<Store>) -> MissingRows<Store> {
        var work = MissingRows(shard: machine.shard, store: machine.store, keys: [], heads: [])
        work.build = machine.largeCommitJob(measuring: sizeChanges?.databases)
        return work
    }

    @inline(never)
    private func commitLarge(_ machine: ShardStateMachine<Store>) throws(StorageError) {
        guard let large = largeCommits[machine.shard] else { return try machine.commit() }
        try machine.commit(large)
        largeCommits[machine.shard] = nil
    }

    /// Records the batches that are not written yet.
    private func record(in log: SizeChangeLog) {
        for machine in touched[writtenCount...] {
            // Measuring may have begun, or changed its databases, while the worker ran.
            if let recorded = largeCommits[machine.shard]?.sizeChanges, recorded.databases == log.databases {
                log.takeOver(recorded)
            } else {
                log.record(machine.entry.batch, in: machine.shard, after: machine.mark.revision)
            }
        }
    }

    /// Takes a worker's results for the blocked entry.
    package func deliver(_ rows: FetchedRows, for shard: ShardID) {
        if let large = rows.largeCommit { largeCommits[shard] = large } else { self[shard]?.entry.deliver(rows) }
        if rows.isLarge { largeResults.append(rows) }
    }

    /// Takes the large buffers that workers made for the last entry, so that the caller can free them on a worker.
    ///
    /// Otherwise, the next entry frees them.
    package func takeLargeResults() -> [FetchedRows]? {
        largeResults.isEmpty ? nil : exchange(&largeResults, with: [])
    }

    /// Visits the replies to the last entry, shard by shard, with the ordinal of each command.
    ///
    /// There are no replies if the entry was skipped as already applied. The replies are valid until the next `apply`.
    package func forEachReply(_ body: (_ ordinal: UInt32, _ reply: borrowing Reply) -> Void) {
        for machine in touched { machine.forEachReply(body) }
        for stray in strays {
            body(
                stray.ordinal,
                .failed(ServiceError(.moving, "shard \(stray.shard) does not belong to this group; retry"))
            )
        }
    }

    /// Takes the string that a command of the last entry has opened, and the reader for its parts.
    ///
    /// Call it for each reply with the outcome `opened`, because the reader holds a snapshot.
    package func takeOpening(of ordinal: UInt32) -> (opening: LoggedOpening, reader: ShardReader<Store>)? {
        openings.removeValue(forKey: ordinal)
    }

    /// The size of the events of the entry applied last.
    package var eventByteCount: Int { touched.reduce(0) { $0 + $1.entry.events.bytes.count } }

    /// Copies the events of the entry applied last, and asks for the writers of each command by its position.
    ///
    /// The position is nil for the changes that the leader executor has computed.
    package func events(withWriters writers: (Int?) -> Writers?) -> [WrittenEvents] {
        var all: [WrittenEvents] = []
        for machine in touched {
            func add(_ bytes: Range<Int>, of position: Int?) {
                guard !bytes.isEmpty else { return }
                let named = writers(position)
                if all.isEmpty || all[all.count - 1].writers !== named { all.append((KeyEvents(), named)) }
                all[all.count - 1].events.append(machine.entry.events, bytes: bytes)
            }
            var end = 0
            for source in machine.entry.eventSources {
                add(end..<source.bytes.lowerBound, of: nil)
                add(source.bytes, of: Int(source.ordinal))
                end = source.bytes.upperBound
            }
            add(end..<machine.entry.events.bytes.count, of: nil)
        }
        return all
    }

    /// Takes the events of the entry applied last.
    package func takeEvents() -> KeyEvents {
        var all = KeyEvents()
        for machine in touched { all.append(exchange(&machine.entry.events, with: KeyEvents())) }
        return all
    }

    private func prepare(
        _ entry: Entry,
        _ payload: UnsafeRawBufferPointer,
        _ wantsReplies: Bool
    ) throws(ApplyError) -> [MissingRows<Store>] {
        for machine in touched { machine.entry.commands.removeAll(keepingCapacity: true) }
        touched.removeAll(keepingCapacity: true)
        strays.removeAll()
        guard entry.kind == .commands else { return [] }
        let (allowance, commandCount): (Allowance, Int)
        do {
            (allowance, commandCount) = try distribute(payload, wantsReplies)
        } catch {
            throw .unreadableEntry(index: entry.index, error)
        }
        if touched.first?.plantedBugs.contains(.decidesConditionsAtApply) == true,
            touched.contains(where: { $0.mark.appliedIndex >= entry.index })
        {
            for machine in touched { machine.entry.commands.removeAll() }
            touched.removeAll()
        }
        let time = PlantedBugs.areCompiledIn ? localClock?.wallMilliseconds ?? entry.time : entry.time
        let stamp = EntryStamp(index: entry.index, term: entry.term, time: time)
        var missing: [MissingRows<Store>] = []
        // Each shard limits its own work. Once the shards together have done that much, workers take the others.
        var (next, homeBytes) = (0, 0)
        let hasManyCommands = !Limit.stepKeys.admits(commandCount)
        while next < touched.count {
            let machine = touched[next]
            (machine.entry.demand, machine.entry.allowance) = (demand, allowance)
            let preparation: ShardStateMachine<Store>.Preparation
            if hasManyCommands || !Limit.homeRowBytes.admits(homeBytes), stamp.index > machine.mark.appliedIndex,
                !machine.entry.hasResults(for: stamp.index)
            {
                machine.entry.begin(stamp, after: machine.mark)
                preparation = .needsWorker
            } else {
                preparation = try machine.prepare(stamp, payload: payload, wantsReplies: wantsReplies)
            }
            if preparation != .skipped {
                homeBytes &+= machine.entry.arena.count &+ machine.entry.collections.workBytes
            }
            switch preparation {
            case .ready: next += 1
            case .skipped:
                machine.entry.commands.removeAll(keepingCapacity: true)
                touched.remove(at: next)
            case .blocked:
                let (keys, heads) = (machine.entry.missing, machine.entry.missingHeads)
                missing.append(MissingRows(shard: machine.shard, store: machine.store, keys: keys, heads: heads))
                next += 1
            case .needsWorker:
                var work = MissingRows(shard: machine.shard, store: machine.store, keys: [], heads: [])
                work.prepare = { [overlay = machine.overlay()] in
                    overlay.prepareOnWorker(stamp, payload: entry.payload, wantsReplies: wantsReplies)
                }
                missing.append(work)
                next += 1
            }
        }
        return missing
    }

    /// Gives each shard its commands, and returns the entry's allowance and the number of those commands.
    private func distribute(
        _ payload: UnsafeRawBufferPointer,
        _ wantsReplies: Bool
    ) throws(DecodingError) -> (Allowance, Int) {
        var (reader, allowance, editsCollections, count) = (EntryReader(payload), Allowance(), false, 0)
        while let command = try reader.next() {
            if let logged = try Allowance(logged: command.request(in: payload)) {
                allowance = logged
                continue
            }
            guard let machine = self[command.shard] else {
                if wantsReplies { strays.append(command) }
                continue
            }
            if machine.entry.commands.isEmpty { touched.append(machine) }
            machine.entry.commands.append(command)
            count &+= 1
            if command.request(in: payload).first == Operation.collectionWrite.rawValue { editsCollections = true }
        }
        if editsCollections, touched.count > 1 { prefetchCollections(payload) }
        return (allowance, count)
    }

    /// Overlaps the CPU cache misses of shards that have too few commands to prefetch their rows by themselves.
    private func prefetchCollections(_ payload: UnsafeRawBufferPointer) {
        for machine in touched where machine.entry.commands.count < ShardStateMachine<Store>.announcedReadsMin {
            guard machine.computed.isEmpty else { continue }
            for command in machine.entry.commands {
                let request = command.request(in: payload)
                guard request.first == Operation.collectionWrite.rawValue, let key = Request.key(of: request) else {
                    continue
                }
                TabletRows.withRowKey(of: key) { machine.store.announceRead($0, to: &readPrefetch) }
            }
        }
        readPrefetch.run()
    }
}

/// Rows that must be read before an entry can be applied, or other work that the entry needs from a worker.
package struct MissingRows<Store: RowStore>: Sendable {
    package let shard: ShardID
    let store: Store
    package let keys: [[UInt8]]
    /// The keys for which the row header is enough.
    let heads: Set<[UInt8]>
    /// A closure that the worker calls to prepare all of this shard's commands.
    ///
    /// It is set only if the commands must be run to find out which rows they need.
    var prepare: (@Sendable () -> Result<PreparedEntry, ApplyError>)?
    /// A closure that the worker calls if this shard's prepared batch is large.
    var build: (@Sendable () -> LargeCommit?)?

    /// Whether the entry is prepared, and waits only for a worker to build its batch.
    package var isPrepared: Bool { build != nil }

    /// Whether `fetch` may keep the worker busy for seconds.
    package var mayTakeLong: Bool { prepare != nil || build != nil }

    /// Reads the rows, from disk if necessary.
    ///
    /// Runs on a worker thread.
    ///
    /// - Throws: if stored bytes are damaged or a file cannot be read; the shard then stops.
    package func fetch() throws(StorageError) -> FetchedRows {
        var fetched = FetchedRows()
        (fetched.prepared, fetched.largeCommit) = (prepare?(), build?())
        for key in keys {
            fetched.rows.updateValue(
                try store.copyOfRow(key, memoryOnly: false, isHeaderEnough: heads.contains(key)) ?? nil,
                forKey: key
            )
        }
        return fetched
    }
}
