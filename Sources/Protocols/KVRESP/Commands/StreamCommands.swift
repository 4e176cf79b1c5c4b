import KVBase
import KVRequests

extension CommandGroup {
    /// Commands on streams and their consumer groups.
    static let stream = CommandGroup("stream", category: .stream, commands: entries)
}

private let entries: [Command] = [
    Command(.xadd, "Appends an entry, and can trim the stream."),
    Command(.xlen, "Counts the entries."),
    Command(.xrange, "Reads a range of entries."),
    Command(.xrevrange, "Reads a range of entries, the newest first."),
    Command(.xtrim, "Removes the oldest entries."),
    Command(.xdel, "Removes entries by their ids."),
    Command(.xsetid, "Sets the stream's last id and its counters."),
    Command(.xack, "Acknowledges entries that a group has delivered."),
    Command(.xpending, "Lists the entries that are delivered but not acknowledged."),
    Command(.xclaim, "Gives pending entries to another consumer."),
    Command(.xautoclaim, "Finds idle pending entries and gives them to a consumer."),
    readingCommand(.xread, "Reads new entries of several streams, and can wait for them."),
    readingCommand(.xreadgroup, "Reads entries as a consumer of a group, and can wait for them."),
    container("xgroup", .write, "Manages consumer groups.") {
        [
            (.xgroupCreate, "key group id|$ [MKSTREAM] [ENTRIESREAD count]", "Creates a group."),
            (.xgroupSetID, "key group id|$ [ENTRIESREAD count]", "Sets the id after which the group reads on."),
            (.xgroupDestroy, "key group", "Removes a group with its consumers and pending entries."),
            (.xgroupCreateConsumer, "key group consumer", "Creates a consumer."),
            (.xgroupDelConsumer, "key group consumer", "Removes a consumer with its pending entries."),
        ]
    },
    container("xinfo", .readOnly, "Describes a stream, its groups or their consumers.") {
        [
            (.xinfoStream, "key [FULL [COUNT count]]", "Describes a stream."),
            (.xinfoGroups, "key", "Lists the stream's groups."),
            (.xinfoConsumers, "key group", "Lists the consumers of a group."),
        ]
    },
    Command("xload", -4, .write, keys: .first(.update), "Adds the items of an exported stream to a stream.") {
        (client, arguments) throws(RESPError) in
        try client.loadStream(arguments)
    },
]

private func readingCommand(_ command: CollectionCommand, _ summary: String) -> Command {
    let plain = Command(command, summary)
    return Command(plain.name, plain.arity, plain.flags.union(.blocking), keys: plain.keys, summary) {
        (client, arguments) throws(RESPError) in
        let options: StreamReadOptions
        do throws(ServiceError) {
            options = try StreamReadOptions(command, count: arguments.count - 1) { arguments[$0 + 1] }
        } catch {
            throw .line(error.respLine)
        }
        guard options.blockMilliseconds != nil, client.capture == nil else {
            try plain.handler(client, arguments)
            if client.capture == nil { RESPConnection.noteConsumer(options, arguments, in: &client.batch) }
            return
        }
        try client.blockOnStreams(command, arguments)
    }
}

/// A command whose subcommands are commands of the engine, each with its key first.
private func container(
    _ name: String,
    _ flags: Command.Flags,
    _ summary: String,
    parts: () -> [(command: CollectionCommand, usage: String, summary: String)]
) -> Command {
    let keys = CommandKeys.second(flags == .write ? .update : .read)
    let words = parts().map { String($0.command.name.dropFirst(name.count + 1)) }
    let subcommands = zip(words, parts()).map { word, part in
        let arity = part.command.arity + part.command.arity.signum()
        return Subcommand(word, arity, keys: keys, "\(word.uppercased()) \(part.usage)", part.summary)
    }
    let commands = Dictionary(uniqueKeysWithValues: zip(words, parts().map { Command($0.command, $0.summary) }))
    let allFlags = flags.union(.allowedInScripts)
    return Command(name, -2, allFlags, keys: keys, subcommands: subcommands + [.help], summary) {
        (client, arguments) throws(RESPError) in
        if client.isHelp(arguments) { return }
        // Scripts get here without the checks that a connection makes.
        let word = arguments.shown(1, bytesMax: 128)
        guard let command = commands[word.lowercased()] else {
            throw .line("ERR unknown subcommand '\(word)'. Try \(name.uppercased()) HELP.")
        }
        guard command.accepts(argumentCount: arguments.count - 1) else { throw .wrongArity(command.name) }
        try command.handler(client, arguments.dropping(1))
    }
}

extension RESPConnection {
    /// XLOAD key member value [member value …].
    fileprivate func loadStream(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count.isMultiple(of: 2) else { throw .wrongArity("xload") }
        let items = stride(from: 2, to: arguments.count, by: 2).map {
            CollectionElement(Array(arguments[$0]), value: Array(arguments[$0 + 1]))
        }
        let load = CollectionLoad(.stream, items, mode: .extend, expiry: .keep)
        let words = load.arguments(key: Array(try key(arguments, 1)))
        try requireFit(words.lazy.map(\.count))
        batch.collection(load.command, words, tag: expect(.result, .write))
    }
}
