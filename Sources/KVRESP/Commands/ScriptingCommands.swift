import KVAccess
import KVScript
import KVService
import NIOCore

extension CommandGroup {
    /// Commands that run and cache Lua scripts.
    static let scripting = CommandGroup(
        "scripting",
        category: .scripting,
        reasonAgainstScripts: "scripts cannot run or manage other scripts",
        commands: entries,
        refused: refusals
    )
}

private let entries: [Command] = [
    Command("eval", -3, writingScript, "Runs a script atomically on keys of one slot.") {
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
    Command("function", -2, [], subcommands: functionSubcommands, "Manages functions, of which there are none.") {
        (client, arguments) throws(RESPError) in
        if !client.isHelp(arguments) { client.replyOK() }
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
        "Has no effect: long scripts stop automatically."
    ),
    Subcommand("load", 3, routing: .allNodes(.allSucceeded), "LOAD script", "Caches a script and returns its digest."),
    .help,
]

private let functionSubcommands: [Subcommand] = [
    Subcommand("flush", -2, routing: .allShards(.allSucceeded), "FLUSH [ASYNC|SYNC]", "Has no effect."),
    .help,
]

private let noFunctions = "functions are not supported: send the script with EVAL"

private let refusals: [RefusedCommands] = [
    RefusedCommands("fcall fcall_ro", noFunctions),
    RefusedCommands(of: "function", "delete dump kill list load restore stats", noFunctions),
    RefusedCommands(of: "script", "debug", "there is no debugger"),
]

private let writingScript: Command.Flags = [.write, .mayOnlyRead, .waitsForWrites, .alone, .script]
private let readingScript: Command.Flags = [.readOnly, .waitsForWrites, .alone, .script]

// MARK: Handlers

extension RESPConnection {
    /// EVAL: script, count, keys, arguments.
    fileprivate func evaluate(_ arguments: Arguments, isReadOnly: Bool) throws(RESPError) {
        let keyCount = try scriptKeyCount(arguments)
        try start(try shared.scripts.compile([UInt8](arguments[1])), arguments, keyCount, isReadOnly)
    }

    /// EVALSHA: digest, count, keys, arguments.
    fileprivate func evaluateKnown(_ arguments: Arguments, isReadOnly: Bool) throws(RESPError) {
        let keyCount = try scriptKeyCount(arguments)
        let digest = arguments.text(1).lowercased()
        guard let script = shared.scripts.find(digest) else {
            throw .line("NOSCRIPT No matching script. Please use EVAL.")
        }
        try start(script, arguments, keyCount, isReadOnly)
    }

    /// The number of keys that follow the second argument.
    func scriptKeyCount(_ arguments: Arguments) throws(RESPError) -> Int {
        let count = try arguments.integer(2)
        guard count <= arguments.count - 3 else {
            throw .line("ERR Number of keys can't be greater than number of args")
        }
        guard count >= 0 else { throw .line("ERR Number of keys can't be negative") }
        return Int(count)
    }

    private func start(
        _ script: CachedScript,
        _ arguments: Arguments,
        _ keyCount: Int,
        _ isReadOnly: Bool
    ) throws(RESPError) {
        guard !script.code.refusesCluster || !shared.settings.isRedirecting else {
            throw .line("ERR Can not run script on cluster, 'no-cluster' flag is set.")
        }
        var keys: [[UInt8]] = []
        for index in 3..<(3 + keyCount) { keys.append([UInt8](try key(arguments, index))) }
        let order = ScriptOrder(
            script: script,
            keys: keys,
            arguments: (3 + keyCount..<arguments.count).map { [UInt8](arguments[$0]) },
            isReadOnly: isReadOnly || script.code.isReadOnly
        )
        let call = ScriptCall(order, self, expectCustom(.write))
        isScripting = true
        // Deferred, because this command must first be consumed from the input.
        loop.eventLoop.execute { call.begin() }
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
            shared.scripts.removeAll()
            replyOK()
        } else {
            // KILL.
            throw .line("NOTBUSY No scripts in execution right now.")
        }
    }
}
