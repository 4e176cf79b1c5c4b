/// The YCSB operations of one thread.
///
/// An operation can take several commands, and its latency covers all of them.
final class YCSBSource: MeteredSource {
    /// An operation in flight.
    ///
    /// Its tag is its index in `slots`.
    private struct Slot {
        let operation: YCSBWorkload.Operation
        let record: UInt64
        var repliesLeft: Int
        /// Whether the operation sends more commands after the next reply.
        var hasNextStep: Bool
        var isAbsent = false
        var errorCode: String?
    }

    private(set) var meter: LoadMeter
    private let workload: YCSBWorkload?
    private let records: RecordCounter
    private var random: SplitMix
    private var chooser: RecordChooser
    private var commands: RecordCommands
    private var slots: [Slot] = []
    private var freeSlots: [Int] = []

    /// Creates the source for one thread.
    ///
    /// Without a workload it only inserts, like YCSB's load phase.
    init(_ settings: LoadSettings, workload: YCSBWorkload?, records: RecordCounter, thread: Int, begin: UInt64) {
        self.workload = workload
        self.records = records
        meter = LoadMeter(settings, thread: thread, begin: begin)
        var seeds = settings.random(thread: thread)
        random = SplitMix(seed: seeds.next())
        commands = RecordCommands(seed: seeds.next())
        chooser = RecordChooser(count: settings.keys.count, prefersLatest: workload?.prefersLatest ?? false)
    }

    @inline(__always)
    func nextDue(_ now: UInt64) -> UInt64? { meter.nextDue(now) }

    func issue(into queue: ByteQueue, due: UInt64) -> UInt64 {
        meter.operationIssued()
        let operation = workload?.operation(random.next()) ?? .insert
        let record = operation == .insert ? records.beginInsert() : chooser.draw(random.next(), count: records.count)
        switch operation {
        case .read, .readModifyWrite: commands.appendRead(record, to: queue)
        case .update: commands.appendUpdate(record, to: queue)
        case .insert: commands.appendInsert(record, to: queue)
        case .scan:
            commands.appendKeyRange(from: record, count: 1 + random.next() % YCSBWorkload.scanRecordsMax, to: queue)
        }
        let slot = Slot(
            operation: operation,
            record: record,
            repliesLeft: operation == .insert ? 2 : 1,
            hasNextStep: operation == .scan || operation == .readModifyWrite
        )
        guard let index = freeSlots.popLast() else {
            slots.append(slot)
            return UInt64(slots.count - 1)
        }
        slots[index] = slot
        return UInt64(index)
    }

    func advance(_ request: IssuedRequest, _ reply: ScannedReply, into queue: ByteQueue) -> RequestProgress {
        let index = Int(request.tag)
        switch reply.kind {
        case .error: slots[index].errorCode = reply.errorCode
        case .array: if reply.body.isEmpty { slots[index].isAbsent = true }
        case .simple, .integer, .bulk, .null: break
        }
        slots[index].repliesLeft -= 1
        guard slots[index].repliesLeft == 0 else { return .awaitsReply }
        guard slots[index].hasNextStep, case .array = reply.kind else { return .finished }
        slots[index].hasNextStep = false
        if slots[index].operation == .scan {
            slots[index].repliesLeft = appendReads(ofKeys: reply.body, to: queue)
        } else {
            commands.appendUpdate(slots[index].record, to: queue)
            slots[index].repliesLeft = 1
        }
        return slots[index].repliesLeft > 0 ? .continued : .finished
    }

    func completed(_ request: IssuedRequest, _ reply: ScannedReply, now: UInt64) {
        let slot = release(request)
        if let code = slot.errorCode { return meter.failed(request, code: code, now: now) }
        meter.succeeded(request, kind: slot.operation.rawValue, isAbsent: slot.isAbsent, now: now)
    }

    func failed(_ request: IssuedRequest, _ failure: RequestFailure, now: UInt64) {
        _ = release(request)
        meter.failed(request, code: failure.code, now: now)
    }

    /// Queues a read for each key in an array reply, and returns the number of reads.
    private func appendReads(ofKeys elements: UnsafeRawBufferPointer, to queue: ByteQueue) -> Int {
        var (offset, count) = (0, 0)
        while case .reply(let key, let size) = ReplyScanner.scan(UnsafeRawBufferPointer(rebasing: elements[offset...]))
        {
            commands.appendRead(key: key.body, to: queue)
            offset += size
            count += 1
        }
        return count
    }

    private func release(_ request: IssuedRequest) -> Slot {
        let slot = slots[Int(request.tag)]
        freeSlots.append(Int(request.tag))
        if slot.operation == .insert { records.finishInsert(slot.record) }
        return slot
    }
}
