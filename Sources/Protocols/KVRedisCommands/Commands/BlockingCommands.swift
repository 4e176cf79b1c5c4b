import KVBase
import KVRequests
import NIOCore

// Each of these commands is a blocking form of LMPOP, ZMPOP or LMOVE. As in Redis, they do not block inside a
// transaction or a script.

extension CommandGroup {
    static let blockingList = CommandGroup("list", category: .list, commands: listEntries)
    static let blockingSortedSet = CommandGroup("sorted-set", category: .sortedset, commands: sortedSetEntries)
}

private let listEntries: [Command] = [
    popping("blpop", .lmpop, "LEFT", "Pops the first element of the first list that has one, or waits for one."),
    popping("brpop", .lmpop, "RIGHT", "Pops the last element of the first list that has one, or waits for one."),
    poppingSeveral("blmpop", .lmpop, "Pops elements from the first list that has any, or waits for one."),
    blocking(
        "blmove",
        6,
        keys: .firstTwo(.readAndDelete, .insert),
        "Moves an element between lists, or waits for one."
    ) {
        (commands, arguments) throws(RESPError) in
        guard [3, 4].allSatisfy({ arguments.matches($0, "LEFT") || arguments.matches($0, "RIGHT") }) else {
            throw .syntax
        }
        try commands.move(arguments, ends: [Array(arguments[3]), Array(arguments[4])])
    },
    blocking("brpoplpush", 4, keys: .firstTwo(.readAndDelete, .insert), "Is BLMOVE with RIGHT and LEFT.") {
        (commands, arguments) throws(RESPError) in
        try commands.move(arguments, ends: [Array("RIGHT".utf8), Array("LEFT".utf8)])
    },
]

private let sortedSetEntries: [Command] = [
    popping(
        "bzpopmin",
        .zmpop,
        "MIN",
        "Pops the lowest member of the first sorted set that has one, or waits for one."
    ).categorized(as: [.sortedset, .fast]),
    popping(
        "bzpopmax",
        .zmpop,
        "MAX",
        "Pops the highest member of the first sorted set that has one, or waits for one."
    ).categorized(as: [.sortedset, .fast]),
    poppingSeveral("bzmpop", .zmpop, "Pops members from the first sorted set that has any, or waits for one."),
]

private func blocking(
    _ name: String,
    _ arity: Int,
    keys: CommandKeys,
    _ summary: String,
    _ run: @escaping @Sendable (BlockingCommands, Arguments) throws(RESPError) -> Void
) -> Command {
    Command(name, arity, [.write, .blocking], keys: keys, summary) { (session, arguments) throws(RESPError) in
        try run(BlockingCommands(session: session, mayWait: true), arguments)
    }.nested { (session, arguments) throws(RESPError) in
        try run(BlockingCommands(session: session, mayWait: false), arguments)
    }
}

/// A blocking pop with the syntax `name key… timeout`.
private func popping(_ name: String, _ command: CollectionCommand, _ end: String, _ summary: String) -> Command {
    blocking(name, -3, keys: CommandKeys(first: 1, last: -2, step: 1, uses: [.readAndDelete]), summary) {
        (commands, arguments) throws(RESPError) in
        let last = arguments.count - 1
        try commands.pop(command, arguments, keys: 1..<last, options: [Array(end.utf8)], timeout: last, writeFlat)
    }
}

/// A blocking pop with the syntax `name timeout count key… end [COUNT n]`.
private func poppingSeveral(_ name: String, _ command: CollectionCommand, _ summary: String) -> Command {
    let keys = CommandKeys(first: 0, last: 0, step: 0, uses: [.readAndDelete], movable: command, movableOffset: 1)
    return blocking(name, -5, keys: keys, summary) { (commands, arguments) throws(RESPError) in
        guard let count = decimal(arguments[2]), count > 0 else { throw .own("ERR numkeys should be greater than 0") }
        guard count < arguments.count - 3 else { throw .syntax }
        let end = 3 + Int(count)
        let ends: [StaticString] = command == .lmpop ? ["LEFT", "RIGHT"] : ["MIN", "MAX"]
        guard ends.contains(where: { arguments.matches(end, $0) }) else { throw .syntax }
        if end + 1 < arguments.count {
            guard end + 2 < arguments.count, arguments.matches(end + 1, "COUNT") else { throw .syntax }
            guard decimal(arguments[end + 2]) ?? 0 > 0 else { throw .own("ERR count should be greater than 0") }
            guard end + 3 == arguments.count else { throw .syntax }
        }
        let options = (end..<arguments.count).map { Array(arguments[$0]) }
        try commands.pop(command, arguments, keys: 3..<end, options: options, timeout: 1, Blocking.writeAsResult)
    }
}

