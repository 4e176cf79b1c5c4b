import KVBase
import KVLinearizability
import KVNode
import KVRequests
import KVService

/// Sends the requests of a race, and keeps their history.
// SENDABLE: the simulator runs in one thread.
final class RaceClients: @unchecked Sendable {
    typealias Step = SerializabilityChecker.Step

    // SENDABLE: the simulator runs in one thread.
    final class Call: @unchecked Sendable {
        fileprivate(set) var result: Result<OwnedReply, ServiceError>?
        /// How long the answer took, in virtual time.
        fileprivate(set) var duration = Duration.zero
        fileprivate var then: () -> Void = {}

        var error: ServiceError? { if case .failure(let error) = result { error } else { nil } }
    }

    var node: NodeID
    private let placed: ScriptedCluster
    private var recorder = HistoryRecorder<[Step], [[Int]]>()
    private var recorded: [(steps: [Step], call: Call)] = []
    private var lastElement = 0

    init(_ placed: ScriptedCluster, at node: NodeID) { (self.placed, self.node) = (placed, node) }

    /// Steps that append a new element to each key.
    func appending(to keys: String...) -> [Step] {
        keys.map { key in
            lastElement += 1
            return .append(key, lastElement)
        }
    }

    /// Sends a batch without recording it; the call has the last reply.
    @discardableResult
    func send(_ batch: RequestBatch) -> Call {
        let (call, world, start) = (Call(), placed.world, placed.world.now)
        let sink = CallbackSink { reply in
            call.result = reply.error.map { .failure($0) } ?? .success(OwnedReply(copying: reply))
            call.duration = .nanoseconds(world.now - start)
            world.after(0) { exchange(&call.then, with: {})() }
        }
        placed.cluster.host(node).node?.submit(batch, to: sink)
        return call
    }

    /// Sends a single step as a plain request, and several steps as a job.
    @discardableResult
    func send(_ steps: [Step], declaring count: Int? = nil, then next: @escaping () -> Void = {}) -> Call {
        let commands = steps.map { step -> KeyCommand in
            switch step {
            case .read(let key): .get(key)
            case .append(let key, let element): .append(key, element.element)
            }
        }
        return send(steps.count == 1 ? RequestBatch(commands) : .job(commands, declaring: count), as: steps, then: next)
    }

    /// Sends a request that has the effect of `steps`.
    @discardableResult
    func send(_ batch: RequestBatch, as steps: [Step], then next: @escaping () -> Void = {}) -> Call {
        let (number, call) = (recorder.begin(process: recorded.count, key: "", call: steps), send(batch))
        recorded.append((steps, call))
        call.then = { [recorder, unowned call] in
            if let reply = try? call.result?.get() {
                let parts = zip(steps, steps.count == 1 ? [.success(reply)] : reply.parts)
                let reads = parts.filter { if case .read = $0.0 { true } else { false } }
                recorder.complete(number, reads.map { (try? $0.1.get().elements) ?? [-1] })
            } else if call.error?.code != .unknownOutcome {
                recorder.fail(number)
            }
            next()
        }
        return call
    }

    /// Waits for a call that must succeed.
    @discardableResult
    func reply(to call: Call) throws -> OwnedReply {
        switch try placed.waitFor("a request has an answer", seconds: 8, { call.result }) {
        case .success(let reply): return reply
        case .failure(let error): throw SimulationViolation(RoundInvariant.clearAnswers.rawValue, "\(error)")
        }
    }

    @discardableResult
    func ask(_ command: KeyCommand) throws -> OwnedReply { try reply(to: send(RequestBatch([command]))) }

    @discardableResult
    func ask(_ steps: [Step]) throws -> OwnedReply { try reply(to: send(steps)) }

    /// Waits for a call that must fail in a certain way.
    func requireRefusal(of call: Call, _ fits: (ServiceError) -> Bool) throws {
        let result = try placed.waitFor("a request has an answer", seconds: 8) { call.result }
        try RoundInvariant.clearAnswers.require(call.error.map(fits) == true, "\(result)")
    }

    /// Keeps one client busy with each kind of request while `body` runs, and returns each client's calls.
    @discardableResult
    func keepSending(_ kinds: [() -> [Step]], during body: () throws -> Void) rethrows -> [[Call]] {
        var (calls, isStopped) = (kinds.map { _ in [Call]() }, false)
        func next(_ client: Int) {
            if !isStopped { calls[client].append(send(kinds[client]()) { next(client) }) }
        }
        defer { isStopped = true }
        for client in kinds.indices { next(client) }
        try body()
        return calls
    }

    func awaitAnswers() throws {
        try placed.wait("each request has an answer", seconds: 8) { recorded.allSatisfy { $0.call.result != nil } }
    }

    /// Starts a new history, because a recovery may have lost parts of the old one.
    func forgetHistory() { (recorder, recorded) = (HistoryRecorder(), []) }

    /// Reads all written keys, and checks the history.
    func audit() throws {
        var stored: [String: [Int]] = [:]
        for (steps, call) in recorded {
            var counts: Set<Int> = []
            for case .append(let key, let element) in steps {
                if stored[key] == nil { stored[key] = try ask([.read(key)]).elements }
                counts.insert(stored[key, default: []].count { $0 == element })
            }
            let allowed: Set = call.error.map { $0.code == .unknownOutcome ? [0, 1] : [0] } ?? [1]
            try RoundInvariant.storedOnce.require(
                counts.count <= 1 && counts.isSubset(of: allowed),
                "\(steps) got '\(call.error?.message ?? "OK")', but the keys have \(stored)"
            )
        }
        do { try SerializabilityChecker.check(recorder.operations) } catch {
            throw SimulationViolation(RoundInvariant.serializable.rawValue, error.description)
        }
    }
}

extension RequestBatch {
    /// A program for the coordinator that declares the keys of its first `count` commands, or else of all commands.
    static func job(_ commands: [KeyCommand], declaring count: Int? = nil) -> RequestBatch {
        var batch = RequestBatch(commands).asProgram(isCommitted: true, declaring: count ?? commands.count)
        batch.coordinateLast()
        return batch
    }
}
