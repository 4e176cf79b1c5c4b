import KVAccess
import KVBase
import KVRequests
import KVScript

/// The keys and arguments of an EVAL or FCALL.
struct ScriptInput: Sendable {
    static var keysMax: Int { Limit.scriptKeys.value }

    let words: ScriptWords
    /// Whether the script was called with a read-only command, such as EVAL_RO or FCALL_RO.
    let isReadOnly: Bool

    var slots: [Slot] { words.keys.map { Slot(key: $0) } }
}

/// The steps that EVAL and FCALL share.
struct ScriptLauncher: CommandHandlers {
    let session: RedisSession

    func scriptInput(_ arguments: Arguments, isReadOnly: Bool) throws(RESPError) -> ScriptInput {
        let end = 3 + (try arguments.scriptKeyCount())
        guard end - 3 <= ScriptInput.keysMax else {
            throw .line("ERR a script may name at most \(ScriptInput.keysMax) keys; divide them among several calls")
        }
        for index in 3..<end {
            let key = arguments[index]
            if database == .first {
                try requireLength(ofKey: key)
            } else {
                try requireLength(ofKey: database.stored(key))
            }
        }
        if shared.settings.isRedirecting, Set((3..<end).map { Slot(key: arguments[$0]) }).count > 1 { throw .crossSlot }
        let words = ScriptWords(3..<arguments.count, keyCount: end - 3) { arguments[$0] }
        return ScriptInput(words: words, isReadOnly: isReadOnly)
    }

    /// Describes a call of a script or function, with this client's database and protocol version.
    func order(
        _ script: CachedScript,
        function: LibraryFunction? = nil,
        _ input: ScriptInput
    ) throws(RESPError) -> ScriptOrder {
        let flags = function?.flags ?? script.flags
        guard !flags.contains(.noCluster) || !shared.settings.isRedirecting else {
            throw .own("ERR Can not run script on cluster, 'no-cluster' flag is set.")
        }
        guard function == nil || !input.isReadOnly || flags.contains(.noWrites) else {
            throw .own("ERR Can not execute a script with write flag using *_ro command.")
        }
        return ScriptOrder(
            script: script,
            function: function?.name,
            words: input.words,
            isReadOnly: input.isReadOnly || flags.contains(.noWrites),
            database: database,
            isRESP3: isRESP3,
            isOfOneSlot: shared.settings.isRedirecting && !maySpanSlots(script, flags),
            isOverDataLimit: try session.admission.isOverDataLimit(for: script, flags, isReadOnly: input.isReadOnly),
            lacksReplicas: try session.admission.lacksReplicas(for: script, flags, isReadOnly: input.isReadOnly),
            isNamedReadOnly: input.isReadOnly,
            trackingMark: session.tracking.tracker?.scriptMark
        )
    }

    /// As in Redis Cluster, a script without a shebang line may use undeclared keys of other slots.
    private func maySpanSlots(_ script: CachedScript, _ flags: ScriptFlags) -> Bool {
        service.shardLayout.speaksVersion2
            && (flags.contains(.allowCrossSlotKeys) || !ScriptHeader.begins(script.source))
    }

    /// The scope with which a script is first sent; an older leader could not decode that of the cluster listener.
    var initialScope: ListingScope {
        shared.settings.isRedirecting && service.shardLayout.speaksVersion2 ? .notSent : .all
    }

    /// Starts a script once the earlier commands are answered, or in a sequence with them.
    func start(_ order: ScriptOrder) {
        session.pipeline.enqueue(byteCount: order.words.encoded.count) { work(for: order, $0) }
    }

    /// Queues a script whose code must be looked up; later commands wait undispatched until `resolve` is called.
    func startUnresolved(_ input: ScriptInput) -> WaitingCommand {
        let command = session.pipeline.enqueue(byteCount: input.words.encoded.count) { _ in .unresolvedScript(input) }
        session.pipeline.holdCommands(until: command.number)
        return command
    }

    func resolve(_ command: WaitingCommand, _ order: () throws(RESPError) -> ScriptOrder) {
        guard !session.isClosed else { return }
        session.pipeline.releaseLaterCommands()
        do throws(RESPError) { command.work = work(for: try order(), command.number) } catch {
            session.writeGuard.noteFailure(of: command.number, error)
            command.work = .error(error.text)
        }
        session.markDirty()
    }

    private func work(for order: ScriptOrder, _ number: UInt64) -> WaitingCommand.Work {
        let call = ScriptCall(order, session, number)
        if call.holdsCommands { session.pipeline.holdCommands(until: number) }
        return .script(call)
    }

    /// Adds a script to the transaction that EXEC is building; it will run at the leader.
    func addToTransaction(_ order: ScriptOrder, isHidden: Bool = false) throws(RESPError) {
        try addMessages(routedBy: order.words.keys.first)
        var (first, program): ([UInt8]?, [UInt8]) = (nil, [])
        order.visitStoredKeys(first: 1) { first = Array($0) }
        // The leader cannot ask in the middle of a transaction, so each call has the slots, and the first has the source.
        var scope = initialScope
        if scope == .notSent, let map = shared.clusterMap { scope = shared.listingScope(of: info, by: map) }
        try session.destination.addScript(order.script) { isShared throws(RESPError) in
            try self.program(order, scope: scope).append(to: &program, withSource: !isShared)
            try requireRoom(forProgramOf: program.count)
        }
        let detail = Aggregate(parts: 1, keepsValues: false)
        detail.convert = { answer, output, _ in
            if !isHidden { output.writeBytes(session.tracking.extractReply(in: answer.value ?? [], to: order)) }
        }
        if isHidden { session.destination.hideLastReply() }
        let tag = expect(.converted, .write, detail)
        (first ?? []).withUnsafeBytes { batch.program(program, key: $0, tag: tag) }
        if let first, needsCoordinator(order, routedBy: Slot(key: first)) {
            session.destination.noteSeveralGroups()
        }
    }

    /// Whether a call's stored keys are in several groups, or a similar call has recently used several groups.
    func needsCoordinator(_ order: ScriptOrder, routedBy slot: Slot) -> Bool {
        let layout = service.shardLayout
        guard layout.isDivided, !shared.settings.isRedirecting else { return false }
        return layout.needsCoordinator(for: order.slots)
            || shared.spanningScripts.contains(order.call(routedBy: slot), now: shared.settings.now())
    }

    /// Prepares a script for the leader.
    ///
    /// The client must have permission for all its keys before the script is sent, because a running script delays the
    /// other writes of its group. If the script names no key, `undeclaredKey` is checked instead.
    func program(
        _ order: ScriptOrder,
        scope: ListingScope,
        undeclaredKey: [UInt8]? = nil,
        answerBytesMax: Int? = nil
    ) throws(RESPError) -> ScriptProgram {
        if !service.isAdministrator {
            var isAllowed = undeclaredKey?.withUnsafeBytes(service.mayUse) ?? true
            order.visitStoredKeys { isAllowed = isAllowed && service.mayUse($0) }
            guard isAllowed else { throw RESPError(ClientSession.deniedError) }
        }
        let isBrief = order.words.keyCount == 0 && undeclaredKey == nil && !service.mayUse(.empty)
        return ScriptProgram(
            order,
            user: service.principal,
            isBrief: isBrief,
            answerBytesMax: answerBytesMax,
            scope: scope
        )
    }

    func requireRoom(forProgramOf byteCount: Int) throws(RESPError) {
        guard byteCount > shared.settings.argumentBytesMax else { return }
        throw .overAtomicBytes("the script with its arguments", shared.settings.argumentBytesMax)
    }
}
