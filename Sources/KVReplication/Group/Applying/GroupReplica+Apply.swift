import KVBase
import KVRaft
import KVService
import KVStorage

// From committed entries to tablets and answers, and from confirmed reads to answers.

extension GroupReplica {
    /// Applies what is committed and serves the reads that waited for it: the second half of a turn's end.
    package func apply() {
        guard stopReason == nil else { return }
        applyCommitted()
        serveReads()
        // What was applied lets the core go on: with the next page, or out of a joint configuration.
        if core.hasEffects { host.turnEnd.ask() }
    }

    /// Applies what is committed and durable, in order, up to a bound a turn: then answers leave, and the disk and other nodes are
    /// heard, before it goes on.
    private func applyCommitted() {
        var bytes = 0
        defer { evictOldEntries() }
        while !isApplyBlocked, !isInstalling, stopReason == nil, quarantine == nil, let entry = applyQueue.first {
            guard bytes < settings.applyBytesMax else {
                host.turnEnd.ask()
                return
            }
            guard entry.holdsChecksum(group: id) else {
                stop("entry \(entry.index) of its log fails its checksum; run 'walreplay verify' on the stopped node")
                return
            }
            guard apply(entry) else { return }
            bytes += entry.size
            applyQueue.removeFirst()
            core.applied(through: entry.index)
            clockApplied(entry)
            noteHealth(entry.index, isOrder: orderAtHand != nil)
            if let order = orderAtHand {
                ordered[order.shard] = entry.index
                orderAtHand = nil
            }
            observer?.entryApplied(self, AppliedEntry(entry))
        }
    }

    /// Whether the entry is done; otherwise it is blocked or the group stopped.
    private func apply(_ entry: Entry) -> Bool {
        switch entry.kind {
        case .empty:
            guard entry.index != store.state.versionsIndex || continueVersions(entry) else { return false }
            _ = proposals.takeWaiter(at: entry.index, term: entry.term)
            return true
        case .configuration:
            _ = proposals.takeWaiter(at: entry.index, term: entry.term)
            applyConfiguration(entry)
            return true
        case .commands:
            orderAtHand = id == .controller ? nil : ShardOrderEntry(entry.payload)
            if let order = orderAtHand {
                if case .adopt = order.order {
                    guard adopt(order, entry) else { return false }
                    _ = proposals.takeWaiter(at: entry.index, term: entry.term)
                    return true
                }
                if waitsToRelease(order) { return false }
            }
            if applyingOrigins == nil {
                let waiter = proposals.takeWaiter(at: entry.index, term: entry.term)
                applyingOrigins = waiter?.origins ?? []
                applyingItems = waiter?.items ?? []
            }
            let origins = applyingOrigins ?? []
            var moving: Set<Int> = []
            let shift = origins.isEmpty ? MomentShift(milliseconds: 0) : momentShift
            let transactions = shift.milliseconds > 0 ? transactions(in: entry) : []
            do {
                let outcome = try machine.apply(entry, wantsReplies: !origins.isEmpty) { position, reply in
                    guard position < origins.count else { return }
                    if reply.error?.code == .moving, position < applyingItems.count {
                        moving.insert(position)
                    } else {
                        shift.complete(origins[position], reply, isOfTransaction: transactions.contains(position))
                    }
                }
                if case .blocked(let load) = outcome {
                    block(load)
                    return false
                }
                readFailures = 0
            } catch {
                applyFailed(entry, error)
                return false
            }
            applyingOrigins = nil
            if !moving.isEmpty { returnMoving(moving, entry, origins) }
            return true
        }
    }

    /// Has versions jump after a recovery; returns whether it is done.
    private func continueVersions(_ entry: Entry) -> Bool {
        guard let shards = machine as? ShardGroupMachine else { return true }
        do throws(StorageError) {
            try shards.continueRevisions(from: store.state.versionsFrom, at: entry)
            return true
        } catch .memtablesFull {
            block { [home = host.home] resume in
                _ = home.schedule(afterNanoseconds: ShardGroupMachine.stallNanoseconds) { resume(nil) }
            }
        } catch { applyFailed(entry, error) }
        return false
    }

