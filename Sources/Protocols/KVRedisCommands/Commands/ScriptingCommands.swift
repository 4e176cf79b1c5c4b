import KVAccess
import KVRequests
import NIOCore

extension CommandGroup {
    static let scripting = CommandGroup(
        "scripting",
        category: .scripting,
        reasonAgainstScripts: "scripts cannot run or manage other scripts",
        commands: entries,
        refused: refusals
    )
}

private let entries: [Command] = [
    Command("eval", -3, writingScript, "Runs a script atomically.") {
        (session, arguments) throws(RESPError) in
        try session.scripts.start(ScriptingCommands(session: session).compile(arguments, isReadOnly: false))
    }.nested { (session, arguments) throws(RESPError) in
        try session.scripts.addToTransaction(ScriptingCommands(session: session).compile(arguments, isReadOnly: false))
    },
    Command("evalsha", -3, writingScript, "Runs a cached script by its digest.") {
        (session, arguments) throws(RESPError) in
        try ScriptingCommands(session: session).evaluateKnown(arguments, isReadOnly: false)
    }.nested { (session, arguments) throws(RESPError) in
        try ScriptingCommands(session: session).evaluateKnownInTransaction(arguments, isReadOnly: false)
    },
    Command("eval_ro", -3, readingScript, "Runs a script that writes nothing.") {
        (session, arguments) throws(RESPError) in
        try session.scripts.start(ScriptingCommands(session: session).compile(arguments, isReadOnly: true))
    }.nested { (session, arguments) throws(RESPError) in
        try session.scripts.addToTransaction(ScriptingCommands(session: session).compile(arguments, isReadOnly: true))
    },
    Command("evalsha_ro", -3, readingScript, "Runs a cached read-only script.") {
        (session, arguments) throws(RESPError) in
        try ScriptingCommands(session: session).evaluateKnown(arguments, isReadOnly: true)
    }.nested { (session, arguments) throws(RESPError) in
        try ScriptingCommands(session: session).evaluateKnownInTransaction(arguments, isReadOnly: true)
    },
    Command("script", -2, [], subcommands: scriptSubcommands, "Manages the script cache.") {
        (session, arguments) throws(RESPError) in
        try ScriptingCommands(session: session).script(arguments)
    }.nested { (session, arguments) throws(RESPError) in
        try ScriptingCommands(session: session).scriptInTransaction(arguments)
    },
    Command("fcall", -3, writingScript, "Calls a function of a library atomically.") {
        (session, arguments) throws(RESPError) in
        try FunctionCommands(session: session).callFunction(arguments, isReadOnly: false)
    }.nested { (session, arguments) throws(RESPError) in
        try FunctionCommands(session: session).callInTransaction(arguments, isReadOnly: false)
    },
    Command("fcall_ro", -3, readingScript, "Calls a function that has the flag no-writes.") {
        (session, arguments) throws(RESPError) in
        try FunctionCommands(session: session).callFunction(arguments, isReadOnly: true)
    }.nested { (session, arguments) throws(RESPError) in
        try FunctionCommands(session: session).callInTransaction(arguments, isReadOnly: true)
    },
    Command("function", -2, [.alone], subcommands: functionSubcommands, "Manages the cluster's libraries of functions.")
    {
        (session, arguments) throws(RESPError) in
        try FunctionCommands(session: session).manageFunctions(arguments)
    },
]

private let scriptSubcommands: [Subcommand] = [
    Subcommand(
        "exists",
        -3,
        routing: .allShards(.logicalAnd),
        "EXISTS digest …",
        "Returns 1 for each cached script, and 0 otherwise."
    ),
    Subcommand(
        "flush",
        -2,
        routing: .allNodes(.allSucceeded),
        "FLUSH [ASYNC|SYNC]",
        "Forgets all scripts of the cluster."
    ),
    Subcommand(
        "kill",
        2,
        routing: .allShards(.oneSucceeded),
        "KILL",
        "Ends the script that makes this node busy."
    ),
    Subcommand("load", 3, routing: .allNodes(.allSucceeded), "LOAD script", "Stores a script and returns its digest."),
    .help,
]

