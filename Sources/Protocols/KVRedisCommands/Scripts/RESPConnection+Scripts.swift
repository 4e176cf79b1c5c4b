import KVAccess
import KVBase
import KVListening
import KVRequests
import KVService
import KVTelemetry
import NIOCore

// The steps that EVAL and FCALL share.

/// The keys and arguments of an EVAL or FCALL.
struct ScriptInput: Sendable {
    static let keysMax = 65_536

    let keys: [[UInt8]]
    let arguments: [[UInt8]]
    /// Whether the command ends in `_RO`.
    let isReadOnly: Bool
}

extension RESPConnection {
    /// The number of keys that follow the second argument.
    func scriptKeyCount(_ arguments: Arguments) throws(RESPError) -> Int {
        let count = try arguments.integer(2)
        guard count <= arguments.count - 3 else {
            throw .line("ERR Number of keys can't be greater than number of args")
        }
        guard count >= 0 else { throw .line("ERR Number of keys can't be negative") }
        return Int(count)
    }

    func scriptInput(_ arguments: Arguments, isReadOnly: Bool) throws(RESPError) -> ScriptInput {
        let end = 3 + (try scriptKeyCount(arguments))
        guard end - 3 <= ScriptInput.keysMax else {
            throw .line("ERR a script may name at most \(ScriptInput.keysMax) keys; divide them among several calls")
        }
        let keys = (3..<end).map { [UInt8](arguments[$0]) }
        for key in keys { try requireLength(ofKey: database == .first ? key : database.stored(key)) }
        if shared.settings.isRedirecting, Set(keys.map { Slot(key: $0) }).count > 1 { throw .crossSlot }
        let rest = (end..<arguments.count).map { [UInt8](arguments[$0]) }
        return ScriptInput(keys: keys, arguments: rest, isReadOnly: isReadOnly)
    }

    /// The order to run a script, or a function of a library, in this client's database and protocol.
    func order(
        _ script: CachedScript,
        function: LibraryFunction? = nil,
        _ input: ScriptInput
    ) throws(RESPError) -> ScriptOrder {
        let flags = function?.flags ?? script.flags
        guard !flags.contains(.noCluster) || !shared.settings.isRedirecting else {
            throw .line("ERR Can not run script on cluster, 'no-cluster' flag is set.")
        }
        guard function == nil || !input.isReadOnly || flags.contains(.noWrites) else {
            throw .line("ERR Can not execute a script with write flag using *_ro command.")
        }
        return ScriptOrder(
            script: script,
            function: function?.name,
            keys: input.keys,
            arguments: input.arguments,
            isReadOnly: input.isReadOnly || flags.contains(.noWrites),
            database: database,
            isRESP3: isRESP3,
            isOfOneSlot: shared.settings.isRedirecting,
            isOverDataLimit: try isOverDataLimit(for: script, flags, isReadOnly: input.isReadOnly),
            lacksReplicas: try lacksReplicas(for: script, flags, isReadOnly: input.isReadOnly),
            isNamedReadOnly: input.isReadOnly,
            trackingMark: listening?.tracker?.scriptMark
        )
    }

    /// Runs a script, or makes it part of the transaction that is being captured.
    func start(_ order: ScriptOrder) throws(RESPError) {
        guard capture != nil else {
            let call = ScriptCall(order, self, beginScript())
            // Deferred, because this command must first be consumed from the input.
            return loop.eventLoop.execute { call.begin() }
        }
        // A transaction cannot be asked for the source halfway through.
        let keys = order.storedKeys
        let program = try program(order, using: keys, withSource: true)
        let detail = Aggregate(parts: 1, keepsValues: false)
        detail.convert = { [unowned self] answer, output, _ in
            output.writeBytes(reply(in: answer.value ?? [], to: order))
        }
        let tag = expect(.converted, .write, detail)
        (keys.first ?? []).withUnsafeBytes { batch.program(program, key: $0, tag: tag) }
    }

    /// Encodes a script for the leader.
    ///
    /// The script delays its group's writes there, so the client must have a right to the stored keys that are known.
    func program(
        _ order: ScriptOrder,
        using keys: [[UInt8]],
        withSource hasSource: Bool,
        answerBytesMax: Int? = nil
    ) throws(RESPError) -> [UInt8] {
        let isFree = service.isAdministrator
        guard isFree || keys.allSatisfy({ $0.withUnsafeBytes(service.mayUse) }) else {
            throw .line(ClientSession.deniedError.respLine)
        }
        let isBrief = keys.isEmpty && !service.mayUse(UnsafeRawBufferPointer(start: nil, count: 0))
        let program = ScriptProgram(order, user: service.principal, isBrief: isBrief, answerBytesMax: answerBytesMax)
            .encoded(withSource: hasSource)
        guard program.count <= shared.settings.argumentBytesMax else {
            throw .overAtomicBytes("the script with its arguments", shared.settings.argumentBytesMax)
        }
        return program
    }

    /// A connection without a channel, which translates a script's commands on another thread as its client's would.
    static func translator(_ shared: RESPShared, _ loop: LoopContext, user: Principal?) -> RESPConnection {
        let info = ClientInfo(id: 0, remoteAddress: "", localAddress: "", connectedAt: 0, commandCount: 0)
        let connection = RESPConnection(shared, loop, info)
        connection.service.begin(as: user)
        return connection
    }

    /// Takes the slot for a reply that `endScript` writes; later commands wait until then.
    func beginScript() -> UInt64 {
        isScripting = true
        return expectCustom(.write)
    }

    func endScript(
        _ sequence: UInt64,
        _ outcome: OperationOutcome = .ok,
        _ write: @escaping @Sendable (inout ByteBuffer) -> Void
    ) {
        isScripting = false
        finish(sequence, outcome) { output, _ in write(&output) }
    }

    /// Sends a batch, and calls `next` with all replies or the first failure in a later turn of the event loop.
    func gather(
        _ batch: borrowing RequestBatch,
        from service: any KeyValueService,
        bytesMax: Int = .max,
        _ next: @escaping @Sendable (Result<[OwnedReply], ServiceError>) -> Void
    ) {
        let sink = GatheringSink(count: batch.items.count, bytesMax: bytesMax) {
            [shared, eventLoop = loop.eventLoop] results in
            let replies = Result { () throws(ServiceError) in
                try results.map { one throws(ServiceError) in try one.get() }
            }
            let charge = shared.settings.replies?.charge(for: (try? replies.get()) ?? [])
            // Never inside `submit`: a service that answers immediately would nest a call for each try.
            eventLoop.executeFairly { withExtendedLifetime(charge) { next(replies) } }
        }
        service.submit(batch, to: sink)
    }
}
