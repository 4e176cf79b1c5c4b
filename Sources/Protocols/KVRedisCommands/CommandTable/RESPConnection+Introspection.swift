import KVRequests
import NIOCore

// The replies of COMMAND and HELP, which are derived from the command table.

extension RESPConnection {
    func describe(_ all: [DescribedCommand?]) {
        reply { output, isRESP3 in
            output.writeArrayHead(all.count)
            for one in all {
                if let one { one.write(to: &output, isRESP3: isRESP3) } else { output.writeNull(isRESP3: isRESP3) }
            }
        }
    }

    /// Looks up the names after the subcommand, such as `get` or `config|get`.
    func namedCommands(_ arguments: Arguments) -> [DescribedCommand?] {
        (2..<arguments.count).map { argument in
            let bytes = arguments[argument]
            guard let bar = bytes.firstIndex(of: UInt8(ascii: "|")) else {
                return shared.table.find(bytes).map { .whole(shared.table.commands[$0]) }
            }
            guard let index = shared.table.find(UnsafeRawBufferPointer(rebasing: bytes[..<bar])) else { return nil }
            let command = shared.table.commands[index]
            return command.subcommand(UnsafeRawBufferPointer(rebasing: bytes[(bar + 1)...])).map { .part(command, $0) }
        }
    }

    /// COMMAND LIST [FILTERBY MODULE name | ACLCAT category | PATTERN glob].
    func listCommands(_ arguments: Arguments) throws(RESPError) {
        var accepts: (DescribedCommand) -> Bool = { _ in true }
        if arguments.count > 2 {
            guard arguments.count == 5, arguments.matches(2, "FILTERBY") else { throw .syntax }
            let asked = arguments.text(4)
            if arguments.matches(3, "MODULE") {
                // There are no modules.
                accepts = { _ in false }
            } else if arguments.matches(3, "ACLCAT") {
                accepts = { $0.categories.contains(asked.lowercased()) }
            } else if arguments.matches(3, "PATTERN") {
                let pattern = try GlobPattern(argument: Array(asked.lowercased().utf8))
                accepts = { pattern.matches(Array($0.name.utf8)) }
            } else {
                throw .syntax
            }
        }
        let names = shared.table.described.filter(accepts).map(\.name)
        reply { output, _ in
            output.writeArrayHead(names.count)
            for name in names { output.writeBulk(name) }
        }
    }

    /// COMMAND GETKEYS and GETKEYSANDFLAGS; `arguments` starts with the name of the inspected command.
    func commandKeys(_ arguments: Arguments, withFlags: Bool) throws(RESPError) {
        guard let index = shared.table.find(arguments[0]) else { throw .line("ERR Invalid command specified") }
        let command = shared.table.commands[index]
        let indices = try keyIndices(command, arguments)
        let uses = command.keys.uses(in: arguments)
        reply { output, isRESP3 in
            output.writeArrayHead(indices.count)
            for (number, argument) in indices.enumerated() {
                guard withFlags else {
                    output.writeBulk(arguments[argument])
                    continue
                }
                output.writeArrayHead(2)
                output.writeBulk(arguments[argument])
                output.writeWords(uses.isEmpty ? [] : uses[min(number, uses.count - 1)].flags, isRESP3: isRESP3)
            }
        }
    }

    /// The positions of a command's keys among its arguments.
    func keyIndices(_ command: Command, _ arguments: Arguments) throws(RESPError) -> [Int] {
        if command.flags.contains(.script) {
            guard command.accepts(argumentCount: arguments.count) else { throw .badCount }
            let count = try scriptKeyCount(arguments)
            guard count > 0 else { throw .keyless }
            return Array(3..<(3 + count))
        }
        if !command.subcommands.isEmpty, arguments.count > 1 {
            guard let found = command.subcommand(arguments[1]) else { throw .line("ERR Invalid command specified") }
            guard found.accepts(argumentCount: arguments.count) else { throw .badCount }
            guard found.keys.first > 0 else { throw .keyless }
            return [found.keys.first]
        }
        if let movable = command.keys.movable {
            guard command.accepts(argumentCount: arguments.count) else { throw .badCount }
            let first = 1 + command.keys.movableOffset
            let indices = movable.keyIndices(count: arguments.count - first) { arguments[$0 + first] }
            guard !indices.isEmpty else { throw .line("ERR Invalid arguments specified for command") }
            return indices.map { $0 + first }
        }
        guard command.keys.first > 0 else { throw .keyless }
        guard command.accepts(argumentCount: arguments.count) else { throw .badCount }
        let last = command.keys.last < 0 ? arguments.count + command.keys.last : command.keys.last
        return Array(stride(from: command.keys.first, through: last, by: command.keys.step))
    }

    /// Answers HELP for a container command.
    /// - Returns: false if the subcommand is not HELP.
    func isHelp(_ arguments: Arguments) -> Bool {
        guard arguments.count == 2, arguments.matches(1, "HELP"), let index = shared.table.find(arguments[0]) else {
            return false
        }
        let command = shared.table.commands[index]
        var lines = ["\(command.name.uppercased()) <subcommand> [<argument> …]. Subcommands are:"]
        if command.runsWithoutSubcommand { lines += ["(none)", "    All commands."] }
        lines += command.subcommands.flatMap { [$0.usage, "    \($0.summary)"] }
        reply { output, _ in
            output.writeArrayHead(lines.count)
            for line in lines {
                output.writeStaticString("+")
                output.writeString(line)
                output.writeStaticString("\r\n")
            }
        }
        return true
    }
}

extension CommandTable {
    /// All commands, each followed by its subcommands.
    var described: [DescribedCommand] {
        commands.flatMap { command in [.whole(command)] + command.subcommands.map { DescribedCommand.part(command, $0) }
        }
    }
}

extension RESPError {
    fileprivate static let badCount = RESPError.line("ERR Invalid number of arguments specified for command")
    fileprivate static let keyless = RESPError.line("ERR The command has no key arguments")
}
