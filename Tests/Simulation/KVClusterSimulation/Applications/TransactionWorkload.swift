import KVBase
import KVLinearizability
import KVRequests
import KVSimulation

/// Simulated clients whose transactions are checked by `SerializabilityChecker`.
///
/// The clients read and append to lists, strings and streams in several shards. Each transaction is sent in one of four
/// forms: a plain request, a multi-slot transaction, a transaction with a watched key, or a program. Some steps pass
/// data through a temporary key, to check that RENAME, COPY and LMOVE lose nothing across slots.
final class TransactionWorkload {
    /// A key whose value is only ever appended to.
    private struct Log {
        let number: Int

        var name: String { "{log-\(number)}" }
        var type: ValueType { [.list, .string, .list, .stream][number % 4] }
        /// The key's database, which is 0 or 3 because `SpanningClient` clears databases 1 and 2.
        var database: Database { Database(number % 3 == 0 ? 3 : 0) ?? .first }

        func command(appending element: Int?, at key: String) -> KeyCommand {
            switch (type, element) {
            case (.list, let element?): .collection(.rpush, [key, element.element])
            case (.list, nil): .collection(.lrange, [key, "0", "-1"])
            case (.stream, let element?): .collection(.xadd, [key, "*", "field", element.element])
            case (.stream, nil): .collection(.xrange, [key, "-", "+"])
            case (_, let element?): .append(key, element.element)
            case (_, nil): .get(key)
            }
        }
    }

    /// A transaction that is being put together.
    private struct Draft {
        var batch = RequestBatch()
        var steps: [SerializabilityChecker.Step] = []
        /// The indexes of the read requests in `batch`.
        var reads: [Int] = []
        /// The elements that were read from the watched key.
        ///
        /// If the transaction commits, the history records this read as part of the transaction.
        var watched: [[Int]] = []
    }

    private static let activeCount = 5
    /// A log is replaced by a new one after this many appends, which keeps the reads short.
    private static let appendsMax = 30

    private let caller: Caller
    private let recorder = HistoryRecorder<[SerializabilityChecker.Step], [[Int]]>()
    private var active = (0..<activeCount).map { (log: Log(number: $0), appends: 0) }
    private var logCount = activeCount

    private var random: SeededRandomness { caller.random }

    init(_ caller: Caller) { self.caller = caller }

    /// Starts a client.
    func work(as process: Int) {
        caller.pause { [self] in
            let next = { [self] in work(as: process) }
            guard random.chance(0.2) else { return transact(Draft(), as: process, then: next) }
            watch(active[random.below(active.count)].log) { [self] in transact($0, as: process, then: next) }
        }
    }

    /// Reads every log; calling this twice lets the checker detect any partially applied transaction.
    func readAll(_ wait: ApplicationWorkload.Wait) throws {
        var missing = logCount
        for log in (0..<logCount).map(Log.init) {
            var batch = RequestBatch()
            log.command(appending: nil, at: log.name).append(to: &batch, in: log.database)
            let number = recorder.begin(process: -1, key: "", call: [.read(log.name)])
            caller.insist(on: batch) { [recorder] reply in
                recorder.complete(number, [reply.elements])
                missing -= 1
            }
        }
        try wait("every log can be read", 20) { missing == 0 }
    }

    func checkHistory() throws {
        do { try SerializabilityChecker.check(recorder.operations) } catch {
            throw SimulationViolation("strict serializability", error.description)
        }
    }

