import KVAccess
import KVBase
import KVScript
import KVService
import KVTelemetry
import NIOCore
import Synchronization

/// One EVAL that is under way.
///
/// 1. The keys that it names are read. Others that it turns out to use are taken for absent.
/// 2. The script runs to its end on what was read: `redis.call` changes a `KeyView`, and nothing is sent.
/// 3. What it changed becomes one transaction, which takes effect only where every key is still as it was read. Otherwise it begins
///    again at 1: nobody saw anything of the try before.
///
/// A collection cannot be fetched whole, so a script that meets one is sent to the leader instead (`ScriptRunner`).
///
/// A script is therefore atomic, even if it fails. See docs/design.md, "Requests and transactions".
///
/// SENDABLE: touched on its connection's event loop only, after `begin`.
final class ScriptCall: @unchecked Sendable {
    /// How often it begins again before it gives up.
    private static let triesMax = 1_000
    /// How many keys it may use.
    private static let keysMax = 1_024

    let order: ScriptOrder
    let connection: RESPConnection
    /// What `math.random` draws by: a script that begins again draws the same, and so uses the same keys.
    let seed = UInt64.random(in: .min ... .max)
    private let sequence: UInt64
    private let slot: Slot?
    private var view: KeyView
    private var tries = 0
    private var isInGate = false

    init(_ order: ScriptOrder, _ connection: RESPConnection, _ sequence: UInt64) {
        self.order = order
        self.connection = connection
        self.sequence = sequence
        slot = order.keys.first.map { Slot(key: $0) }
        view = Self.view(connection, slot)
    }

    private static func view(_ connection: RESPConnection, _ slot: Slot?) -> KeyView {
        KeyView(time: connection.shared.settings.now(), slot: slot, countMax: keysMax)
    }

    /// Starts; the connection's next commands wait until it has ended.
    func begin() {
        guard let slot else { return runInTurn() }
        guard !order.script.usesCollections.load(ordering: .relaxed) else { return sendToLeader() }
        isInGate = true
        // Never inside `enter`, which the script before calls at its end: many that fail at once would nest.
        connection.shared.scriptGate.enter(slot) { [self] in
            connection.loop.eventLoop.execute { [self] in read(order.keys) }
        }
    }

    private func end(_ outcome: OperationOutcome, _ write: @escaping @Sendable (inout ByteBuffer, Bool) -> Void) {
        connection.isScripting = false
        connection.finish(sequence, outcome, write)
        leaveGate()
    }

    private func leaveGate() {
        if let slot, exchange(&isInGate, with: false) { connection.shared.scriptGate.leave(slot) }
    }

    private func fail(_ line: String) { end(.failed) { output, _ in output.writeError(line) } }

    private func fail(_ error: ServiceError) { fail((connection.moved(error) ?? error).respLine) }

    /// Sends a batch and goes on with the replies; the first failure ends the script.
    private func submit(_ batch: RequestBatch, _ next: @escaping @Sendable ([OwnedReply]) -> Void) {
        let sink = GatheringSink(count: batch.items.count) { [self] results in
            // Never inside `submit`: a service that answers at once would nest a call for each try.
            connection.loop.eventLoop.execute { [self] in
                var replies: [OwnedReply] = []
                for result in results {
                    switch result {
                    case .success(let reply): replies.append(reply)
                    case .failure(let error): return error.code == .wrongType ? sendToLeader() : fail(error)
                    }
                }
                next(replies)
            }
        }
        connection.service.submit(batch, to: sink)
    }

    // MARK: Steps

    private func read(_ keys: [[UInt8]]) {
        var seen: Set<[UInt8]> = []
        let unique = keys.filter { seen.insert($0).inserted }
        guard view.keys.count + unique.count <= Self.keysMax else {
            return fail("ERR a script may use at most \(Self.keysMax) keys")
        }
        guard unique.allSatisfy({ Slot(key: $0) == slot }) else { return fail(RESPError.crossSlot.text) }
        var batch = RequestBatch()
        batch.redirects = connection.shared.settings.isRedirecting
        for (index, key) in unique.enumerated() { key.withUnsafeBytes { batch.get($0, tag: UInt64(index)) } }
        submit(batch) { [self, unique] replies in
            for (key, reply) in zip(unique, replies) { view.learn(key, reply) }
            runInTurn()
        }
    }

    private func runInTurn() { connection.loop.scripts.run { [self] in run() } }

    private func run() {
        let host = ScriptHost(order, connection, view, seed: seed)
        let outcome = host.run()
        guard let after = host.keys as? KeyView else { preconditionFailure("the host was given a view") }
        switch outcome {
        case .answer(let answer):
            view = after
            commit(answer)
        // What it stumbled over may be a key that is there after all.
        case .failure where after.hasGuessed: again(with: after.keys)
        case .failure(let line): fail(line)
        case .interrupted where slot == nil: fail("ERR a script that uses keys must declare at least one in KEYS")
        // The script starts again, now with that key.
        case .interrupted(.unknownKey(let key)): read([key])
        case .interrupted(.collection): sendToLeader()
        }
    }

    private func sendToLeader() {
        order.script.usesCollections.store(true, ordering: .relaxed)
        leaveGate()
        guard order.keys.allSatisfy({ Slot(key: $0) == slot }) else { return fail(RESPError.crossSlot.text) }
        let program = ScriptProgram(order, isRESP3: connection.isRESP3, user: connection.service.principal).encoded
        guard program.count <= Limits.valueBytesMax else {
            return fail(
                "ERR a script that uses collections may have at most \(Limits.valueBytesMax) bytes of arguments"
            )
        }
        guard order.keys.allSatisfy({ $0.withUnsafeBytes(connection.service.mayUse) }) else {
            return fail(ClientSession.deniedError)
        }
        var batch = RequestBatch()
        batch.redirects = connection.shared.settings.isRedirecting
        order.keys[0].withUnsafeBytes { batch.program(program, key: $0, tag: 0) }
        submit(batch) { [self] replies in
            let answer = replies[0].value ?? []
            end(answer.first == UInt8(ascii: "-") ? .failed : .ok) { output, _ in output.writeBytes(answer) }
        }
    }

    private func commit(_ answer: ByteBuffer) {
        var batch = RequestBatch()
        batch.redirects = connection.shared.settings.isRedirecting
        guard let count = view.commit(to: &batch) else {
            return end(.ok) { output, _ in output.writeImmutableBuffer(answer) }
        }
        guard count <= Limits.valueBytesMax else {
            return fail("ERR a script may write at most \(Limits.valueBytesMax) bytes of keys and values")
        }
        // All slots are equal, so they can be joined.
        _ = batch.joinAsTransaction(from: 0, flags: .allOrNothing, tag: 0)
        submit(batch) { [self] replies in
            guard replies.first?.outcome == .conditionFailed else {
                return end(.ok) { output, _ in output.writeImmutableBuffer(answer) }
            }
            tries += 1
            guard tries < Self.triesMax else {
                return fail("TRYAGAIN the script's keys changed \(tries) times while it ran; nothing was done")
            }
            again(with: view.keys)
        }
    }

    /// Begins anew with what these keys hold now.
    private func again(with keys: [[UInt8]]) {
        view = Self.view(connection, slot)
        read(keys)
    }
}
