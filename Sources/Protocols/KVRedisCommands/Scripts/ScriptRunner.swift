import KVAccess
import KVBase
import KVRequests
import KVScript
import KVService
import NIOCore
import Synchronization

/// Runs scripts at a group's leader or at the coordinator, where no other write can change their keys during the run.
///
/// The answer is encoded as RESP, and the client's node forwards it unchanged. An empty answer tells that node to send
/// the script again with its source.
final class ScriptRunner: ProgramRunner {
    /// A session that translates a script's commands, with its buffers.
    ///
    /// SENDABLE: the pool lends it to one thread at a time.
    private struct Translator: @unchecked Sendable {
        let session: RedisSession
        let buffers = ScriptBuffers()
        var hasUser: Bool
    }

    private let shared: RESPShared
    private let loop: LoopContext
    /// The runner's own script cache.
    ///
    /// It is separate from the listener's cache, because clients can observe which scripts the listener has cached.
    private let scripts = ScriptCache()
    /// A pool that grows to the largest number of scripts that have run concurrently.
    private let idleTranslators = Mutex<[Translator]>([])
    /// A sequence of seeds for `math.random`, which saves a system call for each script.
    private let lastSeed: Atomic<UInt64>

    init(_ shared: RESPShared, _ eventLoop: any EventLoop) {
        self.shared = shared
        loop = LoopContext(eventLoop, shared)
        lastSeed = Atomic(shared.settings.random())
        if let cluster = shared.service.clusterService { shared.oversight.busy.acceptKills(through: cluster) }
    }

    func declaredKeys(of program: UnsafeRawBufferPointer) -> [[UInt8]] {
        // A malformed program is refused when it runs.
        (try? ScriptProgram.storedKeys(in: program)) ?? []
    }

    func run(_ bytes: UnsafeRawBufferPointer, on keys: any ProgramKeys) -> ProgramOutcome {
        do {
            guard let program = try ScriptProgram(bytes, scripts, transaction: keys.transaction) else {
                return ProgramOutcome(askingToRepeat: [])
            }
            switch run(program, on: keys) {
            case .answer(let answer, _) where answer.count > program.answerBytesMax ?? .max:
                return ProgramOutcome(askingToRepeat: AnswerRoom.refusal(bytes: answer.count))
            case .answer(let answer, let actions):
                return ProgramOutcome(answer: answer, isCommitted: true, afterCommit: actions)
            case .failure(let line): return Self.failure(line)
            case .exhausted where keys.mustBeBrief: return ProgramOutcome(askingToRepeat: [])
            case .exhausted(let line), .refused(let line): return ProgramOutcome(refusal: ServiceError(line: line))
            case .interrupted(.undone(let error)): return ProgramOutcome(refusal: error)
            case .interrupted(.needsScope) where keys.transaction == nil:
                return ProgramOutcome(askingToRepeat: ListingScope.question)
            case .interrupted(.needsScope):
                return ProgramOutcome(refusal: ServiceError(line: "TRYAGAIN the node is still starting"))
            case .interrupted: return Self.failure(RESPError.crossSlot.text)
            }
        } catch {
            let error = error as? RESPError ?? .line("ERR internal: the script cannot be decoded: \(error)")
            return error.isCommandsOwn
                ? Self.failure(error.text) : ProgramOutcome(refusal: ServiceError(line: error.text))
        }
    }

    private static func failure(_ line: String) -> ProgramOutcome {
        ProgramOutcome(answer: [UInt8](errorLine: line), isCommitted: false)
    }

    private func takeTranslator(for user: Principal?) -> Translator {
        let hasUser = user != nil
        guard var idle = idleTranslators.withLock({ $0.popLast() }) else {
            return Translator(session: RedisSession(detachedFrom: shared, loop, user: user), hasUser: hasUser)
        }
        if exchange(&idle.hasUser, with: hasUser) || hasUser { idle.session.authorization.begin(as: user) }
        return idle
    }

    private func nextSeed() -> UInt64 {
        let count = lastSeed.wrappingAdd(0x9e37_79b9_7f4a_7c15, ordering: .relaxed).newValue
        let product = count.multipliedFullWidth(by: count ^ 0xd6e8_feb8_6659_fd93)
        return product.high ^ product.low
    }

    private func run(_ program: ScriptProgram, on keys: any ProgramKeys) -> ScriptOutcome {
        // Refuse a user that this node does not know. If no login is required, the script would otherwise run with the
        // rights of an anonymous client.
        if let user = program.user, let control = shared.authenticator?.control, !control.isRequired,
            control.renewed(user) == nil
        {
            return .refused("TRYAGAIN the node that runs the script does not know this login, so nothing was done")
        }
        let translator = takeTranslator(for: program.user)
        let (session, seed) = (translator.session, keys.seed)
        session.role = program.order.isOfOneSlot || program.scope != .all ? .cluster : .standalone
        defer {
            if seed != nil { session.destination.setPass(nil) }
            idleTranslators.withLock { $0.append(translator) }
        }
        let view = LeaderKeys(keys, session.service, program.order, program.scope)
        if let seed { session.destination.setPass(PassInputs(time: view.time, seed: seed)) }
        let limits = program.isBrief || keys.mustBeBrief ? shared.scriptSettings.brief : shared.scriptSettings.full
        let host = ScriptHost(program.order, session, translator.buffers, view, limits)
        host.traces = ScriptTraces()
        if let ticket = program.ticket { host.isKilled = { [busy = shared.oversight.busy] in busy.isKilled(ticket) } }
        let outcome = host.run(scripts.engine, seed: seed ?? nextSeed())
        switch outcome {
        // In the next four cases the run has no effect and may be repeated, so its statistics and `ScriptTraces` are dropped.
        case .answer(let answer, _) where answer.count > program.answerBytesMax ?? .max: return outcome
        case .exhausted where keys.mustBeBrief: return outcome
        case .interrupted(.needsScope), .interrupted(.undone): return outcome
        case .exhausted: host.traces?.isOverrun = true
        default: break
        }
        guard seed != nil else {
            shared.count(host.tally)
            host.traces?.publish(to: shared)
            return outcome
        }
        let cursors = TentativeCursors(host.listing.cursors, in: shared.service.ownScanPositions)
        keys.unlessDiscarded { [shared, tally = host.tally, traces = host.traces] in
            shared.count(tally)
            traces?.publish(to: shared)
            cursors?.keep()
        }
        return outcome
    }
}

