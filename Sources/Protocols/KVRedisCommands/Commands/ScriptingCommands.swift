import KVAccess
import KVRequests
import NIOCore

extension CommandGroup {
    /// Commands that run and keep Lua scripts and functions.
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
        (client, arguments) throws(RESPError) in
        try client.evaluate(arguments, isReadOnly: false)
    },
    Command("evalsha", -3, writingScript, "Runs a cached script by its digest.") {
        (client, arguments) throws(RESPError) in
        try client.evaluateKnown(arguments, isReadOnly: false)
    },
    Command("eval_ro", -3, readingScript, "Runs a script that writes nothing.") {
        (client, arguments) throws(RESPError) in
        try client.evaluate(arguments, isReadOnly: true)
    },
    Command("evalsha_ro", -3, readingScript, "Runs a cached read-only script.") {
        (client, arguments) throws(RESPError) in
        try client.evaluateKnown(arguments, isReadOnly: true)
    },
    Command("script", -2, [], subcommands: scriptSubcommands, "Manages the script cache.") {
        (client, arguments) throws(RESPError) in
        try client.script(arguments)
    },
    Command("fcall", -3, writingScript, "Calls a function of a library atomically.") {
        (client, arguments) throws(RESPError) in
        try client.callFunction(arguments, isReadOnly: false)
    },
    Command("fcall_ro", -3, readingScript, "Calls a function that has the flag no-writes.") {
        (client, arguments) throws(RESPError) in
        try client.callFunction(arguments, isReadOnly: true)
    },
    Command("function", -2, [.alone], subcommands: functionSubcommands, "Manages the cluster's libraries of functions.")
    {
        (client, arguments) throws(RESPError) in
        try client.manageFunctions(arguments)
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
    Subcommand("delete", 3, routing: .allShards(.allSucceeded), "DELETE library", "Removes a library."),
    Subcommand("dump", 2, "DUMP", "Returns all libraries as a payload for RESTORE."),
    Subcommand("flush", -2, routing: .allShards(.allSucceeded), "FLUSH [ASYNC|SYNC]", "Removes all libraries."),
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
        routing: .allShards(.allSucceeded),
        "LOAD [REPLACE] source",
        "Stores a library and returns its name."
    ),
    Subcommand(
        "restore",
        -3,
        routing: .allShards(.allSucceeded),
        "RESTORE payload [FLUSH|APPEND|REPLACE]",
        "Stores the libraries of a payload from DUMP."
    ),
    Subcommand("stats", 2, "STATS", "Shows a long-running function, and counts the libraries."),
    .help,
]

private let refusals = [RefusedCommands(of: "script", "debug", "there is no debugger")]

private let writingScript: Command.Flags = [.write, .mayOnlyRead, .waitsForWrites, .script]
private let readingScript: Command.Flags = [.readOnly, .waitsForWrites, .script]

private let unknownScript = RESPError.line("NOSCRIPT No matching script. Please use EVAL.")

extension Arguments {
    fileprivate func digest(_ index: Int) -> String { text(index).lowercased() }
}

// MARK: Handlers

extension RESPConnection {
    /// EVAL: script, count, keys, arguments.
    fileprivate func evaluate(_ arguments: Arguments, isReadOnly: Bool) throws(RESPError) {
        let input = try scriptInput(arguments, isReadOnly: isReadOnly)
        try start(try order(try shared.scripts.compile([UInt8](arguments[1]), sentAt: shared.settings.now()), input))
    }

    /// EVALSHA: digest, count, keys, arguments.
    fileprivate func evaluateKnown(_ arguments: Arguments, isReadOnly: Bool) throws(RESPError) {
        let input = try scriptInput(arguments, isReadOnly: isReadOnly)
        let digest = arguments.digest(1)
        if let script = capture == nil ? scriptStore.leased(digest) : shared.script(digest) {
            return try start(try order(script, input))
        }
        guard capture == nil else { throw unknownScript }
        let sequence = beginScript()
        scriptStore.fetch([digest]) { [self] failure in
            do throws(RESPError) {
                guard let script = shared.script(digest) else { throw failure ?? unknownScript }
                ScriptCall(try order(script, input), self, sequence).begin()
            } catch {
                endScript(sequence, .failed) { $0.writeError(error.text) }
            }
        }
    }

    /// Fetches or stores the scripts of a command that was just queued, because EXEC cannot wait for that.
    ///
    /// Returns whether it will answer the command.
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

    private var scriptStore: ScriptStore { ScriptStore(connection: self) }

    /// Holds back later commands until the returned completion answers this one; an error also fails an open transaction.
    private func replyLater(_ write: @escaping @Sendable (inout ByteBuffer) -> Void) -> ScriptStore.Completion {
        let sequence = beginScript()
        return { [self] error in
            guard let error else { return endScript(sequence, .ok, write) }
            queue?.isRefused = true
            endScript(sequence, .failed) { $0.writeError(error.text) }
        }
    }

    /// SCRIPT LOAD | EXISTS | FLUSH | KILL.
    fileprivate func script(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments) { return }
        let store = scriptStore
        if arguments.matches(1, "LOAD") {
            let script = try shared.scripts.check([UInt8](arguments[2]))
            guard let capture else { return store.load(script, replyLater { $0.writeBulk(script.digest) }) }
            // It was stored when it was queued, but a SCRIPT FLUSH may have come since.
            shared.scripts.keep(script, sentAt: shared.settings.now())
            capture.actions.append { store.loadInTurn(script, store.logFailure) }
            reply { output, _ in output.writeBulk(script.digest) }
        } else if arguments.matches(1, "EXISTS") {
            let digests = (2..<arguments.count).map(arguments.digest)
            let write: @Sendable (inout ByteBuffer) -> Void = { [shared] output in
                output.writeArrayHead(digests.count)
                for digest in digests { output.writeNumber(shared.script(digest) == nil ? 0 : 1) }
            }
            if capture == nil { store.fetch(digests, replyLater(write)) } else { reply { output, _ in write(&output) } }
        } else if arguments.matches(1, "FLUSH") {
            let isKnown = arguments.count == 2 || arguments.matches(2, "SYNC") || arguments.matches(2, "ASYNC")
            guard isKnown, arguments.count <= 3 else { throw .line("ERR SCRIPT FLUSH only support SYNC|ASYNC option") }
            // All users share the script cache.
            guard shared.authenticator?.control.isRequired != true || service.isAdministrator else {
                throw .line("NOPERM only administrators may run this command")
            }
            audit(action: "SCRIPT FLUSH")
            shared.forgetScripts()
            guard let capture else { return store.flush(replyLater { $0.writeSimple("OK") }) }
            capture.actions.append { store.flush(store.logFailure) }
            replyOK()
        } else {
            try killScript(isFunction: false)
        }
    }
}