/// Writes the reply of LMPOP or ZMPOP for one element as a flat array: key, element, and score if there is one.
private let writeFlat: Blocking.ElementWriter = { reply, output, isRESP3 in
    guard let parts = (try? CollectionResult(reply))?.values, parts.count == 2, let element = parts[1].values?.first
    else {
        return output.writeNullArray(isRESP3: isRESP3)
    }
    let values = [parts[0]] + (element.values ?? [element])
    var tokens: [UInt8] = []
    tokens.append(token: .array(values.count))
    for value in values {
        (value.bytes ?? []).withUnsafeBytes { tokens.append(token: value.score.map { .score($0) } ?? .bytes($0)) }
    }
    Blocking.writeAsResult(OwnedReply(.result, value: tokens), &output, isRESP3)
}

struct BlockingCommands: CommandHandlers {
    let session: RedisSession
    /// Whether the command may block; false inside a transaction or a script.
    let mayWait: Bool

    fileprivate func pop(
        _ command: CollectionCommand,
        _ arguments: Arguments,
        keys indices: Range<Int>,
        options: [[UInt8]],
        timeout: Int,
        _ write: @escaping Blocking.ElementWriter
    ) throws(RESPError) {
        let milliseconds = try self.timeout(arguments, timeout)
        let (keys, spans) = try session.blocking.blockingKeys(arguments, indices)
        guard mayWait else {
            return runWithoutWaiting(command, [Array(String(keys.count).utf8)] + keys + options, spans: spans, write)
        }
        let packed = shared.packing.elementsMax(for: command)
        let pop = PopSources.Pop(command: command, packedElementsMax: packed, options: options, keys: keys)
        let sources = loop.popSources.sources(of: pop)
        session.blocking.begin(arguments) { session.blocking.wait($0, for: sources, milliseconds: milliseconds, write) }
    }

    /// BLMOVE and BRPOPLPUSH.
    fileprivate func move(_ arguments: Arguments, ends: [[UInt8]]) throws(RESPError) {
        let milliseconds = try timeout(arguments, arguments.count - 1)
        let (keys, spans) = try session.blocking.blockingKeys(arguments, 1...2)
        guard mayWait else { return runWithoutWaiting(.lmove, keys + ends, spans: spans, Blocking.writeAsResult) }
        var batch = RequestBatch()
        session.blocking.addRequest(.llen, [keys[0]], to: &batch)
        session.blocking.addRequest(.lmove, keys + ends, to: &batch, spans: spans)
        let source = BlockingRequest.Source(key: keys[0], batch)
        session.blocking.begin(arguments) {
            session.blocking.wait($0, for: [source], milliseconds: milliseconds, Blocking.writeAsResult)
        }
    }

    private func runWithoutWaiting(
        _ command: CollectionCommand,
        _ words: [[UInt8]],
        spans: Bool,
        _ write: @escaping Blocking.ElementWriter
    ) {
        let detail = Aggregate(parts: 1, keepsValues: false)
        detail.convert = write
        let tag = expect(.converted, .write, detail)
        session.blocking.addRequest(command, words, to: &batch, spans: spans, tag: tag)
    }

    /// Parses a timeout in fractional seconds, and returns milliseconds; 0 means no timeout.
    private func timeout(_ arguments: Arguments, _ index: Int) throws(RESPError) -> UInt64 {
        guard let seconds = ScoreText.read(arguments[index]) else {
            throw .own("ERR timeout is not a float or out of range")
        }
        let milliseconds = (seconds * 1_000).rounded(.up)
        guard milliseconds >= 0 else { throw .own("ERR timeout is negative") }
        guard milliseconds + Double(shared.settings.now()) < Double(Int64.max) else {
            throw .own("ERR timeout is out of range")
        }
        return UInt64(milliseconds)
    }
}