    /// Requests for a shard that moves did nothing: they are for whoever has it next.
    private func returnMoving(_ positions: Set<Int>, _ entry: Entry, _ origins: [Origin]) {
        entry.payload.withUnsafeBytes { payload in
            var reader = EntryReader(payload)
            // It was applied, so it can be read.
            while let command = try? reader.next() {
                let place = Int(command.ordinal)
                guard positions.contains(place) else { continue }
                withClientMoments(command.request(in: payload)) {
                    observer?.shardMoves($0, item: applyingItems[place], origin: origins[place])
                }
            }
        }
    }

    /// Waits for what `load` brings; what a load of before an installed snapshot says is of no interest any more.
    func block(_ load: (@escaping @Sendable ((any Error)?) -> Void) -> Void) {
        isApplyBlocked = true
        applyBlocks += 1
        let number = applyBlocks
        load { [weak self] error in
            guard let self, self.applyBlocks == number else { return }
            self.unblock(error)
        }
    }

    private func unblock(_ error: (any Error)?) {
        isApplyBlocked = false
        guard stopReason == nil, quarantine == nil else { return }
        if let error, let entry = applyQueue.first {
            applyFailed(entry, error)
        } else {
            applyCommitted()
            host.turnEnd.ask()
        }
    }

    private func applyFailed(_ entry: Entry, _ error: any Error) {
        if isPassing(error), readFailures < Self.readFailuresMax {
            readFailures += 1
            return block { [home = host.home] resume in
                _ = home.schedule(afterNanoseconds: Self.readRetryNanoseconds) { resume(nil) }
            }
        }
        failApplying("this node cannot apply it: \(error)")
        let reason = "entry \(entry.index) cannot be applied: \(error)"
        switch error {
        // Where the entry itself is not understood, the others' state would not help.
        case ApplyError.unreadableEntry, ApplyError.unreadableCommand, ApplyError.newerFeatureLevel, is DecodingError:
            stop(reason)
        default: quarantine(reason)
        }
    }

    /// Whether it may go well the next time: the system had no descriptor or no memory left, or the disk did not answer.
    private func isPassing(_ error: any Error) -> Bool {
        switch error {
        case StorageError.file, ApplyError.storage(_, .file): true
        default: false
        }
    }

    /// How long a read of the disk that failed is repeated, once a second.
    private static var readFailuresMax: Int { 30 }
    private static var readRetryNanoseconds: UInt64 { 1_000_000_000 }

    /// Tells the callers of the entry that is being applied that it will not be applied here.
    func failApplying(_ why: String) {
        guard let origins = applyingOrigins else { return }
        applyingOrigins = nil
        let unknown = ServiceError(.unknownOutcome, "the write is logged, but \(why)")
        for origin in origins { origin.fail(unknown) }
    }

    private func applyConfiguration(_ entry: Entry) {
        // After a restart the manifest may be ahead of what is applied again.
        guard entry.index > store.state.membershipIndex else { return }
        do {
            let newcomers = try GroupMembership.newcomers(ConfigurationChange(decoding: entry.payload).context)
            membership = membership.changed(to: try core.applyConfiguration(entry), newcomers: newcomers)
        } catch {
            // Every replica refuses it alike and keeps what it has.
            return
        }
        let bytes = membership.encoded
        store.change { state in
            state.membership = bytes
            state.membershipIndex = entry.index
        } completion: { [weak self] error in
            if let error { self?.stop("its manifest cannot be written: \(error)") }
        }
    }

    // MARK: Reads

