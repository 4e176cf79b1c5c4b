import KVAccess
import KVBase

/// The keys and arguments of an EVAL or FCALL.
struct ScriptInput: Sendable {
    static let keysMax = 65_536

    let keys: [[UInt8]]
    let arguments: [[UInt8]]
    /// Whether the script was called with a read-only command, such as EVAL_RO or FCALL_RO.
    let isReadOnly: Bool
}

/// The steps that EVAL and FCALL share.
struct ScriptLauncher: CommandHandlers {
    let session: RedisSession

    func scriptInput(_ arguments: Arguments, isReadOnly: Bool) throws(RESPError) -> ScriptInput {
        let end = 3 + (try arguments.scriptKeyCount())
        guard end - 3 <= ScriptInput.keysMax else {
            throw .line("ERR a script may name at most \(ScriptInput.keysMax) keys; divide them among several calls")
        }
        let keys = (3..<end).map { [UInt8](arguments[$0]) }
        for key in keys { try requireLength(ofKey: database == .first ? key : database.stored(key)) }
        if shared.settings.isRedirecting, Set(keys.map { Slot(key: $0) }).count > 1 { throw .crossSlot }
        let rest = (end..<arguments.count).map { [UInt8](arguments[$0]) }
        return ScriptInput(keys: keys, arguments: rest, isReadOnly: isReadOnly)
    }

    /// Describes a call of a script or function, with this client's database and protocol version.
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
            isOverDataLimit: try session.admission.isOverDataLimit(for: script, flags, isReadOnly: input.isReadOnly),
            lacksReplicas: try session.admission.lacksReplicas(for: script, flags, isReadOnly: input.isReadOnly),
            isNamedReadOnly: input.isReadOnly,
            trackingMark: session.tracking.tracker?.scriptMark
        )
    }

    /// Starts a script; later commands wait until it has ended.
    func start(_ order: ScriptOrder) {
        let call = ScriptCall(order, session, session.pipeline.expectCustom())
        // Start in a later task, because the current command must first be removed from the input buffer.
        loop.eventLoop.execute { call.begin() }
    }

    /// Adds a script to the transaction that EXEC is building; it will run at the leader.
    func addToTransaction(_ order: ScriptOrder) throws(RESPError) {
        // Always include the source, because the leader cannot ask for it in the middle of a transaction.
        let keys = order.storedKeys
        let program = try program(order, using: keys, withSource: true)
        let detail = Aggregate(parts: 1, keepsValues: false)
        detail.convert = { answer, output, _ in
            output.writeBytes(session.tracking.extractReply(in: answer.value ?? [], to: order))
        }
        let tag = expect(.converted, .write, detail)
        (keys.first ?? []).withUnsafeBytes { batch.program(program, key: $0, tag: tag) }
        if let first = keys.first, needsCoordinator(order, keys, routedBy: first) {
            session.destination.noteSeveralGroups()
        }
    }

    /// Whether a call's stored keys are in several groups, or a similar call has recently used several groups.
    func needsCoordinator(_ order: ScriptOrder, _ keys: [[UInt8]], routedBy key: [UInt8]) -> Bool {
        let layout = service.shardLayout
        guard layout.coordinates, !order.isOfOneSlot else { return false }
        return layout.needsCoordinator(for: keys.lazy.map { Slot(key: $0) })
            || shared.spanningScripts.contains(order.call(routedBy: key), now: shared.settings.now())
    }

    /// Encodes a script for the leader.
    ///
    /// The client must have permission for all of `keys` before the script is sent, because a running script delays the
    /// other writes of its group.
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
}
