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
// SENDABLE: owned by the group's home scheduler; nothing else touches it.
package final class EntryApplier<Store: RowStore>: @unchecked Sendable {
    package enum Progress {
        /// The entry is applied, and its replies can be read.
        case applied
        /// Rows must be read from disk first.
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
    /// Whether a worker is preparing an entry that has an allowance, and may therefore exceed the built-in write
    /// limits.
    package private(set) var mayBeLarge = false
    /// Whether any request in the last entry failed because it exceeded a size limit that an allowance can raise.
    package private(set) var hasRefusedForSize = false
    /// The length of a string that the last entry refused, because it fits only into pages; 0 if there is none.
    package private(set) var refusedStringBytes = 0

    /// The state machines, indexed by shard number; nil for shards that the group does not have.
    private var machines: [ShardStateMachine<Store>?]
    /// The shards of the current entry, in the order of their first commands.
    private var touched: [ShardStateMachine<Store>] = []
    /// How many shards in `touched` have been written; -1 if the entry is not prepared yet.
    private var writtenCount = -1
    private var preparedIndex: LogIndex = 0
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
            writtenCount = -1
            let missing = try entry.payload.withUnsafeBufferPointer { (payload) throws(ApplyError) in
                try prepare(entry, UnsafeRawBufferPointer(payload), wantsReplies)
            }
            guard missing.isEmpty else { return .blocked(missing) }
            writtenCount = 0
            (expiredCount, evictedCount, hasChangedLocks, hasChangedEtcd) = (0, 0, false, false)
            (workBytes, hasRefusedForSize, refusedStringBytes) = (0, false, 0)
            preparedIndex = entry.index
            for machine in touched {
                workBytes += machine.entry.batch.byteCount + machine.entry.collections.workBytes
                machine.store.announce(machine.entry.batch, to: &prefetch)
            }
            prefetch.run()
        }
        // Make room in every shard before writing to any. Reads continue during a write stall, and must not see a
        // partly applied entry.
        var next = writtenCount + 1
        while next < touched.count {
            guard touched[next].store.makeRoom(for: touched[next].entry.batch) else { return .stalled }
            next += 1
        }
        if let sizeChanges {
            for machine in touched[writtenCount...] {
                sizeChanges.record(machine.entry.batch, in: machine.shard, after: machine.mark.revision)
            }
        }
        while writtenCount < touched.count {
            let machine = touched[writtenCount]
            do {
                try machine.commit()
            } catch .memtablesFull {
                return .stalled
            } catch {
                throw .storage(machine.shard, error)
            }
            expiredCount &+= machine.entry.expiredCount
            evictedCount &+= machine.entry.evictedCount
            if machine.entry.lock != nil { hasChangedLocks = true }
            if machine.commitEtcd() { (hasChangedEtcd, mayHoldEtcd) = (true, true) }
            if !machine.entry.faults.isEmpty { noteRefusals(machine.entry.faults) }
            if !wantsReplies { machine.entry.dropLargeArena() }
            writtenCount += 1
        }
        writtenCount = -1
        advanceTime(to: entry.time)
        return .applied
    }

    @inline(never)
    private func noteRefusals(_ faults: [ServiceError]) {
        for fault in faults where fault.code == .tooLarge {
            if fault.needsAllowance { hasRefusedForSize = true }
            // The text is part of a stored format, so it never changes.
            let length = Int(fault.message.drop { !$0.isNumber }.prefix(while: \.isNumber)) ?? 0
            if fault == Decision.Failure.valueTooLong(length).error { refusedStringBytes = length }
        }
    }

    /// Takes rows that were read for the blocked entry.
    package func deliver(_ rows: FetchedRows, for shard: ShardID) {
        self[shard]?.entry.deliver(rows)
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
        mayBeLarge = false
        guard entry.kind == .commands else { return [] }
        let allowance: Allowance
        do {
            allowance = try distribute(payload, wantsReplies)
        } catch {
            throw .unreadableEntry(index: entry.index, error)
        }
        if touched.first?.plantedBugs.contains(.decidesConditionsAtApply) == true,
            touched.contains(where: { $0.mark.appliedIndex >= entry.index })
        {
            for machine in touched { machine.entry.commands.removeAll() }
            touched.removeAll()
        }
        let time = localClock?.wallMilliseconds ?? entry.time
        let stamp = EntryStamp(index: entry.index, term: entry.term, time: time)
        var missing: [MissingRows<Store>] = []
        var next = 0
        while next < touched.count {
            let machine = touched[next]
            (machine.entry.demand, machine.entry.allowance) = (demand, allowance)
            switch try machine.prepare(stamp, payload: payload, wantsReplies: wantsReplies) {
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
                mayBeLarge = allowance.isGranted
                next += 1
            }
        }
        return missing
    }

    /// Gives each shard its commands, and returns the entry's allowance.
    private func distribute(_ payload: UnsafeRawBufferPointer, _ wantsReplies: Bool) throws(DecodingError) -> Allowance
    {
        var (reader, allowance, editsCollections) = (EntryReader(payload), Allowance(), false)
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
            if command.request(in: payload).first == Operation.collectionWrite.rawValue { editsCollections = true }
        }
        if editsCollections, touched.count > 1 { prefetchCollections(payload) }
        return allowance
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

/// Rows that must be read before an entry can be applied.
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

    /// Reads the rows, from disk if necessary.
    ///
    /// Runs on a worker thread.
    ///
    /// - Throws: if stored bytes are damaged or a file cannot be read; the shard then stops.
    package func fetch() throws(StorageError) -> FetchedRows {
        var fetched = FetchedRows()
        fetched.prepared = prepare?()
        for key in keys {
            let bytesMax = heads.contains(key) ? TabletRows.headerBytesMax : Int.max
            fetched.rows.updateValue(
                try store.copyOfRow(key, memoryOnly: false, bytesMax: bytesMax) ?? nil,
                forKey: key
            )
        }
        return fetched
    }
}