    /// Serves confirmed reads whose index is applied, up to a bound a turn, as entries are applied.
    func serveReads() {
        var bytes = 0
        while stopReason == nil, quarantine == nil, bytes < settings.readBytesMax,
            var batch = reads.takeServable(applied: core.log.applied)
        {
            let now = logTime
            let rest = batch.serve { request, origin in
                bytes += serve(request, origin: origin, now: now)
                return bytes < settings.readBytesMax
            }
            clockReads(batch)
            if let rest { reads.putBack(rest) }
        }
        if bytes >= settings.readBytesMax { host.turnEnd.ask() }
        barriers.pass(applied: core.log.applied)
        if !readsForTime.isEmpty { retryReadsForTime() }
    }

    /// Serves a read from whatever this replica has applied.
    package func readStale(_ request: RoutedRequest, origin: Origin) {
        if let stopReason {
            origin.fail(ServiceError(.unavailable, "group \(id) stopped on this node: \(stopReason)"))
            return
        }
        if let quarantineError { return origin.fail(quarantineError) }
        serve(request, origin: origin, now: nil)
    }

    /// Answers a read, now or from a worker; returns how many bytes of values were handed over now.
    @discardableResult
    private func serve(_ request: RoutedRequest, origin: Origin, now: UInt64?) -> Int {
        var bytes = 0
        let shift = momentShift
        do {
            var isMoving = false
            let outcome = try machine.read(request, now: now) { reply in
                bytes = reply.value?.count ?? 0
                if reply.error?.code == .moving {
                    isMoving = true
                } else {
                    shift.complete(origin, reply, isOfTransaction: request.item.operation == .transaction)
                }
            }
            switch outcome {
            case .done:
                if isMoving { observer?.shardMoves(request.bytes, item: request.item, origin: origin) }
            case .onWorker(let reader, let loggedTime): serveFromDisk(request, reader, loggedTime, origin, now: now)
            case .needsTime: readsForTime.append(ReadForTime(request, origin))
            }
        } catch {
            origin.fail(ServiceError(.corruption, "the key cannot be read: \(error)"))
        }
        return bytes
    }

    private func serveFromDisk(
        _ request: RoutedRequest,
        _ reader: ShardReader<Tablet>,
        _ loggedTime: UInt64,
        _ origin: Origin,
        now: UInt64?
    ) {
        let held = ReadForTime(request, origin)
        // Entries that wait for a row are not to wait for views of many rows.
        let workers = request.item.operation == .transaction ? host.scanners : host.readers
        workers.submit { [weak self, home = host.home] in
            let answer = Result { try DiskAnswer(held, reader, loggedTime: loggedTime, wallTime: now ?? loggedTime) }
            home.execute { [weak self] in
                if let self, let shards = self.machine as? ShardGroupMachine, !shards.serves(held.shard, held.epoch) {
                    // It was frozen, and perhaps let go, while the worker read: what that found says nothing.
                    return held.withRequest { self.observer?.shardMoves($0.bytes, item: $0.item, origin: origin) }
                }
                switch answer {
                case .failure(let error): origin.fail(ServiceError(.corruption, "the key cannot be read: \(error)"))
                case .success(let answer):
                    let shift = self?.momentShift ?? MomentShift(milliseconds: 0)
                    if !answer.deliver(to: origin, shift, isOfTransaction: held.item.operation == .transaction) {
                        self?.readsForTime.append(held)
                    }
                }
                self?.host.turnEnd.ask()
            }
        }
    }

    /// Logs the leader's time, so that a key whose expiry it passed is expired for every replica and for ever; then tries the reads
    /// that wait for it again.
    ///
    /// Where another leads by now, as when the disk took its time, it is that one's clock that counts.
    private func retryReadsForTime() {
        if core.role != .leader {
            rerouteReadsForTime()
        } else if isTimeProposed, core.log.applied >= timeIndex {
            for read in takeReadsForTime() { read.judged.withRequest { submit($0, origin: read.origin) } }
            host.turnEnd.ask()
        } else if !isTimeProposed {
            var entry = EntryBuilder()
            for read in readsForTime { entry.appendAdvanceTime(shard: read.shard, epoch: read.epoch) }
            // Overloaded: the next turn tries again.
            guard let place = try? propose(.commands, entry.take()) else { return }
            timeIndex = place.index
            isTimeProposed = true
            host.turnEnd.ask()
        }
    }

