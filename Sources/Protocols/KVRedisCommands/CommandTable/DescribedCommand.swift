import KVBase
import KVRequests
import NIOCore

// Clients read these descriptions to find a command's keys and the nodes to send it to. The format is that of Redis 7.

/// A command or a subcommand, as COMMAND describes it.
enum DescribedCommand {
    case whole(Command)
    case part(Command, Subcommand)

    var command: Command {
        switch self {
        case .whole(let command), .part(let command, _): command
        }
    }

    var name: String {
        switch self {
        case .whole(let command): command.name
        case .part(let command, let part): "\(command.name)|\(part.name)"
        }
    }

    var summary: String {
        switch self {
        case .whole(let command): command.summary
        case .part(_, let part): part.summary
        }
    }

    private var arity: Int {
        switch self {
        case .whole(let command): command.arity
        case .part(_, let part): part.arity
        }
    }

    private var keys: CommandKeys {
        switch self {
        case .whole(let command): command.keys
        case .part(_, let part): part.keys
        }
    }

    private var routing: ClusterRouting? {
        switch self {
        case .whole(let command): command.routing
        case .part(_, let part): part.routing
        }
    }

    /// The sorted names of the command's ACL categories, both declared and implied by its flags.
    var categories: [String] {
        var found: Set<ACLCategory> = [command.flags.contains(.fast) ? .fast : .slow]
        var isHelp = false
        switch self {
        case .whole:
            // As in Redis, a container such as CLIENT reports its categories only on its subcommands.
            if command.runsWithoutSubcommand { found.formUnion(command.categories) }
        case .part(_, let part):
            found.formUnion(command.categories.union(part.categories))
            isHelp = part.name == Subcommand.help.name
        }
        if found.contains(.fast) { found.remove(.slow) }
        if command.flags.contains(.blocking) { found.insert(.blocking) }
        if found.contains(where: \.isAboutData), !isHelp {
            if command.flags.contains(.write) { found.insert(.write) }
            if command.flags.contains(.readOnly) { found.insert(.read) }
        }
        return found.map(\.rawValue).ordered()
    }

    // MARK: Keys

    /// A range of key arguments, with the flags that apply to it.
    private struct KeySpecification {
        var flags: [String]
        var index: Int
        /// The position of the last key, relative to the first key; a negative number counts from the end of the
        /// arguments.
        var last = 0
        var step = 1
        /// Whether the argument at `index` is the number of keys that follow it.
        var isCounted = false
        /// Whether the keys are the first half of the arguments after the word STREAMS.
        ///
        /// The search for that word starts at `index`.
        var followsStreams = false
    }

    private var keySpecifications: [KeySpecification] {
        if command.flags.contains(.script) {
            return [KeySpecification(flags: CommandKeys.Use.readAndUpdate.flags, index: 2, isCounted: true)]
        }
        let keys = keys
        if case .whole = self, !command.subcommands.isEmpty { return [] }
        if let movable = keys.movable, movable.keyLayout == .streams {
            let index = movable == .xread ? 1 : 4
            return [KeySpecification(flags: keys.uses[0].flags, index: index, last: -1, followsStreams: true)]
        }
        if let layout = keys.movable?.keyLayout, layout != .sort, layout != .radius {
            let counted = KeySpecification(
                flags: keys.uses[keys.first].flags,
                index: keys.first + keys.movableOffset + 1,
                isCounted: true
            )
            return (keys.first > 0 ? [KeySpecification(flags: keys.uses[0].flags, index: 1)] : []) + [counted]
        }
        if let step = keys.countedStep {
            return [KeySpecification(flags: keys.uses[0].flags, index: 1, step: step, isCounted: true)]
        }
        guard keys.first > 0 else { return [] }
        let flags =
            keys.readingOptions.isEmpty
            ? keys.uses.map(\.flags) : [CommandKeys.Use.readAndUpdate.flags + ["variable_flags"]]
        guard flags.count == 1 else {
            var found = flags.enumerated().map { KeySpecification(flags: $0.element, index: keys.first + $0.offset) }
            if keys.last < 0 { found[found.count - 1].last = keys.last }
            return keys.last == keys.first ? [found[0]] : found
        }
        let last = keys.last < 0 ? keys.last : keys.last - keys.first
        return [KeySpecification(flags: flags[0], index: keys.first, last: last, step: keys.step)]
    }

    // MARK: As replies

    /// Writes the command's entry in COMMAND INFO.
    func write(to output: inout ByteBuffer, isRESP3: Bool) {
        output.writeArrayHead(10)
        output.writeBulk(name)
        output.writeNumber(Int64(arity))
        output.writeWords(command.flagNames, isRESP3: isRESP3)
        for number in [keys.first, keys.last, keys.step] { output.writeNumber(Int64(number)) }
        output.writeWords(categories.map { "@\($0)" }, isRESP3: isRESP3)
        let tips = routing?.tips ?? []
        output.writeSetHead(tips.count, isRESP3: isRESP3)
        for tip in tips { output.writeBulk(tip) }
        let specifications = keySpecifications
        output.writeSetHead(specifications.count, isRESP3: isRESP3)
        for one in specifications { write(one, to: &output, isRESP3: isRESP3) }
        guard case .whole = self else { return output.writeArrayHead(0) }
        let parts = command.subcommands
        output.writeArrayHead(parts.count)
        for part in parts { Self.part(command, part).write(to: &output, isRESP3: isRESP3) }
    }

    private func write(_ keys: KeySpecification, to output: inout ByteBuffer, isRESP3: Bool) {
        func write(_ name: String, _ type: String, _ numbers: [(String, Int)], keyword: String? = nil) {
            output.writeBulk(name)
            output.writeMapHead(2, isRESP3: isRESP3)
            output.writeBulk("type")
            output.writeBulk(type)
            output.writeBulk("spec")
            output.writeMapHead(numbers.count + (keyword == nil ? 0 : 1), isRESP3: isRESP3)
            for word in keyword.map({ ["keyword", $0] }) ?? [] { output.writeBulk(word) }
            for (name, number) in numbers {
                output.writeBulk(name)
                output.writeNumber(Int64(number))
            }
        }
        output.writeMapHead(3, isRESP3: isRESP3)
        output.writeBulk("flags")
        output.writeWords(keys.flags, isRESP3: isRESP3)
        if keys.followsStreams {
            write("begin_search", "keyword", [("startfrom", keys.index)], keyword: "STREAMS")
        } else {
            write("begin_search", "index", [("index", keys.index)])
        }
        if keys.isCounted {
            write("find_keys", "keynum", [("keynumidx", 0), ("firstkey", 1), ("keystep", keys.step)])
        } else {
            let limit = keys.followsStreams ? 2 : 0
            write("find_keys", "range", [("lastkey", keys.last), ("keystep", keys.step), ("limit", limit)])
        }
    }

    /// Writes the command's entry in COMMAND DOCS.
    func writeDocumentation(to output: inout ByteBuffer, isRESP3: Bool) {
        output.writeBulk(name)
        output.writeMapHead(3, isRESP3: isRESP3)
        output.writeBulk("summary")
        output.writeBulk(summary)
        output.writeBulk("since")
        output.writeBulk("1.0.0")
        output.writeBulk("group")
        output.writeBulk(command.group)
    }
}

extension ByteBuffer {
    /// Writes a set of simple strings.
    mutating func writeWords(_ words: [String], isRESP3: Bool) {
        writeSetHead(words.count, isRESP3: isRESP3)
        for word in words {
            writeStaticString("+")
            writeString(word)
            writeStaticString("\r\n")
        }
    }
}