    /// Reads an append-only key and its version, and begins a transaction that depends on that version.
    private func watch(_ log: Log, then next: @escaping (Draft) -> Void) {
        var batch = RequestBatch()
        let key = log.database.stored(log.name.utf8)
        key.withUnsafeBytes { batch.head($0, tag: 0) }
        log.command(appending: nil, at: log.name).append(to: &batch, in: log.database)
        _ = batch.joinAsTransaction(from: 0, flags: .allOrNothing, tag: 0)
        caller.send(batch) { outcome in
            guard let parts = try? outcome.reply?.parts.map({ try $0.get() }) else { return next(Draft()) }
            var draft = Draft(steps: [.read(log.name)], watched: [parts[1].elements])
            let condition: Condition = parts[0].outcome == .absent ? .absent : .version(parts[0].version)
            key.withUnsafeBytes { draft.batch.check($0, condition, tag: 0) }
            next(draft)
        }
    }

    private func transact(_ begun: Draft, as process: Int, then next: @escaping () -> Void) {
        var draft = begun
        let isPlain = draft.steps.isEmpty && random.chance(0.3)
        for _ in 0..<(isPlain ? 1 : 1 + random.below(3)) { addStep(to: &draft, mayDetour: !isPlain) }
        let isProgram = !isPlain && draft.watched.isEmpty && random.chance(0.4)
        let isCommitted = !isProgram || random.chance(0.9)
        let count = draft.batch.items.count
        if isProgram {
            let declaredCount = caller.cluster.options.transactions ? random.below(count + 1) : 0
            draft.batch = draft.batch.asProgram(isCommitted: isCommitted, declaring: declaredCount)
        } else if !isPlain {
            draft.batch.joinAcrossSlots(from: 0, tag: 0)
        }
        let number = recorder.begin(process: process, key: "", call: draft.steps)
        if !isCommitted { recorder.fail(number) }
        caller.send(draft.batch) { [self, draft] outcome in
            defer { next() }
            if case .refused = outcome { recorder.fail(number) }
            guard let reply = outcome.reply, isCommitted else { return }
            if !draft.watched.isEmpty { caller.count(reply.outcome == .conditionFailed ? .watchBroken : .watchHeld) }
            guard reply.outcome != .conditionFailed else { return recorder.fail(number) }
            guard let parts = isPlain ? [reply] : try? reply.parts.map({ try $0.get() }), parts.count == count else {
                return caller.report("valid requests of applications are served", "\(draft.steps): \(reply.parts)")
            }
            if !isPlain { caller.count(isProgram ? .program : .transaction) }
            if isProgram, reply.integer == 1 { caller.count(.acrossGroups) }
            recorder.complete(number, draft.watched + draft.reads.map { parts[$0].elements })
        }
    }

    private func addStep(to draft: inout Draft, mayDetour: Bool) {
        let index = random.below(active.count)
        let (log, element) = (active[index].log, random.chance(0.5) ? caller.newElement() : nil)
        draft.steps.append(element.map { .append(log.name, $0) } ?? .read(log.name))
        if element != nil { active[index].appends += 1 }
        if active[index].appends == Self.appendsMax {
            active[index] = (Log(number: logCount), 0)
            logCount += 1
        }
        func add(_ command: KeyCommand, spansSlots: Bool = false) {
            command.append(to: &draft.batch, in: log.database, packedElementsMax: caller.packedElementsMax)
            if spansSlots { draft.batch.makeLastSpanSlots() }
        }
        func step(at key: String) {
            if element == nil { draft.reads.append(draft.batch.items.count) }
            add(log.command(appending: element, at: key))
        }
        guard mayDetour, random.chance(0.3) else { return step(at: log.name) }
        // This key exists only inside transactions.
        let aside = "{aside-\(random.below(8))}"
        if element == nil, random.chance(0.5) {
            add(.copy(log.name, to: aside), spansSlots: true)
            step(at: aside)
            add(.delete(aside))
        } else if element != nil, log.type == .list, random.chance(0.6) {
            step(at: aside)
            add(.collection(.lmove, [aside, log.name, "LEFT", "RIGHT"]), spansSlots: true)
        } else {
            add(.rename(log.name, to: aside), spansSlots: true)
            step(at: aside)
            add(.rename(aside, to: log.name), spansSlots: true)
        }
    }
}
