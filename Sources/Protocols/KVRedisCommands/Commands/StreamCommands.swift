import KVBase
import KVRequests

extension CommandGroup {
    static let stream = CommandGroup("stream", category: .stream, commands: tableEntries + entries)
}

private let tableEntries = Command.all(in: .stream) { $0.keyLayout == .streams ? readingCommand($0) : Command($0) }

private let entries: [Command] = [
    container("xgroup", .write, "Manages consumer groups."),
    container("xinfo", .readOnly, "Describes a stream, its groups or their consumers."),
    Command("xload", -4, .write, keys: .first(.update), "Adds the items of an exported stream to a stream.") {
        (session, arguments) throws(RESPError) in
        try StreamCommands(session: session).loadStream(arguments)
    },
]

private func readingCommand(_ command: CollectionCommand) -> Command {
    let plain = Command(command)
    return Command(plain.name, plain.arity, plain.flags.union(.blocking), keys: plain.keys, plain.summary) {
        (session, arguments) throws(RESPError) in
        let options = try readOptions(command, arguments)
        guard options.blockMilliseconds == nil else {
            return try StreamReads(session: session).blockOnStreams(command, arguments)
        }
        guard options.group != nil else {
            try plain.handler(session, arguments)
            return StreamReads(session: session).allowLongReply(options, arguments)
        }
        var notes = RequestBatch()
        notes.redirects = session.shared.settings.isRedirecting
        StreamReads.noteConsumer(options, arguments, in: &notes)
        guard !notes.items.isEmpty else { return try plain.handler(session, arguments) }
        // The notes do not wait in the `Sequencer`, so no earlier write may move there.
        session.pipeline.submitBatch()
        try plain.handler(session, arguments)
        session.pipeline.submit(unanswered: notes)
    }.nested { (session, arguments) throws(RESPError) in
        if try readOptions(command, arguments).group == nil { session.destination.noteStreamRead() }
        try plain.handler(session, arguments)
    }
}

private func readOptions(_ command: CollectionCommand, _ arguments: Arguments) throws(RESPError) -> StreamReadOptions {
    do throws(ServiceError) {
        return try StreamReadOptions(command, count: arguments.count - 1) { arguments[$0 + 1] }
    } catch {
        throw RESPError(error)
    }
}

/// Builds XGROUP or XINFO.
///
/// Each subcommand is a collection command whose first argument is the key.
private func container(_ name: String, _ flags: Command.Flags, _ summary: String) -> Command {
    let parts = CollectionCommand.Group.stream.rows.filter { $0.name.hasPrefix(name + "|") }
    let keys = CommandKeys.second(flags == .write ? .update : .read)
    let words = parts.map { String($0.command.name.dropFirst(name.count + 1)) }
    let subcommands = zip(words, parts).map { word, part in
        let arity = part.command.arity + part.command.arity.signum()
        return Subcommand(word, arity, keys: keys, "\(word.uppercased()) \(part.usage)", part.summary ?? "")
    }
    let commands = Dictionary(uniqueKeysWithValues: zip(words, parts.map { Command($0.command) }))
    return Command(name, -2, flags, keys: keys, subcommands: subcommands + [.help], summary) {
        (session, arguments) throws(RESPError) in
        if StreamCommands(session: session).isHelp(arguments) { return }
        guard let command = commands[arguments.text(1).lowercased()] else { throw .syntax }
        try command.handler(session, arguments.dropping(1))
    }
}

struct StreamCommands: CommandHandlers {
    let session: RedisSession

    /// XLOAD key member value [member value …].
    fileprivate func loadStream(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count.isMultiple(of: 2) else { throw .wrongArity("xload") }
        let items = stride(from: 2, to: arguments.count, by: 2).map {
            CollectionElement(Array(arguments[$0]), value: Array(arguments[$0 + 1]))
        }
        for item in items { try RestoreLimits(shared).check(streamItem: item.member, item.value) }
        let load = CollectionLoad(.stream, items, mode: .extend, expiry: .keep)
        let words = load.arguments(key: Array(try key(arguments, 1)))
        try requireFit(words.lazy.map(\.count))
        batch.collection(load.command, words, tag: expect(.result, .write))
    }
}