extension ServiceError {
    /// An error that reaches the client as this line.
    fileprivate init(line: String) {
        let retry = "TRYAGAIN "
        self.init(
            line.hasPrefix(retry) ? .timeout : .tooLarge,
            String(line.trimmingPrefix(retry).trimmingPrefix("ERR "))
        )
    }

    /// Whether a script whose command got this error may run again, later or elsewhere.
    fileprivate var postponesScript: Bool { isApart || code == .overloaded || code == .moving }

    /// The error to throw from a script's command.
    fileprivate var inScript: any Error { postponesScript ? ScriptInterruption.undone(self) : RESPError(self) }
}

/// Gives a script access to the leader's keys, and enforces its user's permissions.
struct LeaderKeys: ScriptKeys {
    private let keys: any ProgramKeys
    /// The session against which permissions are checked; nil if the user is unrestricted.
    private let session: ClientSession?
    private let isOfOneSlot: Bool
    private let scope: ListingScope
    let time: UInt64
    private var slot: Slot?
    private(set) var handledBytes = 0

    init(_ keys: any ProgramKeys, _ session: ClientSession, _ order: borrowing ScriptOrder, _ scope: ListingScope) {
        (self.keys, time, self.scope) = (keys, keys.time, scope)
        self.session = session.isAdministrator ? nil : session
        isOfOneSlot = order.isOfOneSlot
        slot = isOfOneSlot ? order.words.keys.first.map { Slot(key: $0) } : nil
    }

    /// Whether the script came from the cluster listener during an upgrade, which allows it only one slot.
    private var isConfined: Bool { isOfOneSlot && scope == .all }

    func listedSlots(forScan isScan: Bool) throws(ScriptInterruption) -> SlotSet? {
        guard !isConfined else { throw .crossSlot }
        return try scope.slots(forScan: isScan)
    }

    mutating func visitKeys(in range: KeyRange, slots: SlotSet?, _ body: (_ key: [UInt8], ValueType?) -> Bool) throws {
        var byteCount = 0
        defer { handledBytes += byteCount }
        do {
            try keys.visitKeys(in: range, slots: slots) { [session] key, type in
                guard key.withUnsafeBytes({ session?.mayRead($0) }) != false else { return body(key, nil) }
                byteCount += key.count
                return body(key, type)
            }
        } catch {
            throw error.inScript
        }
    }

    func countKeys(of database: Database?, slots: SlotSet?) throws -> KeyCensus {
        do { return try keys.countKeys(of: database, slots: slots) } catch { throw error.inScript }
    }

    mutating func serve(_ bytes: UnsafeRawBufferPointer, _ body: (borrowing Reply) -> Void) throws {
        if checksRequests, try !admits(Request(bytes, from: .logged)) {
            return body(.failed(ClientSession.deniedError))
        }
        var receipt = Receipt()
        keys.serve(bytes) { reply in
            receipt.note(reply)
            body(reply)
        }
        try settle(receipt)
    }

    mutating func serve(call: CollectionCall, _ body: (borrowing Reply) -> Void) throws {
        if checksRequests, try !admits(call.request) { return body(.failed(ClientSession.deniedError)) }
        var receipt = Receipt()
        keys.serve(call: call) { reply in
            receipt.note(reply)
            body(reply)
        }
        try settle(receipt)
    }

    /// Whether `admits` can refuse a request.
    private var checksRequests: Bool { session != nil || isOfOneSlot }

    /// Returns whether the user may make the request, and throws if the script must stop.
    private mutating func admits(_ request: Request) throws -> Bool {
        slot = slot ?? request.slot
        if isOfOneSlot, request.slot != slot || request.operation == .across {
            if isConfined { throw ScriptInterruption.crossSlot }
            throw RESPError.own("ERR Script attempted to access keys that do not hash to the same slot")
        }
        return session?.mayDo(request) != false
    }

    /// The parts of a reply that concern the whole script.
    private struct Receipt {
        var failure: ServiceError?
        var byteCount = 0

        mutating func note(_ reply: borrowing Reply) {
            if reply.outcome == .failed { failure = reply.error }
            byteCount += reply.bytesInScript
        }
    }

    private mutating func settle(_ receipt: Receipt) throws(ScriptInterruption) {
        if let failure = receipt.failure, failure.postponesScript { throw .undone(failure) }
        handledBytes += receipt.byteCount
    }
}