private let functionSubcommands: [Subcommand] = [
    Subcommand(
        "delete",
        3,
        categories: [.write],
        routing: .allShards(.allSucceeded),
        "DELETE library",
        "Removes a library."
    ),
    Subcommand("dump", 2, "DUMP", "Returns all libraries as a payload for RESTORE."),
    Subcommand(
        "flush",
        -2,
        categories: [.write],
        routing: .allShards(.allSucceeded),
        "FLUSH [ASYNC|SYNC]",
        "Removes all libraries."
    ),
    Subcommand(
        "kill",
        2,
        routing: .allShards(.oneSucceeded),
        "KILL",
        "Ends the function that makes this node busy."
    ),
    Subcommand("list", -2, "LIST [LIBRARYNAME pattern] [WITHCODE]", "Lists the libraries and their functions."),
    Subcommand(
        "load",
        -3,
        categories: [.write],
        routing: .allShards(.allSucceeded),
        "LOAD [REPLACE] source",
        "Stores a library and returns its name."
    ),
    Subcommand(
        "restore",
        -3,
        categories: [.write],
        routing: .allShards(.allSucceeded),
        "RESTORE payload [FLUSH|APPEND|REPLACE]",
        "Stores the libraries of a payload from DUMP."
    ),
    Subcommand("stats", 2, "STATS", "Shows a long-running function, and counts the libraries."),
    .help,
]

private let refusals = [RefusedCommands(of: "script", "debug", "there is no debugger")]

private let writingScript: Command.Flags = [.write, .script]
private let readingScript: Command.Flags = [.readOnly, .script]

private let unknownScript = RESPError.own("NOSCRIPT No matching script. Please use EVAL.")

extension Arguments {
    fileprivate func digest(_ index: Int) -> String {
        let isLowerCase = self[index].allSatisfy { $0 &- UInt8(ascii: "A") >= 26 }
        return isLowerCase ? text(index) : text(index).lowercased()
    }
}

// MARK: Handlers

struct ScriptingCommands: CommandHandlers {
    let session: RedisSession

    /// Parses `EVAL script numkeys [key ...] [arg ...]`, and compiles the script.
    fileprivate func compile(_ arguments: Arguments, isReadOnly: Bool) throws(RESPError) -> ScriptOrder {
        let input = try session.scripts.scriptInput(arguments, isReadOnly: isReadOnly)
        return try session.scripts.order(
            try shared.scripts.compile(argument: arguments[1], sentAt: shared.settings.now()),
            input
        )
    }

    /// Runs a queued EVALSHA during EXEC; `prepareScripts` fetched the script when the command was queued.
    fileprivate func evaluateKnownInTransaction(_ arguments: Arguments, isReadOnly: Bool) throws(RESPError) {
        let input = try session.scripts.scriptInput(arguments, isReadOnly: isReadOnly)
        guard let script = shared.script(arguments.digest(1)) else { throw unknownScript }
        try session.scripts.addToTransaction(try session.scripts.order(script, input))
    }

    /// Handles `EVALSHA digest numkeys [key ...] [arg ...]`.
    fileprivate func evaluateKnown(_ arguments: Arguments, isReadOnly: Bool) throws(RESPError) {
        let input = try session.scripts.scriptInput(arguments, isReadOnly: isReadOnly)
        let digest = arguments.digest(1)
        if let script = scriptStore.leased(digest) {
            return session.scripts.start(try session.scripts.order(script, input))
        }
        let command = session.scripts.startUnresolved(input)
        scriptStore.fetch([digest]) { failure in
            session.scripts.resolve(command) { () throws(RESPError) in
                guard let script = shared.script(digest) else { throw failure ?? unknownScript }
                return try session.scripts.order(script, input)
            }
        }
    }