    /// Sends the reads that wait for the time to be logged where they belong now.
    func rerouteReadsForTime() {
        for read in takeReadsForTime() {
            read.withRequest { observer?.reroute($0.bytes, item: $0.item, origin: read.origin) }
        }
    }

    private func takeReadsForTime() -> [ReadForTime] {
        defer { readsForTime = [] }
        isTimeProposed = false
        return readsForTime
    }

    /// Answers "timed out" to reads that waited too long for the time to be logged.
    func expireReadsForTime(at now: UInt64) {
        guard readsForTime.contains(where: { $0.origin.deadline <= now }) else { return }
        let text = "group \(id) did not log the time in time, by which the key may be expired; try again"
        for read in readsForTime where read.origin.deadline <= now { read.origin.fail(ServiceError(.timeout, text)) }
        readsForTime.removeAll { $0.origin.deadline <= now }
    }
}

/// A read that is kept for later, with its own bytes.
struct ReadForTime: Sendable {
    let bytes: [UInt8]
    private(set) var item: RequestBatch.Item
    let shard: ShardID
    let epoch: Epoch
    let origin: Origin

    init(_ request: RoutedRequest, _ origin: Origin) {
        bytes = Array(request.bytes)
        item = request.item
        shard = request.shard
        epoch = request.epoch
        self.origin = origin
    }

    /// What is asked once the time is logged.
    ///
    /// A view of many keys goes into the log: read again it would be judged by the clock of then, when another of its keys may have expired.
    var judged: ReadForTime {
        var judged = self
        if item.operation == .transaction { judged.item.isWrite = true }
        return judged
    }

    func withRequest(_ body: (RoutedRequest) -> Void) {
        bytes.withUnsafeBytes { body(RoutedRequest(bytes: $0, item: item, shard: shard, epoch: epoch)) }
    }
}

/// What a worker read from the disk, on its way home.
private struct DiskAnswer: Sendable {
    private let outcome: Reply.Outcome?
    private var version: UInt64 = 0
    private var expiresAt: UInt64 = 0
    private var integer: Int64 = 0
    private var value: [UInt8]?
    private var error: ServiceError?

    init(_ read: ReadForTime, _ reader: ShardReader<Tablet>, loggedTime: UInt64, wallTime: UInt64) throws {
        var copied: (Reply.Outcome, UInt64, UInt64, Int64, [UInt8]?, ServiceError?)?
        try read.bytes.withUnsafeBytes { bytes in
            _ = try reader.read(try Request(bytes), loggedTime: loggedTime, wallTime: wallTime, memoryOnly: false) {
                reply in
                copied = (
                    reply.outcome, reply.version, reply.expiresAt, reply.integer, reply.value.map { Array($0) },
                    reply.error
                )
            }
        }
        outcome = copied?.0
        guard let copied else { return }
        (_, version, expiresAt, integer, value, error) = copied
    }

    /// Whether there was an answer; otherwise the time must be logged first.
    func deliver(to origin: Origin, _ shift: MomentShift, isOfTransaction: Bool) -> Bool {
        guard let outcome else { return false }
        var reply = Reply(outcome, version: version, expiresAt: expiresAt, integer: integer, error: error)
        guard let value else {
            shift.complete(origin, reply, isOfTransaction: isOfTransaction)
            return true
        }
        value.withUnsafeBytes { bytes in
            reply.value = bytes
            shift.complete(origin, reply, isOfTransaction: isOfTransaction)
        }
        return true
    }
}
