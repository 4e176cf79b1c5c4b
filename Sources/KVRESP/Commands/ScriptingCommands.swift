import KVAccess
import KVService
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
        "Forgets all scripts of this listener."
    ),
    Subcommand(
        "kill",
        2,
        routing: .allShards(.oneSucceeded),
        "KILL",
        "Ends the script that makes this node busy."
    ),
    Subcommand("load", 3, routing: .allNodes(.allSucceeded), "LOAD script", "Caches a script and returns its digest."),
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

// MARK: Handlers

extension RESPConnection {
    /// EVAL: script, count, keys, arguments.
    fileprivate func evaluate(_ arguments: Arguments, isReadOnly: Bool) throws(RESPError) {
        let input = try scriptInput(arguments, isReadOnly: isReadOnly)
        try start(try order(try shared.scripts.compile([UInt8](arguments[1])), input))
    }

    /// EVALSHA: digest, count, keys, arguments.
    fileprivate func evaluateKnown(_ arguments: Arguments, isReadOnly: Bool) throws(RESPError) {
        let input = try scriptInput(arguments, isReadOnly: isReadOnly)
        guard let script = shared.scripts.find(arguments.text(1).lowercased()) else {
            throw .line("NOSCRIPT No matching script. Please use EVAL.")
        }
        try start(try order(script, input))
    }

    /// SCRIPT LOAD | EXISTS | FLUSH | KILL.
    fileprivate func script(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments) { return }
        if arguments.matches(1, "LOAD") {
            let digest = try shared.scripts.compile([UInt8](arguments[2])).digest
            reply { output, _ in output.writeBulk(digest) }
        } else if arguments.matches(1, "EXISTS") {
            let known = (2..<arguments.count).map { shared.scripts.find(arguments.text($0).lowercased()) != nil }
            reply { output, _ in
                output.writeArrayHead(known.count)
                for isKnown in known { output.writeNumber(isKnown ? 1 : 0) }
            }
        } else if arguments.matches(1, "FLUSH") {
            let isKnown = arguments.count == 2 || arguments.matches(2, "SYNC") || arguments.matches(2, "ASYNC")
            guard isKnown, arguments.count <= 3 else { throw .line("ERR SCRIPT FLUSH only support SYNC|ASYNC option") }
            // All users share the script cache.
            guard shared.authenticator?.control.isRequired != true || service.isAdministrator else {
                throw .line("NOPERM only administrators may run this command")
            }
            audit(action: "SCRIPT FLUSH")
            shared.scripts.removeAll()
            replyOK()
        } else {
            try killScript(isFunction: false)
        }
    }
}