    /// Fetches or stores the scripts that a command in MULTI needs, because EXEC cannot wait for scripts.
    ///
    /// Returns true if this method will send the QUEUED reply, in which case the caller must not send it.
    func prepareScripts(forQueued name: String, _ arguments: Arguments) -> Bool {
        var queued: ScriptStore.Completion { replyLater { $0.writeSimple("QUEUED") } }
        if name.hasPrefix("evalsha"), scriptStore.leased(arguments.digest(1)) == nil {
            scriptStore.fetch([arguments.digest(1)], queued)
        } else if name == "script", arguments.matches(1, "EXISTS") {
            scriptStore.fetch((2..<arguments.count).map(arguments.digest), queued)
        } else if name == "script", arguments.matches(1, "LOAD"),
            let script = try? shared.scripts.check(Array(arguments[2]))
        {
            scriptStore.load(script, queued)
        } else {
            return false
        }
        return true
    }

    private var scriptStore: ScriptStore { ScriptStore(session: session) }

    /// Returns a completion that answers the current command.
    ///
    /// Later commands wait until it is called. An error also makes an open transaction fail.
    private func replyLater(_ write: @escaping @Sendable (inout ByteBuffer) -> Void) -> ScriptStore.Completion {
        let sequence = session.pipeline.expectCustom()
        return { error in
            guard let error else { return session.replies.answer(sequence, .ok, write) }
            session.writeGuard.noteFailure(ofCode: sequence, error)
            session.replies.answer(sequence, .failed) { $0.writeError(error.text) }
        }
    }

    /// SCRIPT LOAD | EXISTS | FLUSH | KILL.
    fileprivate func script(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments) { return }
        if arguments.matches(1, "LOAD") {
            let script = try shared.scripts.check([UInt8](arguments[2]))
            scriptStore.load(script, replyLater { $0.writeBulk(script.digest) })
        } else if arguments.matches(1, "EXISTS") {
            let digests = (2..<arguments.count).map(arguments.digest)
            scriptStore.fetch(digests, replyLater { writePresence(of: digests, to: &$0) })
        } else if arguments.matches(1, "FLUSH") {
            try flushCache(arguments)
            scriptStore.flush(replyLater { $0.writeSimple("OK") })
        } else {
            try BusyCommands(session: session).killScript(isFunction: false)
        }
    }

    /// Runs a SCRIPT command as part of EXEC.
    ///
    /// The reply comes from this listener's cache. The stored scripts are changed only after the transaction commits.
    fileprivate func scriptInTransaction(_ arguments: Arguments) throws(RESPError) {
        let store = scriptStore
        if arguments.matches(1, "LOAD") {
            let script = try shared.scripts.check([UInt8](arguments[2]))
            // Store the script again: a SCRIPT FLUSH may have removed it since this command was queued.
            shared.scripts.keep(script, sentAt: shared.settings.now())
            afterCommit { store.loadInTurn(script, store.logFailure) }
            reply { output, _ in output.writeBulk(script.digest) }
        } else if arguments.matches(1, "EXISTS") {
            reply { output, _ in writePresence(of: (2..<arguments.count).map(arguments.digest), to: &output) }
        } else if arguments.matches(1, "FLUSH") {
            try flushCache(arguments)
            session.destination.afterFirstCommit { store.flush(store.logFailure) }
            replyOK()
        } else {
            try script(arguments)
        }
    }

    private func writePresence(of digests: [String], to output: inout ByteBuffer) {
        output.writeArrayHead(digests.count)
        for digest in digests { output.writeNumber(shared.script(digest) == nil ? 0 : 1) }
    }

    /// Authorizes SCRIPT FLUSH, and empties this listener's cache.
    private func flushCache(_ arguments: Arguments) throws(RESPError) {
        let isKnown = arguments.count == 2 || arguments.matches(2, "SYNC") || arguments.matches(2, "ASYNC")
        guard isKnown, arguments.count <= 3 else { throw .own("ERR SCRIPT FLUSH only support SYNC|ASYNC option") }
        // Only administrators may flush the script cache, because all users share it.
        guard service.mayAdminister else {
            throw .own("NOPERM only administrators may run this command")
        }
        session.auditor.audit(action: "SCRIPT FLUSH")
        shared.forgetScripts()
    }
}
